"""The names that the daemon answers itself for containers: those of all meshes of this host, and its short names.

A container has neither the host's hosts file nor, for certain, its search domains. So a short name is answered as it is
asked, by a CNAME.
"""

from __future__ import annotations

from smeg import messages as m
from smeg.core import Message
from smeg.names.zone import LookupResult, Zone
from smeg.names.zone_meshes import SHORT, Name


class ContainerZone(Zone):
    def __init__(self, apex: Name) -> None:
        super().__init__((), apex)
        self._decided: dict[str, m.ShortNamesDecided] = {}
        """By source. A host may have both a hosts file and DNS."""

    def update(self, message: Message) -> None:
        super().update(message)
        if isinstance(message, m.ShortNamesDecided):
            self._decided[message.source] = message
            decisions = (self._decided[source] for source in sorted(self._decided))
            self.set_short_names({label: mesh for each in decisions for label, mesh in each.in_force.items()})

    def find(self, name: Name) -> LookupResult | None:
        if len(name) == 1 and (short := self._short_name(name[0])).exists:
            return short
        return super().find(name)

    def has(self, name: Name) -> bool:
        """Other names that end like those of the meshes, as in `.internal`, may belong to somebody else."""
        found = self.find(name)
        if found is None:
            return False
        return found.apex != self.apex or found.cname is not None or name[1:] == (SHORT, *self.apex)
