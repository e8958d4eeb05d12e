"""Creates and signs this node's own documents in a mesh, as a member and as an admin.

An admin runs `smeg-cli evict laptop`:

1. `core.py` gets the request. `admin/evicting.py` finds the member (`directory.py`), and signs the eviction with this
   node's admin key (`authority.py`).
2. The handler returns a `Change`. `changes.py` writes it to disk, publishes it, and then replies to the user.
3. The Membership actor treats the eviction like any other node's document, and gossips it to all members.

Every change takes this route, so read `changes.py` first. Background tasks, such as certificate renewal, are subclasses
of `Behaviour`, and `behaviours.py` lists them. The subpackages hold the work of an `admin/`, this node's role
(`connectivity/`), its keys and certificate (`identity/`), its `devices/`, and the invitation `codes/`.
"""
