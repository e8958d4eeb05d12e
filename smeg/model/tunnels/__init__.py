"""The state of a WireGuard interface, and of the path to each member."""
