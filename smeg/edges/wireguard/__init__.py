"""WireGuard interfaces, and their IPv6 addresses and routes."""
