"""A mesh's WireGuard interface: what it should look like, and the steps that lead there."""
