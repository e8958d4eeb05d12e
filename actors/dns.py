"""The actor that answers DNS queries for the names of members. It waits for no other actor, and none waits for it."""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv6Address

from actors.address import ActorKind
from actors.base import Actor
from actors.runtime import Runtime
from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import overlay_prefix
from smeg.edges.serving.dns_server import DnsServer
from smeg.edges.system.resolved import ResolvedLinks
from smeg.edges.system.short_names import ShortNames
from smeg.errors import LocalError, Problem
from smeg.names.dns_messages import Responder
from smeg.names.zone import SHORT, Zone, reverse_zone

RETRY_INTERVAL = 5.0
"""seconds between two attempts to listen at an address. An address of a mesh exists only while its interface does."""
REPORT_INTERVAL = 10.0
"""seconds between two reports of how many queries there were."""
EXPIRY_INTERVAL = 30.0
"""seconds between two checks whether a static client has expired."""
SHORT_NAMES_INTERVAL, SHORT_NAMES_DELAY = 5.0, 0.5
"""seconds between two checks of which short names have another meaning on this host, and from a change of the zone
until the next check."""


class DnsActor(Actor):
    role = ActorKind.DNS

    def __init__(
        self,
        runtime: Runtime,
        addresses: tuple[IPv4Address | IPv6Address, ...],
        port: int,
        resolved: bool,
        zone: str = "smeg",
    ) -> None:
        """`resolved`: whether to register with systemd-resolved, where it runs."""
        super().__init__(runtime)
        self._addresses = addresses
        self._port = port
        self._resolved = ResolvedLinks() if resolved else None
        self._zone = Zone(addresses, runtime.wall, tuple(zone.split(".")))
        self._responder = Responder(self._zone)
        self._short_names = ShortNames(lambda: self.address.tell(m.Resolved()))
        self._short_names_at = 0.0
        self._short_names_version = 0
        """The version of the zone for which the short names were checked last."""
        self._servers: dict[IPv4Address | IPv6Address, DnsServer] = {}
        self._unusable: dict[IPv4Address | IPv6Address, Problem] = {}
        self._retry_at: float | None = None
        self._expiry_at: float | None = None
        self._version = 0
        self._last_report: m.NamesServed | None = None
        self._reported_at = 0.0

    def begin(self, now: float) -> Iterable[Message]:
        self._open(now)
        return self._report(now)

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.Readable():
                for server in self._servers.values():
                    server.serve(self._responder.answer, self._zone.serves, now)
            case m.Tick():
                for server in self._servers.values():
                    server.tick(now)
                if self._retry_at is not None and now >= self._retry_at:
                    self._open(now)
                if self._expiry_at is not None and now >= self._expiry_at:
                    self._expiry_at = None
                    self._zone.remove_expired()
            case m.MeshStarted(mesh):
                if self._retry_at is not None:
                    # One of the addresses may belong to this mesh.
                    self._retry_at = now
                if self._resolved is not None:
                    self._zone.update(message)
                    short = f".{SHORT}.{'.'.join(self._zone.apex)}"
                    self._resolved.add(mesh, message.interface, (*self._zones(mesh), short))
            case m.Resolved():
                self._short_names_at = min(self._short_names_at, now + SHORT_NAMES_DELAY)
            case m.MeshStopped(mesh):
                if self._resolved is not None:
                    self._resolved.remove(mesh)
        self._zone.update(message)
        return []

    def settle(self, now: float) -> Iterable[Message]:
        self._register(now)
        if self._resolved is not None and self._resolved.is_registered:
            self._update_short_names(now)
        if self._expiry_at is None and self._zone.has_static_clients():
            self._expiry_at = now + EXPIRY_INTERVAL
        return self._report(now)

    def next_deadline(self) -> float | None:
        deadlines = [server.next_deadline() for server in self._servers.values()]
        resolved = self._resolved if self._servers else None
        register_at = resolved.next_deadline(self.runtime.now()) if resolved is not None else None
        short = self._short_names_at if resolved is not None and resolved.is_registered else None
        report_at = self._reported_at + REPORT_INTERVAL if self._has_new_queries() else None
        others = (self._retry_at, self._expiry_at, register_at, short, report_at, *deadlines)
        return min((each for each in others if each is not None), default=None)

    def close(self) -> None:
        self.address.watch(())
        for server in self._servers.values():
            server.close()
        if self._resolved is not None:
            self._resolved.close()

    def _open(self, now: float) -> None:
        """Listen at all addresses where this actor does not listen yet."""
        self._retry_at = None
        for address in self._addresses:
            if address in self._servers:
                continue
            try:
                self._servers[address] = DnsServer(address, self._port)
                self._unusable.pop(address, None)
                self.runtime.log("info", "names are served", at=str(self._servers[address]))
            except LocalError as error:
                self._retry_at = now + RETRY_INTERVAL
                self._unusable[address] = error.problem
        self.address.watch(tuple(server.descriptor for server in self._servers.values()))

    def _register(self, now: float) -> None:
        """Tell systemd-resolved the address of this server, if it does not know it."""
        if self._resolved is not None and self._servers:
            failed = self._resolved.poll_registration(str(next(iter(self._servers.values()))), now)
            if failed is not None:
                self.runtime.log("warning", "could not register with systemd-resolved", problem=str(failed))

    def _zones(self, mesh: str) -> tuple[str, ...]:
        """The zones of a mesh for which resolvers have to ask this server."""
        return (*self._zone.mesh_zones(mesh), ".".join(reverse_zone(overlay_prefix(mesh))))

    def _update_short_names(self, now: float) -> None:
        """Allow as short names the labels that have no other meaning on this host."""
        if self._zone.version != self._short_names_version:
            self._short_names_at = min(self._short_names_at, now + SHORT_NAMES_DELAY)
        if now >= self._short_names_at:
            self._short_names_at = now + SHORT_NAMES_INTERVAL
            labels = frozenset(label for label, _, _ in self._zone.host_entries())
            self._zone.set_short_names(labels - self._short_names.taken_names(labels, self._zone.meshes().keys(), now))
            self._short_names_version = self._zone.version

    def _has_new_queries(self) -> bool:
        """Whether there were queries since the last report."""
        return self._last_report is not None and self._last_report.asked != self._responder.asked

    def _report(self, now: float) -> Iterable[Message]:
        endpoints = tuple(str(server) for server in self._servers.values())
        problems = (*self._unusable.values(), *(self._resolved.problems if self._resolved is not None else ()))
        zones = tuple(zone for mesh in self._zone.started() for zone in self._zones(mesh))
        last = self._last_report
        same = last is not None and (last.endpoints, last.problems, last.zones) == (endpoints, problems, zones)
        if same and not (self._has_new_queries() and now >= self._reported_at + REPORT_INTERVAL):
            return []
        self._version += 1
        self._reported_at = now
        self._last_report = m.NamesServed(
            self._version, endpoints, self._responder.asked, self._responder.dropped, problems, zones
        )
        return [self._last_report]
