"""Provides the DNS zone for containers: the names in all meshes of this host, and members' single-label names.

A container lacks the host's hosts file, and may lack its search domains. So a single-label query gets a CNAME.
"""

from smeg import messages as m
from smeg.dns.zone import LookupResult, Zone
from smeg.dns.zone_meshes import SHORT_LABEL, Name


class ContainerZone(Zone):
    def __init__(self, apex: Name) -> None:
        super().__init__((), apex)
        self._by_source: dict[str, m.ShortNamesDecided] = {}
        """The single-label ("short") names in force, by source. A host may use both a hosts file and DNS."""

    def update(self, message: m.ZoneUpdate | m.Ipv4Routed | m.ShortNamesDecided) -> None:
        if isinstance(message, m.ShortNamesDecided):
            self._by_source[message.source] = message
            decisions = (self._by_source[source] for source in sorted(self._by_source))
            self.set_short_names({label: mesh for each in decisions for label, mesh in each.in_force.items()})
        else:
            super().update(message)

    def find(self, name: Name) -> LookupResult | None:
        if len(name) == 1 and (short := self._short_name(name[0])).exists:
            return short
        return super().find(name)

    def has(self, name: Name) -> bool:
        """Whether to answer from this zone. Unknown names under a shared apex like `.internal` may belong to others."""
        found = self.find(name)
        if found is None:
            return False
        is_in_mesh_zone = found.apex != self.apex
        is_short_name = found.cname is not None
        # `SHORT_LABEL` below the apex, such as `_short.smeg`, is the search domain that completes single-label names.
        is_in_search_domain = name[1:] == (SHORT_LABEL, *self.apex)
        return is_in_mesh_zone or is_short_name or is_in_search_domain
