"""Provides the DNS zone that a peer serves to its devices: the names in their mesh, and in the meshes bridged to it.

A device has only one search domain, that of its mesh. So a label that is unknown there gets a CNAME into a bridged
mesh. A peer knows only the names of meshes of which it is a member. A device also gets the records in the external
domains that its peer accepts from the device's own mesh.

State updates are indexed only when a device sends a query, so a node without devices does no such work.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TypeVar

import dns.message

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import overlay_prefix
from smeg.names.dns_messages import Responder, labels_of, with_recursion_available
from smeg.names.zone import LookupResult, Zone
from smeg.names.zone_meshes import Name
from smeg.replacing import replace

_ZONE_UPDATES = (m.FactsChanged, m.LivenessChanged, m.RoutesChanged)
_BRIDGE_UPDATES = (m.MeshStarted, m.AdvertisementsChanged)
M = TypeVar("M", bound=Message)


class _DeviceZone(Zone):
    """Adds the CNAMEs into bridged meshes to a zone. The first of `meshes` is that of the device."""

    def __init__(self, meshes: tuple[m.MeshStarted, ...], apex: Name) -> None:
        super().__init__((), apex, for_devices=True)
        own, *bridged = meshes
        self._search_domain = (own.name, *apex)
        self.update(own)
        self._own = self._mesh(own.mesh)
        for mesh in bridged:
            # Another mesh with the same name must not take the search domain away.
            self.update(replace(mesh, name=mesh.mesh) if mesh.name == own.name else mesh)

    def find(self, name: Name) -> LookupResult | None:
        found = super().find(name)
        if found is None or found.records or name[1:] != self._search_domain or name[0] in self._own.dns_records.labels:
            return found
        candidates = [(name[0], label, *self.apex) for label in self.mesh_ids()]
        existing = [each for each in candidates if (result := Zone.find(self, each)) and result.records]
        return LookupResult(found.apex, cname=existing[0]) if len(existing) == 1 else found


class VisibleNames:
    def __init__(self, meshes: tuple[m.MeshStarted, ...], apex: Name) -> None:
        self.meshes = meshes
        self.zone = _DeviceZone(meshes, apex)
        self.indexed: dict[tuple[str, type[Message]], Message] = {}
        """The state updates that were last applied to the zone, by mesh and type."""
        self._responder = Responder(self.zone)

    def has(self, query: dns.message.Message) -> bool:
        """Whether to answer from this zone. Unknown names under a shared apex like `.internal` may belong to others."""
        found = self.zone.find(labels_of(query.question[0].name))
        return found is not None and found.apex != self.zone.apex

    def answer(self, raw: bytes, tcp: bool, now: float) -> bytes | None:
        return with_recursion_available(self._responder.answer(raw, tcp, now))


class NamesForDevices:
    """Keeps the `VisibleNames` of each mesh up to date."""

    def __init__(self, apex: Name) -> None:
        self._apex = apex
        self._latest: dict[str, dict[type[Message], Message]] = {}
        self._visible: dict[str, VisibleNames] = {}
        self._accepted = m.DomainsAccepted({})
        self._up_to_date: set[str] = set()

    def update(self, message: Message) -> None:
        """Store a state update of a mesh. Other messages are ignored."""
        if isinstance(message, m.MeshStopped):
            self._latest.pop(message.mesh, None)
            self._visible.pop(message.mesh, None)
        elif isinstance(message, m.DomainsAccepted):
            self._accepted = message
        elif isinstance(message, (*_ZONE_UPDATES, *_BRIDGE_UPDATES)):
            self._latest.setdefault(message.mesh, {})[type(message)] = message
        self._up_to_date.clear()

    def refresh_names(self, mesh: str) -> VisibleNames | None:
        """Bring the mesh's names up to date. None until it has started, because a resolver would cache NXDOMAIN."""
        if mesh in self._up_to_date:
            return self._visible[mesh]
        own = self._latest_of(mesh, m.MeshStarted)
        if own is None:
            return None
        meshes, visible = (own, *self._bridged_to(mesh)), self._visible.get(mesh)
        if visible is None or visible.meshes != meshes:
            visible = self._visible[mesh] = VisibleNames(meshes, self._apex)
        for mesh_id, kind in ((each.mesh, kind) for each in meshes for kind in _ZONE_UPDATES):
            update = self._latest[mesh_id].get(kind)
            if update is not None and update is not visible.indexed.get((mesh_id, kind)):
                visible.indexed[mesh_id, kind] = update
                visible.zone.update(update)
        accepted = {domain: its_mesh for domain, its_mesh in self._accepted.domains.items() if its_mesh == mesh}
        if accepted != visible.zone.external.accepted:
            visible.zone.update(m.DomainsAccepted(accepted))
        self._up_to_date.add(mesh)
        return visible

    def _bridged_to(self, mesh: str) -> Iterator[m.MeshStarted]:
        """The other meshes of this node that the members of `mesh` reach through this node or another bridge."""
        own, selected = self._latest_of(mesh, m.AdvertisementsChanged), self._latest_of(mesh, m.RoutesChanged)
        routes = (*selected.routes, *selected.own_routes) if selected else ()
        reached = [*(own.advertisements if own else ()), *(route.prefix for route in routes)]
        for other in sorted(self._latest.keys() - {mesh}):
            started, prefix = self._latest_of(other, m.MeshStarted), overlay_prefix(other)
            if started is not None and any(each.subnet_of(prefix) for each in reached):
                yield started

    def _latest_of(self, mesh: str, kind: type[M]) -> M | None:
        found = self._latest.get(mesh, {}).get(kind)
        return found if isinstance(found, kind) else None
