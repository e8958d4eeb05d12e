"""Finds the hole-punched paths whose packets would now leave this host from another source address.

NATs and firewalls have opened such a path for one pair of addresses, so it is lost with its source address. Other
changes of the host's addresses and routes do not affect it.
"""

from collections.abc import Callable, Mapping
from ipaddress import IPv4Address, IPv6Address

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey

Source = IPv4Address | IPv6Address | None
"""None if there is no route."""


class _Path(Struct, frozen=True):
    endpoint: Endpoint
    source: Source


class PathSources:
    """Keeps the source address with which each path began. `source_for` looks up the present one for an endpoint."""

    def __init__(self, source_for: Callable[[Endpoint], Source]) -> None:
        self._source_for = source_for
        self._paths: dict[NodeKey, _Path] = {}

    def set_paths(self, endpoints: Mapping[NodeKey, Endpoint]) -> None:
        """Note the source address of each path that is new or has another endpoint, and forget all other paths."""
        before = self._paths
        self._paths = {}
        for key, endpoint in endpoints.items():
            is_known = key in before and before[key].endpoint == endpoint
            self._paths[key] = before[key] if is_known else _Path(endpoint, self._source_for(endpoint))

    def take_moved(self) -> frozenset[NodeKey]:
        """Forget and return the members whose paths have another source address than they began with, or none."""
        moved = frozenset(key for key, path in self._paths.items() if self._source_for(path.endpoint) != path.source)
        for key in moved:
            del self._paths[key]
        return moved
