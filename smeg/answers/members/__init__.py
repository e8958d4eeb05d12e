"""The answers of `members` and `list-meshes`, and the state of each device's WireGuard file."""
