"""A host of a simulated scenario. Its disk can fail, and it reports the state of its daemon and its
interfaces to an observer."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from ipaddress import IPv6Address, IPv6Network
from typing import Any, Protocol

from actors.address import ActorKind, Addressable
from actors.base import Actor
from actors.environment import ActorEnvironment
from actors.own_addresses import REFRESH_SOON
from actors.rules import RulesActor
from scenarios.simulated.gossip import Moved, SimulatedGossip
from scenarios.simulated.internet import InternetUnderlay, Site
from scenarios.simulated.later_version import LaterGossip
from scenarios.simulated.simulation import Host, World
from scenarios.simulated.stand_ins import FailingDisk, NoDevice, Prober, Reaches
from scenarios.simulated.tunnels import SimulatedDevice
from scenarios.simulated.wireguard import CarriedDevice, WireGuard
from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.edges.wireguard.rules_table import DryRunRulesTable
from smeg.errors import LocalError
from smeg.local.settings import Keys
from smeg.membership.ledger import Ledger
from smeg.model.device import Backend, DeviceState, InterfaceSpec, WgPeer
from smeg.rules.services import ICMP

Answered = Callable[[m.Reply], None]
RECONNECT_DELAY = 2.0
"""seconds until a client has noticed that a connection was lost, and has made another (see `docs/roles.md`)."""


class Counted(DryRunBackend):
    """An interface that is counted by its host."""

    _host: SimulatedHost

    def open(self, spec: InterfaceSpec) -> None:
        super().open(spec)
        self._host.devices.add(self)

    def up(self) -> bool:
        """Whether the interface exists. It stays when the daemon ends, but not when the host loses power, nor when
        another interface replaces it."""
        return self in self._host.devices

    def close(self) -> None:
        if self.up():
            self._host.devices.discard(self)
            self._host.device_removed(self.read())
        super().close()


class CountedDevice(Counted, SimulatedDevice):
    def __init__(self, host: SimulatedHost) -> None:
        super().__init__(host.world.runtime, host.speak)
        self._host = host


class CountedTunnels(Counted, CarriedDevice):
    """A counted interface whose tunnels shake hands."""

    def __init__(self, host: SimulatedHost, wireguard: WireGuard) -> None:
        super().__init__(host.name, wireguard)
        self._host = host


@dataclass(slots=True)
class DaemonView:
    """A daemon's view of one mesh, according to the last messages to its console."""

    members: m.MembersChanged | None = None
    silent: frozenset[NodeKey] = frozenset()
    pruned: frozenset[NodeKey] = frozenset()
    leader: NodeKey | None = None

    def address(self, key: NodeKey) -> IPv6Address | None:
        member = self.members.members.get(key) if self.members is not None else None
        return member.address if member is not None else None


class HostObserver(Protocol):
    """Callbacks for changes on a host."""

    def liveness_changed(
        self,
        player: SimulatedHost,
        mesh: str,
        gone: frozenset[NodeKey],
        back: frozenset[NodeKey],
        pruned: frozenset[NodeKey],
    ) -> None: ...

    def device_applied(self, player: SimulatedHost, mesh: str, plan: DeviceState) -> None: ...

    def keepalive_sent(self, player: SimulatedHost, key: bytes, peer: WgPeer) -> bool: ...

    def removed(self, player: SimulatedHost, device: DeviceState) -> None: ...

    def noticed(self, player: SimulatedHost, what: str) -> None: ...


class SimulatedHost(Host):
    """A host of a script. `planned`: whether its interfaces are planned. With thousands of hosts that costs the most,
    so it is done only if the script has checks about them."""

    def __init__(self, world: World, number: int, name: str, observer: HostObserver, planned: bool) -> None:
        super().__init__(world, number, name)
        self.disk: FailingDisk = FailingDisk(self.identity, self.curve)
        self.mesh_views: dict[str, DaemonView] = {}
        """By mesh id."""
        self.devices: set[Counted] = set()
        self.site_and_wireguard: tuple[Site, WireGuard] | None = None
        """The position of the host in the networks, and its WireGuard, if the script needs them (see `place_at`)."""
        self.behind: frozenset[IPv6Network] = frozenset()
        self.reaches = True
        self.has_rules = False
        """Whether the script has rules. Only then does the daemon have the actor that enforces them."""
        self._tables: dict[str, DryRunRulesTable] = {}
        """The tables with these rules, by interface. They outlive the daemon."""
        self._interfaces: dict[str, str] = {}
        """By mesh id."""
        self.later = False
        """Whether its daemon is of a later version."""
        self.has_documents = True
        """Whether its disk has the documents that all members know from the start."""
        self.arguments: Mapping[str, Any] = {}
        """The settings with which the daemon is started each time."""
        self._paths: dict[str, dict[str, str]] = {}
        """The results of `paths` since the dashboard last changed, by mesh id."""
        self._observer = observer
        self._asked: dict[int, Answered] = {}
        self._tickets = 0
        self._ending = False
        self._again = False
        self._moves = 0
        self._deepest = 0
        """The most messages that waited for one actor of an earlier daemon."""
        self._dialled: set[SimulatedHost] = set()
        """Hosts with which a connection may be made at this moment."""
        if not planned:
            self._device = NoDevice

    def _environment(self, settings: Mapping[str, Any]) -> ActorEnvironment:
        environment = super()._environment(settings)
        environment = replace(environment, ledger=self._ledger, prober=self._prober if self.behind else None)
        environment = replace(environment, rules=self._rules if self.has_rules else None)
        if self.site_and_wireguard is None:
            return environment
        site = self.site_and_wireguard[0]
        internet = self.site_and_wireguard[1].internet
        return replace(environment, underlay=lambda: InternetUnderlay(site, internet))

    def place_at(self, site: Site, wireguard: WireGuard) -> None:
        """Put the host into these networks, and give it tunnels that pass NATs and firewalls."""
        self.site_and_wireguard = site, wireguard
        self.address = site.addresses[0]
        self.world.network.set_addresses(self.station, () if site.nat is not None else site.addresses)

    @property
    def addresses(self) -> tuple[str, ...]:
        return self.site_and_wireguard[0].addresses if self.site_and_wireguard is not None else (self.address,)

    def _ledger(self, mesh: str) -> Ledger:
        return self.world.ledger(mesh) if self.has_documents else Ledger(mesh, self.world.verifier)

    def _gossip(self, keys: Keys) -> Actor:
        of = LaterGossip if self.later else SimulatedGossip
        return of(self._runtime, self.world.network, self.station, *self.addresses)

    def _prober(self, keys: Keys) -> Actor:
        return Prober(self._runtime, self.reaches)

    def _rules(self, keys: Keys) -> Actor:
        return RulesActor(self._runtime, self.key, lambda name: self._tables.setdefault(name, DryRunRulesTable(name)))

    def allows_ping(self, source: IPv6Address, target: IPv6Address) -> bool:
        """Whether the rules let a ping reach this host at one of its addresses."""
        meshes = (mesh for mesh, seat in self.mesh_views.items() if seat.address(self.key) == target)
        tables = (self._tables.get(self._interfaces.get(mesh, "")) for mesh in meshes)
        return all(table is None or table.allows(IPv6Network(source), ICMP) for table in tables)

    def _open_backend(self, spec: InterfaceSpec) -> Backend:
        device = (
            CountedDevice(self) if self.site_and_wireguard is None else CountedTunnels(self, self.site_and_wireguard[1])
        )
        device.open(spec)
        return device

    def device_removed(self, device: DeviceState) -> None:
        self._observer.removed(self, device)

    def speak(self, key: bytes, peer: WgPeer) -> bool:
        """The interface with this key sends something to a peer. Returns whether it arrives."""
        return self._observer.keepalive_sent(self, key, peer)

    # Starting and ending.

    def begin(self) -> None:
        """Start the daemon, unless it is up. If it is just ending, it is started after that."""
        if self.console is not None and not self._ending:
            return
        if self._ending and not self.ended:
            self._again = True
            self.world.runtime.at(self.world.runtime.time + 0.1, self._begin_again)
            return
        self._ending = self._again = False
        self._deepest = self.deepest_queue()
        self._runtime.crash()
        self.mesh_views.clear()
        self.devices.clear()
        self.console = None
        self.start(**self.arguments)

    def _begin_again(self) -> None:
        if self._again:
            self.begin()

    def end(self) -> None:
        """End the daemon like SIGINT."""
        if self.console is not None and not self._ending:
            self._ending = True
            self.shut_down()

    def kill_daemon(self) -> None:
        """Kill the daemon like `kill -9`."""
        self._deepest = self.deepest_queue()
        self._ending = self._again = False
        self.kill()
        self.console = None

    def lose_power(self) -> None:
        self.kill_daemon()
        self.crash()
        self._tables.clear()
        self.devices.clear()
        self.mesh_views.clear()

    def become(self, other: SimulatedHost) -> None:
        """Become a copy of another host, but keep the address. Raises `LocalError` while the daemon is up."""
        if self.console is not None and not (self._ending and self.ended):
            raise LocalError("daemon-up", f"the daemon of {self.name} is up: stop it before its state is replaced")
        self.kill_daemon()
        self.disk, self.has_documents = other.disk.copy(), other.has_documents
        self.called, self.arguments, self.behind = other.called, other.arguments, other.behind
        self.world.network.share_key(self.station, other.station.curve)

    def move(self) -> None:
        """Give the host another address in the underlay. The kernel reports this to a running daemon."""
        self._moves += 1
        self.address = f"10.{128 + self._moves % 128}.{self.number >> 8 & 255}.{self.number & 255}"
        if self.site_and_wireguard is not None:
            site = self.site_and_wireguard[0]
            site.addresses = (self.address, *(one for one in site.addresses if ":" in one))
        self.world.network.move(self.station, *self.addresses)
        at = self.world.runtime.time + self._runtime.random("moves").uniform(0.0, REFRESH_SOON)
        self.world.runtime.at(at, self._find_address)

    def _find_address(self) -> None:
        for actor in self._actors(ActorKind.GOSSIP):
            actor.address.tell(Moved(self.addresses))

    def dial(self, other: SimulatedHost) -> None:
        """This host sends something to another, with which it may have no connection yet. If a client gets a new
        connection, it is notified, so that it wakes its tunnels."""
        if not self._is_connected(other) and other not in self._dialled:
            self._dialled.add(other)
            self.world.runtime.call(self.world.runtime.time + RECONNECT_DELAY, self._check_connection, other)

    def talk(self) -> None:
        """A packet has passed an interface of this host, the first one after a while."""
        for actor in self._actors(ActorKind.DEVICE):
            actor.address.tell(m.Readable())

    def _is_connected(self, other: SimulatedHost) -> bool:
        return self.station.heard.get(other.station.curve) == other.station.starts

    def _check_connection(self, other: SimulatedHost) -> None:
        self._dialled.discard(other)
        for actor in self._actors(ActorKind.DEVICE) if self._is_connected(other) else ():
            actor.address.tell(m.LinkRestored(actor.mesh, other.key))

    def _actors(self, role: ActorKind) -> list[Addressable]:
        return [actor for actor in self.runtime.actors if actor.role is role]

    def deepest_queue(self) -> int:
        """The most messages that ever waited for one actor of this host."""
        return max(self._deepest, self.runtime.deepest_inbox)

    # Requests.

    def request(self, answered: Answered, command: str, **arguments: Any) -> None:
        """Send a request to the daemon, without waiting for the answer. Raises `LocalError` if the daemon is not up."""
        if self.console is None or self._ending:
            raise LocalError("daemon-down", f"{self.name} was asked to {command} while its daemon is down")
        self._tickets += 1
        self._asked[self._tickets] = answered
        self.console.tell(m.Request(self._tickets, command, arguments))

    def probe(self, reached: bool) -> None:
        self.reaches = reached
        for actor in self._actors(ActorKind.PROBER):
            actor.address.tell(Reaches(reached))

    def paths(self, mesh: str) -> Mapping[str, str]:
        """The path to each member, as `members` shows it."""
        if mesh not in self._paths:
            self._paths[mesh] = {row["name"]: row["path"] for row in self.dashboard.members(mesh)["members"]}
        return self._paths[mesh]

    # Messages to the console.

    def hear(self, message: Message) -> None:
        if self.site_and_wireguard is not None and not isinstance(message, m.Reply):
            self.dashboard.update(message)
            self._paths.clear()
        match message:
            case m.Reply(ticket) if ticket in self._asked:
                self._asked.pop(ticket)(message)
            case m.MembersChanged(mesh):
                self._seat(mesh).members = message
            case m.LivenessChanged(mesh):
                self._liveness_changed(self._seat(mesh), message)
            case m.DeviceReady(mesh, interface):
                self._interfaces[mesh] = interface
            case m.DeviceApplied(mesh):
                self._observer.device_applied(self, mesh, message.plan)
            case m.MeshStopped(mesh, problem):
                self.mesh_views.pop(mesh, None)
                if problem is not None:
                    self._observer.noticed(self, problem.code)
            case m.Alarm(_, problem) | m.DeviceFailed(_, problem):
                self._observer.noticed(self, problem.code)
            case m.Supervised():
                for actor in message.actors:
                    if actor.state != "running":
                        self._observer.noticed(self, f"{actor.name.split('@')[0]} {actor.state}")

    def _seat(self, mesh: str) -> DaemonView:
        return self.mesh_views.setdefault(mesh, DaemonView())

    def _liveness_changed(self, seat: DaemonView, message: m.LivenessChanged) -> None:
        silent, before = message.silent, seat.silent
        pruned = message.pruned - seat.pruned
        seat.silent, seat.pruned, seat.leader = silent, message.pruned, message.leader
        if silent != before or pruned:
            self._observer.liveness_changed(self, message.mesh, silent - before, before - silent, pruned)
