"""Extends the simulator's `Host` for scenario scripts: restarts its daemon, injects host faults, and records the
daemon's view of each mesh for the checks."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from ipaddress import IPv4Address, IPv6Address, IPv6Network
from typing import Any

from actors.acl.actor import RulesActor
from actors.control.mailbox import Inbox
from actors.node.environment import ActorEnvironment, ActorOnDemand, OptionalActor
from actors.runtime.address import ActorKind, Addressable
from actors.runtime.base import AnyActor
from actors.wireguard_device.underlay import Underlay
from scenarios.simulated.fakes import Prober, ProbeResult
from scenarios.simulated.gossip import FutureVersionTransport, SimulatedGossip
from scenarios.simulated.host_probes import ProbingDevice
from scenarios.simulated.internet import Internet
from scenarios.simulated.machine import ADDRESS_DESCRIPTOR, Machine
from scenarios.simulated.processor import Processor
from scenarios.simulated.simulation import Host, World
from scenarios.simulated.transport import SimulatedTransport
from scenarios.simulated.tunnels import SimulatedInterface
from scenarios.simulated.underlay import PORT_DESCRIPTOR, RelayPort
from scenarios.simulated.wireguard import WireGuard
from smeg import messages as m
from smeg.acl.in_memory import DryRunRulesTable
from smeg.acl.services import ICMP
from smeg.crdt.document_store import DocumentStore
from smeg.documents.keys import NodeKey, x25519_public
from smeg.errors import LocalError
from smeg.model.membership.members import Members
from smeg.model.membership.startup import Keys
from smeg.model.tunnels.interface import Backend, InterfaceSpec
from smeg.util.replacing import replace


@dataclass(slots=True)
class MeshReports:
    """A daemon's latest view of one mesh, from the messages to its control actor (the console)."""

    members: Members = field(default_factory=Members)
    list_tag: bytes = b""
    """A digest of the member list, including hidden members."""
    silent: frozenset[NodeKey] = frozenset()
    pruned: frozenset[NodeKey] = frozenset()
    leader: NodeKey | None = None
    routes: m.RoutesChanged | None = None

    def translates(self, address: IPv4Address) -> bool:
        """Whether the Host actor, which is not simulated, would DNAT this service address to the host itself."""
        return self.routes is not None and any(each.address == address for each in self.routes.service_addresses)

    def address(self, key: NodeKey) -> IPv6Address | None:
        member = self.members.get(key)
        return member.address if member is not None else None


class SimulatedHost(Host):
    """A host that outlives its daemons. `console` is the address of the fake that stands in for the Control actor."""

    def __init__(
        self,
        world: World,
        number: int,
        name: str,
        observe: Callable[[SimulatedHost, object], None],
        make_interface: Callable[[str], SimulatedInterface] | None,
        make_underlay: Callable[[SimulatedHost], Underlay],
    ) -> None:
        """`observe` sees each message to the console first. Without `make_interface`, the daemon computes no WireGuard
        configuration, which dominates the cost with thousands of hosts."""
        super().__init__(world, number, name)
        self.mesh_views: dict[str, MeshReports] = {}
        """By mesh id."""
        self.interfaces: list[SimulatedInterface] = []
        self.assumed_interfaces: set[str] = set()
        """Without `make_interface`: the ids of the meshes in which the host would have an interface."""
        self._adoptable: dict[bytes, SimulatedInterface] = {}
        """The interfaces that the next daemon takes over, by public key."""
        self.internet: Internet | None = None
        """Set only if the script needs NATs, firewalls or address families."""
        self.has_rules = False
        """Whether the script uses access rules (ACL). Only then does the daemon run the actor that enforces them."""
        self.has_documents = True
        """Whether the daemon starts with the pre-populated documents of its meshes (`World.know`)."""
        self.is_later_version = False
        self.processor: Processor | None = None
        """None if the work of its daemon takes no time."""
        self._usual_share = 1.0
        self.arguments: Mapping[str, Any] = {}
        """The settings with which the daemon is started each time."""
        self._observe = observe
        self._wireguard: WireGuard | None = None
        self._make_interface = make_interface
        self._make_underlay = make_underlay
        self._probe_succeeds = True
        self._tables: dict[str, DryRunRulesTable] = {}
        """The fake nftables tables with the access rules, by interface. They outlive the daemon."""
        self.interface_names: dict[str, str] = {}
        """By mesh id."""
        self._paths: dict[str, dict[str, str]] = {}
        """The results of `paths` since the dashboard last changed, by mesh id."""
        self._pending: dict[int, Callable[[m.Reply], None]] = {}
        self._stopping = False
        self._restart_pending = False
        self._address_changes = 0
        self._peak_inbox = 0
        """The most messages that waited for one actor of an earlier daemon."""
        if make_interface is None:
            self._device = ProbingDevice

    def _environment(self, settings: Mapping[str, Any]) -> ActorEnvironment:
        checks_uplink = settings["routes"].probed
        prober = ActorOnDemand(partial(self._prober, checks_uplink), is_in_use=checks_uplink)
        optional: dict[ActorKind, OptionalActor] = {ActorKind.PROBER: prober}
        if self.has_rules:
            optional[ActorKind.RULES] = OptionalActor(self._rules)
        environment = replace(
            super()._environment(settings),
            underlay=partial(self._make_underlay, self),
            document_store=self._document_store,
            optional=optional,
        )
        if self._wireguard is None:
            return environment
        return replace(environment, open_relay_port=partial(RelayPort, self._runtime, self._wireguard))

    def attach(self, wireguard: WireGuard) -> None:
        """Connect the host to the simulated WireGuard, and to its internet with NATs and firewalls."""
        self.internet = wireguard.internet
        site = wireguard.internet.sites[self.name]
        self._wireguard = wireguard
        wireguard.wake[self.name] = partial(self._wake_devices, m.Readable(frozenset({PORT_DESCRIPTOR})))
        self.address = site.addresses[0]
        self.world.network.set_addresses(self.station, () if site.nat is not None else site.addresses)

    @property
    def addresses(self) -> tuple[str, ...]:
        return self.internet.sites[self.name].addresses if self.internet is not None else (self.address,)

    def _document_store(self, mesh: str) -> DocumentStore:
        return self.world.store(mesh) if self.has_documents else DocumentStore(mesh, self.world.verifier)

    def add_processor(self, usual_share: float) -> None:
        """Call this before the daemon starts. The host has a whole core until `throttle` is called."""
        self.processor = self._runtime.processor = Processor(self.world.runtime)
        self._usual_share = usual_share

    def throttle(self, share: float | None) -> None:
        """Give the host this fraction of a core. None restores its normal share."""
        assert self.processor is not None, "all hosts of a script that throttles have one"
        self.processor.set_share(share or self._usual_share)

    def _gossip(self, keys: Keys) -> AnyActor:
        machine = Machine(self.world.network, self.station, lambda: self.addresses, self.processor, self._usual_share)
        transport = FutureVersionTransport if self.is_later_version else SimulatedTransport
        return SimulatedGossip(self._runtime, keys, machine, transport)

    def _prober(self, checks_uplink: bool, keys: Keys) -> AnyActor:
        return Prober(self._runtime, self._probe_succeeds, checks_uplink)

    def _rules(self, keys: Keys) -> AnyActor:
        return RulesActor(self._runtime, self.key, lambda name: self._tables.setdefault(name, DryRunRulesTable(name)))

    def allows_ping(self, source: IPv6Address, target: IPv6Address) -> bool:
        """Whether the access rules allow a ping to reach this host at one of its addresses."""
        for mesh, view in self.mesh_views.items():
            if view.address(self.key) != target:
                continue
            interface_name = self.interface_names.get(mesh, "")
            table = self._tables.get(interface_name)
            if table is not None and not table.allows(IPv6Network(source), ICMP):
                return False
        return True

    def _open_backend(self, spec: InterfaceSpec) -> Backend:
        assert self._make_interface is not None, "only then are interfaces opened"
        interface = self._adoptable.pop(x25519_public(spec.private_key), None)
        if interface is None:
            interface = self._make_interface(self.name)
            interface.open(spec)
        self.interfaces.append(interface)
        return interface

    def start_daemon(self) -> None:
        """Start the daemon unless it is up. If it is shutting down, it is started after its exit."""
        if self.console is not None and not self._stopping:
            return
        if self._stopping and not self.ended:
            self._restart_pending = True
            self.world.runtime.at(self.world.runtime.time + 0.1, self._retry_start)
            return
        self._stopping = self._restart_pending = False
        self._peak_inbox = self.deepest_queue()
        self._runtime.crash()
        self._clear_state()
        self.console = None
        self.start(**self.arguments)

    def begin_on_old_interfaces(self) -> None:
        """Start a daemon that adopts the interfaces of a killed one, instead of creating new ones."""
        self._adoptable = {interface.read().public_key: interface for interface in self.interfaces if interface.up}
        self.interfaces = []
        if self.internet is not None:
            self.internet.sites[self.name].recent_addresses.clear()
            self.internet.sites[self.name].unread_addresses.clear()
        self.start_daemon()

    def _retry_start(self) -> None:
        if self._restart_pending:
            self.start_daemon()

    def stop_daemon(self) -> None:
        if self.console is not None and not self._stopping:
            self._stopping = True
            self.shut_down()

    def kill_daemon(self) -> None:
        self._peak_inbox = self.deepest_queue()
        self._stopping = self._restart_pending = False
        self.kill()
        self.console = None

    def lose_power(self) -> None:
        self.kill_daemon()
        self.crash()
        self._tables.clear()
        self._clear_state()

    def _clear_state(self) -> None:
        for interface in self.interfaces:
            interface.up = False
        self.interfaces.clear()
        self.assumed_interfaces.clear()
        self.mesh_views.clear()

    def clone_from(self, other: SimulatedHost) -> None:
        """Copy another host's disk and configuration, but not its address. Raises `LocalError` if the daemon is up."""
        if self.console is not None and not (self._stopping and self.ended):
            raise LocalError("daemon-up", f"the daemon of {self.name} is up: stop it before its state is replaced")
        self.kill_daemon()
        self.disk = other.disk.copy()
        self.has_documents = other.has_documents
        self.configured_name = other.configured_name
        self.arguments = other.arguments
        self.world.network.share_key(self.station, other.station.curve)

    def move(self) -> None:
        """Give the host another address in the underlay. The kernel reports this to a running daemon."""
        self._address_changes += 1
        self.address = f"10.{128 + self._address_changes % 128}.{self.number >> 8 & 255}.{self.number & 255}"
        if self.internet is not None:
            site = self.internet.sites[self.name]
            site.addresses = (self.address, *(one for one in site.addresses if ":" in one))
        self.world.network.move(self.station, *self.addresses)
        for actor in self.actors(ActorKind.GOSSIP):
            actor.address.tell(m.Readable(frozenset({ADDRESS_DESCRIPTOR})))

    def packet_passed(self, *addresses: IPv6Address) -> None:
        """Record a tunnelled packet's addresses. The first unread entry wakes the WireGuard device actor."""
        assert self.internet is not None
        recent = self.internet.sites[self.name].recent_addresses
        if not recent:
            self._wake_devices(m.Readable())
        recent.update(addresses)

    def _wake_devices(self, message: m.Readable) -> None:
        for actor in self.actors(ActorKind.WIREGUARD_DEVICE):
            actor.address.tell(message)

    def actors(self, kind: ActorKind) -> list[Addressable]:
        return [actor for actor in self.runtime.actors if actor.kind is kind]

    def deepest_queue(self) -> int:
        """The most messages that ever waited for one actor of this host."""
        return max(self._peak_inbox, self.runtime.deepest_inbox)

    def request(self, on_reply: Callable[[m.Reply], None], command: str, **arguments: Any) -> None:
        """Send a request to the daemon, without waiting for the answer. Raises `LocalError` if the daemon is not up."""
        if self.console is None or self._stopping:
            raise LocalError("daemon-down", f"{self.name} was asked to {command} while its daemon is down")
        self._last_request_id += 1
        self._pending[self._last_request_id] = on_reply
        self.console.tell(m.Request(self._last_request_id, command, arguments))

    @property
    def runs_service_program(self) -> bool:
        return self._probe_succeeds

    def set_probe_target(self, exists: bool) -> None:
        self._probe_succeeds = exists
        for actor in self.actors(ActorKind.PROBER):
            actor.address.tell(ProbeResult(exists))

    def paths(self, mesh: str) -> Mapping[str, str]:
        """The path to each member, as `members` shows it."""
        if mesh not in self._paths:
            self._paths[mesh] = {row["name"]: row["path"] for row in self.dashboard.members(mesh)["members"]}
        return self._paths[mesh]

    def on_message(self, message: Inbox) -> None:
        self._observe(self, message)
        if self.internet is not None and not isinstance(message, m.Reply):
            self.dashboard.update(message, now=self._runtime.now())
            self._paths.clear()
        match message:
            case m.Reply(request_id) if request_id in self._pending:
                self._pending.pop(request_id)(message)
            case m.FactsChanged(mesh, members=snapshot):
                view = self.mesh_views.setdefault(mesh, MeshReports())
                view.members = snapshot.members
                view.list_tag = snapshot.with_hidden.ranks.tag
            case m.LivenessChanged(mesh):
                view = self.mesh_views.setdefault(mesh, MeshReports())
                view.silent = message.offline
                view.pruned = message.pruned
                view.leader = message.leader
            case m.RoutesChanged(mesh) if mesh in self.mesh_views:
                self.mesh_views[mesh].routes = message
            case m.InterfaceReady(mesh, interface):
                self.interface_names[mesh] = interface
            case m.MeshStopped(mesh):
                self.mesh_views.pop(mesh, None)
