"""Implements the commands that create, join and leave meshes, invite and evict members, and edit a node's profile."""
