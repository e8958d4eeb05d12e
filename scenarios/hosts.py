"""Exports the Python API for hosts in network namespaces (`docs/reference/api.md`)."""

from scenarios.real.hosts import TUN, UNDERLAY_4, UNDERLAY_6, Host, World, address

__all__ = ["TUN", "UNDERLAY_4", "UNDERLAY_6", "Host", "World", "address"]
