"""The values that messages carry: the members of a mesh, its rings, routes between meshes, the state of an interface.

They are immutable, so all actors of a node can share one object. When a large value such as `Members` changes, the new
version shares everything that is the same with the one before.
"""
