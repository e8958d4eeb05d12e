"""The values that messages carry: the members of a mesh, its rings, routes between meshes, the state of an interface.

A node joins a mesh of thousands. The Membership actor calls `Members.change` (`membership/members.py`), and sends the
result to the other actors. The new table shares all other entries with the old one, and is immutable. So all actors use
the same object without a lock or a copy, and one that is still busy with the old table is not disturbed. Everything
that follows from the members, such as who watches whom (`membership/rings.py`), is derived from that table, with equal
results on every node.
"""
