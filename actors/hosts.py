"""The actor that writes the names of members into /etc/hosts, and removes them when the daemon ends."""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import IPv4Network

from actors.address import ActorKind
from actors.base import Actor
from actors.runtime import Runtime
from smeg import messages as m
from smeg.core import Message
from smeg.edges.system.host_routes import routed_ipv4
from smeg.edges.system.hosts_file import HostsFile
from smeg.edges.system.short_names import Network, ShortNames
from smeg.errors import LocalError
from smeg.names.hosts_file import without_addresses_in
from smeg.names.zone import Zone
from smeg.schedule import Schedule

FIRST_WRITE_DELAY = 10.0
"""seconds after which the names that a dead daemon has left are removed, if there is still no mesh."""
WRITE_DELAY = 0.2
"""seconds for which changes are collected before the file is written."""
MIN_WRITE_INTERVAL = 2.0
"""seconds."""
CHECK_INTERVAL = 5.0
"""seconds between two checks: whether the file still has the names, whether the resolver gives other answers, and
whether static clients have expired."""


def _clashing_networks(meshes: Iterable[Network]) -> list[Network]:
    """The IPv4 networks of meshes in which this host has no IPv4, because it reaches another network with the same
    addresses."""
    routed = routed_ipv4()
    return [mesh for mesh in meshes if isinstance(mesh, IPv4Network) and any(map(mesh.overlaps, routed))]


class HostsActor(Actor):
    kind = ActorKind.HOSTS

    def __init__(self, runtime: Runtime, path: str, zone: str = "smeg") -> None:
        super().__init__(runtime)
        self._file = HostsFile(path, zone)
        self._zone = Zone((), runtime.wall, tuple(zone.split(".")))
        self._short_names = ShortNames(lambda: self.address.tell(m.Resolved()))
        self._written_version = 0
        self._write_at = runtime.now() + FIRST_WRITE_DELAY
        self._earliest_write = 0.0
        self._has_failed = False

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        self._zone.update(message)
        changed = self._zone.version != self._written_version or isinstance(message, m.Resolved)
        if changed and self._zone.started():
            self._write_at = min(self._write_at, max(now + WRITE_DELAY, self._earliest_write))
        return []

    def act(self, schedule: Schedule) -> Iterable[Message]:
        return self._write(schedule.now) if schedule.is_due(self._write_at) else []

    def release(self) -> None:
        try:
            self._file.write((), self._zone.zones_by_network(), last=True)
        except LocalError as error:
            self.runtime.log("warning", "names stay in the hosts file", problem=str(error.problem))

    def _write(self, now: float) -> Iterable[Message]:
        self._zone.remove_expired()
        self._written_version = self._zone.version
        self._write_at = now + CHECK_INTERVAL
        self._earliest_write = now + MIN_WRITE_INTERVAL
        meshes = self._zone.zones_by_network()
        names = without_addresses_in(_clashing_networks(meshes), self._zone.host_entries())
        taken = self._short_names.taken_names([label for label, _, _ in names], meshes.keys(), now)
        had_failed = self._has_failed
        try:
            is_written = self._file.write(names, meshes, taken, now)
        except LocalError as error:
            self._has_failed = True
            return [] if had_failed else [m.Alarm("", error.problem)]
        self._has_failed = False
        if not is_written:
            # Another program has the file open.
            self._write_at = self._earliest_write
        return [m.AlarmOver("", "hosts-unwritten")] if had_failed else []
