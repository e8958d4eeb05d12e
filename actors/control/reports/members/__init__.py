"""Builds the rows of `members` and `list-meshes`, and checks whether the devices' WireGuard config files are stale."""
