"""The plan for the host: everything that meshes, shares, exits and rules need beside the WireGuard interfaces."""
