"""Implements the commands for subnet routers, exit nodes, IPv4, DNS records and plain WireGuard devices."""
