"""Defines the values that describe a WireGuard interface, and the path to each member."""
