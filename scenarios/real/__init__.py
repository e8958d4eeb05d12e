"""The real world: daemons with real WireGuard in network namespaces."""
