"""Provides the DNS zone that a peer serves to its devices: the names in their mesh, and in the meshes bridged to it.

A device has only one search domain, that of its mesh. So a label that is unknown there gets a CNAME into a bridged
mesh, if exactly one has it. A peer knows only the names of meshes of which it is a member. A device also gets its own
mesh's records in external domains, such as `example.org`, if the peer's owner has *accepted* those for that mesh.

State updates are indexed only when a device sends a query, so a node without devices does no such work.
"""

from collections.abc import Iterator
from ipaddress import IPv6Address
from itertools import product

import dns.message

from actors.dns.exit_mailbox import Inbox
from actors.dns.guest_names import GuestZone
from actors.dns.responder import Responder
from smeg import messages as m
from smeg.dns.dns_messages import labels_of, with_recursion_available
from smeg.dns.zone import LookupResult, Zone
from smeg.dns.zone_meshes import Name
from smeg.documents.addresses import overlay_prefix
from smeg.util.replacing import replace

type _MeshState = m.FactsChanged | m.LivenessChanged | m.RoutesChanged | m.MeshStarted | m.AdvertisementsChanged
_ZONE_UPDATES: tuple[type[_MeshState], ...] = (m.FactsChanged, m.LivenessChanged, m.RoutesChanged)
_LatestUpdates = dict[str, dict[type, _MeshState]]
"""By mesh id and message type."""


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
        if found is None or found.records or name[1:] != self._search_domain:
            return found
        if name[0] in self._own.dns_records.labels:
            return found  # An admin has defined this name in the device's own mesh, even if it has no address now.

        existing: list[Name] = []
        for mesh_label in self.mesh_ids_by_label():
            candidate = (name[0], mesh_label, *self.apex)
            result = super().find(candidate)
            if result and result.records:
                existing.append(candidate)
        return LookupResult(found.apex, cname=existing[0]) if len(existing) == 1 else found


class VisibleNames:
    """Answers the queries of the devices in the first of `meshes`. The other meshes are bridged to that one."""

    def __init__(self, meshes: tuple[m.MeshStarted, ...], apex: Name) -> None:
        self.meshes = meshes
        self.zone = _DeviceZone(meshes, apex)
        self.indexed: dict[tuple[str, type[_MeshState]], _MeshState] = {}
        """The state updates that were last applied to the zone, by mesh and type."""
        self._responder = Responder(self.zone)
        self._guest_zones: dict[IPv6Address, GuestZone] = {}

    def catch_up(self, latest: _LatestUpdates, accepted_domains: dict[str, str]) -> None:
        self._guest_zones.clear()
        for started, kind in product(self.meshes, _ZONE_UPDATES):
            update = latest[started.mesh].get(kind)
            if isinstance(update, m.ZoneUpdate) and update is not self.indexed.get((started.mesh, kind)):
                self.indexed[started.mesh, kind] = update
                self.zone.update(update)
        if accepted_domains != self.zone.external.accepted:
            self.zone.update(m.DomainsAccepted(accepted_domains))

    def has(self, query: dns.message.Message) -> bool:
        """Whether the name is in a more specific zone than the top one, such as that of a mesh. Other names under a
        shared apex like `.internal` may belong to other DNS servers."""
        found = self.zone.find(labels_of(query.question[0].name))
        return found is not None and found.apex != self.zone.apex

    def guest_zone(self, device: IPv6Address) -> GuestZone:
        if device not in self._guest_zones:
            self._guest_zones[device] = GuestZone(self.zone, self.meshes[0].mesh, device)
        return self._guest_zones[device]

    def answer(self, raw: bytes, tcp: bool, now: float, guest: GuestZone | None = None) -> bytes | None:
        # The cached answers have all names, so a guest must not share them.
        responder = self._responder if guest is None else Responder(self.zone, guest.find)
        return with_recursion_available(responder.answer(raw, tcp, now))


class NamesForDevices:
    """Keeps the latest state of all meshes, and builds the `VisibleNames` of a mesh on demand."""

    def __init__(self, apex: Name) -> None:
        self._apex = apex
        self._latest: _LatestUpdates = {}
        self._visible: dict[str, VisibleNames] = {}
        self._accepted = m.DomainsAccepted({})
        self._up_to_date: set[str] = set()

    def update(self, message: Inbox) -> None:
        match message:
            case m.MeshStopped():
                self._latest.pop(message.mesh, None)
                self._visible.pop(message.mesh, None)
            case m.DomainsAccepted():
                self._accepted = message
            case (
                m.FactsChanged() | m.LivenessChanged() | m.RoutesChanged() | m.MeshStarted() | m.AdvertisementsChanged()
            ):
                self._latest.setdefault(message.mesh, {})[type(message)] = message
        self._up_to_date.clear()

    def refresh_names(self, mesh: str) -> VisibleNames | None:
        """Bring the mesh's names up to date. None until it has started, because a resolver would cache NXDOMAIN."""
        if mesh in self._up_to_date:
            return self._visible[mesh]
        own = self._latest_of(mesh, m.MeshStarted)
        if own is None:
            return None

        meshes = (own, *self._bridged_to(mesh))
        visible = self._visible.get(mesh)
        if visible is None or visible.meshes != meshes:
            visible = self._visible[mesh] = VisibleNames(meshes, self._apex)
        accepted = {domain: its_mesh for domain, its_mesh in self._accepted.domains.items() if its_mesh == mesh}
        visible.catch_up(self._latest, accepted)
        self._up_to_date.add(mesh)
        return visible

    def _bridged_to(self, mesh: str) -> Iterator[m.MeshStarted]:
        """The other meshes of this node that the members of `mesh` reach through this node or another bridge."""
        own = self._latest_of(mesh, m.AdvertisementsChanged)
        selected = self._latest_of(mesh, m.RoutesChanged)
        routes = (*selected.routes, *selected.own_routes) if selected else ()
        reached = [*own.advertisements] if own else []
        reached += [route.prefix for route in routes]

        for other in sorted(self._latest.keys() - {mesh}):
            started = self._latest_of(other, m.MeshStarted)
            prefix = overlay_prefix(other)
            if started is not None and any(each.subnet_of(prefix) for each in reached):
                yield started

    def _latest_of[M: _MeshState](self, mesh: str, kind: type[M]) -> M | None:
        found = self._latest.get(mesh, {}).get(kind)
        return found if isinstance(found, kind) else None
