"""Describes the desired state of a host outside WireGuard: routes, policy routing rules, forwarding, firewalls and
hooks."""
