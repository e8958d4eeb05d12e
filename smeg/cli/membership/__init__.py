"""Implements the commands that create, join and leave meshes, invite and evict members, and edit this node."""
