"""The desired state of a host outside WireGuard: routes, routing rules, forwarding, firewalls and hooks."""
