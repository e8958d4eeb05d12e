"""Describes the path to each member and why it fails, and the WireGuard configuration for `smeg-cli plan`."""
