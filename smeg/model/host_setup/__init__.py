"""Describes the desired state of a host outside WireGuard: routes, policy routing, forwarding, firewalls and hooks."""
