"""Answers the DNS queries of members that use this node as their exit node, and of its devices (such as phones).

1. nftables redirects to `DNS_LISTENER_PORT` what those members send to port 53 of any address, and what devices send to
   port 53 of this node. So this actor does not conflict with a DNS server on the host.
2. An `ExitDnsListener` is bound to each mesh interface.
3. `route_query` picks who answers: the mesh zone (for devices), or another server, which `DnsForwarder` asks.
4. The spare of a device with automatic failover leaves that to the first peer, or leads the device through itself.

A device runs plain WireGuard, and reaches the mesh through its primary peer or a spare peer. A remote
device was added by an admin on another machine, and gets no more from this host than a member does.
"""

import errno
import socket
from collections.abc import Callable, Container, Iterable, Sequence
from contextlib import suppress
from functools import partial
from ipaddress import IPv6Address

from dns.message import Message as Query
from msgspec import Struct

from actors.dns.device_names import NamesForDevices, VisibleNames
from actors.dns.edges.dns_forwarder import DnsForwarder, OnAnswer, is_conclusive, is_refused
from actors.dns.edges.exit_dns import ExitDnsListener, PendingQueries, RedirectedQuery
from actors.dns.edges.passed_queries import PassedQueries
from actors.dns.exit_mailbox import Inbox, Outbox
from actors.dns.forwarding import (
    ForwardedQuery,
    ToDeviceDns,
    ToExit,
    ToInternetDns,
    ToOriginalServer,
    ToPublicDns,
    ToResolvers,
    ToSplitDns,
    internet_server,
)
from actors.dns.query_routing import Device, DisabledDevice, ExitUser, FromZone, Guest, Reply, route_query
from actors.dns.upstream_health import UpstreamHealth
from actors.dns.upstream_members import member_at, upstream_members
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from smeg import messages as m
from smeg.config.values import PUBLIC_DNS_SERVER
from smeg.dns.dns_messages import fresh_query
from smeg.dns.exit_queries import HiddenMeshes, all_meshes_hidden, hidden_meshes
from smeg.dns.spare_answers import through_spare
from smeg.dns.zone import Zone
from smeg.documents.addresses import node_id, overlay_address, overlay_prefix
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey, node_key
from smeg.edges.dns.nameservers import PORT, Server, libc_servers, servers_in_all_files
from smeg.edges.netlink.route_lookup import look_up
from smeg.edges.system.tcp_server import Address
from smeg.errors import LocalError, Problem
from smeg.model.devices import device_list
from smeg.model.host_setup.firewall_openings import DNS_LISTENER_PORT
from smeg.model.host_setup.kernel_routing import Network, Packet
from smeg.model.membership.members import Members
from smeg.model.membership.startup import Keys
from smeg.model.mesh_facts import MeshFacts
from smeg.problems.exits import EXIT_DNS_UNUSABLE, EXIT_NO_RESOLVER
from smeg.problems.names import DEVICE_DNS_UNUSABLE, PUBLIC_DNS_UNUSABLE
from smeg.util.rate_limits import TokenBucket, TokenBuckets
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

LISTENER_CHECK_SECONDS = 2.0
RATE, BURST = 2000.0, 4000.0
"""The token bucket for all queries together, per second."""
RATE_PER_CLIENT = 500.0
BURST_PER_CLIENT = 1000.0
_MAX_BUCKETS = 4096


class _BoundInterface(Struct):
    mesh: str
    listener: ExitDnsListener


class _Upstream(Struct):
    server: Server
    health: UpstreamHealth


class ExitDnsActor(Actor[Inbox, Outbox]):
    kind = ActorKind.EXIT_DNS

    def __init__(
        self,
        runtime: Runtime,
        node: str,
        zone: str,
        port: int = DNS_LISTENER_PORT,
        resolvers: Callable[[], Sequence[Server]] = libc_servers,
        is_exit: bool = True,
        device_server: Server | None = None,
        public_server: Server | None = None,
        trusts_other_peers: bool = True,
    ) -> None:
        """`node`: this node's id. `zone`: the meshes' DNS zone. Without `is_exit`, only devices are answered.
        `device_server` (the key `deviceDns`) resolves the queries of devices instead of the host's resolvers, and
        `public_server` (`publicDns`) those of remote devices. `trusts_other_peers` is the key `remoteDevices`."""
        super().__init__(runtime)
        self._node = node
        self._port = port
        self._zone = Zone((), tuple(zone.split(".")))
        """Has the meshes but not their members. It is used to keep the names of other meshes from leaking."""
        self._hidden: dict[tuple[str, ...], HiddenMeshes] = {}
        """The meshes whose names a client must not resolve, cached by the ids of the meshes that it may see."""
        self._is_exit = is_exit

        # The devices, by mesh id.
        self._device_names = NamesForDevices(self._zone.apex)
        self._devices: dict[str, dict[Address, device_list.Device]] = {}
        self._disabled_devices: dict[str, set[Address]] = {}
        self._standby: dict[str, Container[bytes]] = {}
        self._facts: dict[str, MeshFacts] = {}
        self._liveness: dict[str, m.LivenessChanged] = {}
        self._passed = PassedQueries(runtime.entropy, lambda message: self.emit([message]))
        self._trusts_other_peers = trusts_other_peers
        self._device_services: dict[str, m.DeviceServices] = {}  # What this host offers devices: DNS, internet.

        # The servers that queries are forwarded to.
        self._resolvers = resolvers
        self._forwarder = DnsForwarder(resolvers)
        self._upstream_members: set[NodeKey] | None = None  # None if they have to be found again.
        self._denied_networks: tuple[Network, ...] | None = None  # Until these are known, all networks are denied.
        self._logged_errors: set[int | None] = set()
        self._resolver_health = UpstreamHealth()
        self._device_dns = _Upstream(device_server, UpstreamHealth()) if device_server else None
        self._public_dns = _Upstream(public_server or (PUBLIC_DNS_SERVER, PORT), UpstreamHealth())
        self._internet_dns = _Upstream(internet_server(public_server), UpstreamHealth())
        self._upstreams = [each for each in (self._device_dns, self._public_dns, self._internet_dns) if each]

        # The listeners, and the limits on what they accept.
        self._ready_interfaces: dict[str, m.InterfaceReady] = {}
        self._bound: dict[int, _BoundInterface] = {}
        """By interface index, which changes when an interface is recreated."""
        self._rate_limit = TokenBuckets(RATE_PER_CLIENT, BURST_PER_CLIENT, TokenBucket(RATE, BURST), _MAX_BUCKETS)
        self._pending = PendingQueries()
        self._check_at = 0.0

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        match message:
            case m.Readable():
                self._forwarder.receive(now)
                for bound in self._bound.values():
                    for received in bound.listener.receive(now):
                        self._receive(received, bound.mesh, now)
                return []
            case m.Received(mesh):
                passed = self._passed.receive(message)
                if passed is not None and self._is_from_spare(passed, message):
                    self._receive(passed, mesh, now)
                return []
            case m.LivenessChanged(mesh):
                self._liveness[mesh] = message
            case m.InterfaceReady(mesh):
                self._ready_interfaces[mesh] = message
                self._check_at = now
            case m.MeshStopped(mesh):
                for by_mesh in (self._ready_interfaces, self._devices, self._facts, self._device_services):
                    by_mesh.pop(mesh, None)
                for of_devices in (self._disabled_devices, self._standby, self._liveness):
                    of_devices.pop(mesh, None)
                self._check_at = now
            case m.DevicesServed(mesh, devices):
                self._devices[mesh] = {overlay_address(mesh, each.wireguard): each for each in devices if each.details}
                self._disabled_devices[mesh] = {overlay_address(mesh, each.wireguard) for each in message.disabled}
                self._standby[mesh] = message.standby
            case m.FactsChanged(mesh, facts):
                self._facts[mesh] = facts
                self._upstream_members = None
            case m.SleptOrMoved():
                self._resolver_health.reset()
                for upstream in self._upstreams:
                    upstream.health.reset()
                self._forwarder.split_dns_health.reset()
            case m.DnsDeniedNetworks(networks):
                self._denied_networks = networks
            case m.DeviceServices(mesh):
                self._device_services[mesh] = message
        self._update_names(message)
        return []

    def _update_names(self, message: Inbox) -> None:
        self._device_names.update(message)
        if isinstance(message, m.FactsChanged):
            without_members = MeshFacts(message.facts.settings, Members(), {}, message.facts.wall)
            message = replace(message, facts=without_members)  # `_zone` needs only the meshes.
        match message:
            case m.FactsChanged() | m.MeshStarted() | m.MeshStopped() | m.DomainsAccepted():
                self._zone.update(message)
                self._hidden.clear()

    def act(self, schedule: Schedule) -> Iterable[Outbox]:
        for mesh, unanswered in self._passed.take_unanswered(self._is_offline, schedule):
            self._answer(unanswered, mesh, schedule.now)
        self._forwarder.act(schedule)
        self._send_health_probes(schedule)
        for bound in self._bound.values():
            bound.listener.act(schedule)

        is_degraded = self._is_exit and self._resolver_health.is_down
        reason = "its DNS servers resolve no names" if is_degraded else ""
        out: list[Outbox] = [m.ExitDegraded(self.kind.value, reason)]
        if schedule.is_due(self._check_at):
            self._check_at = schedule.now + LISTENER_CHECK_SECONDS
            self._upstream_members = None  # resolv.conf may have changed.
            out.append(self._listen())
        return out

    def _send_health_probes(self, schedule: Schedule) -> None:
        """Send the test queries that are due. Their answers only update the health of the servers."""
        for query in self._resolver_health.take_due_probes(schedule):
            record = partial(self._record_health, self._resolver_health, query, schedule.now)
            self._forwarder.ask(query, fresh_query(query), tcp=False, done=record, now=schedule.now)
        for upstream in self._upstreams:
            for query in upstream.health.take_due_probes(schedule):
                self._ask(upstream, query, fresh_query(query), tcp=False, done=lambda answer: None, now=schedule.now)

    def problems(self) -> Iterable[Problem]:
        yield from self._forwarder.split_dns_health.problems()
        if self._resolver_health.is_down:
            servers = ", ".join(host for host, _ in self._resolvers())
            clients_text = "the users of this exit node" if self._is_exit else "devices"
            message = f"no DNS server of this host resolves the queries of {clients_text}: {servers}"
            yield EXIT_NO_RESOLVER.problem(message)
        if self._device_dns is not None and self._device_dns.health.is_down:
            message = f"the DNS server {Endpoint(*self._device_dns.server)} does not resolve the queries of devices"
            yield DEVICE_DNS_UNUSABLE.problem(message, "server")
        if self._public_dns.health.is_down:
            server = Endpoint(*self._public_dns.server)
            yield PUBLIC_DNS_UNUSABLE.problem(f"the DNS server {server} does not resolve the queries of remote devices")
        elif self._internet_dns.health.is_down:
            message = f"the DNS server {Endpoint(*self._internet_dns.server)} does not resolve the queries of"
            yield PUBLIC_DNS_UNUSABLE.problem(f"{message} disabled devices, or of this host's own DNS servers")

    def close(self) -> None:
        self._forwarder.close()
        for bound in self._bound.values():
            bound.listener.close()

    def _listen(self) -> m.ExitDnsServed:
        """Have one listener on each mesh interface, and report the interfaces that have one."""
        wanted = self._interfaces()
        problem = None
        self.address.watch(())
        for index in self._bound.keys() - wanted.keys():
            self._bound.pop(index).listener.close()
        for index in sorted(wanted.keys() - self._bound.keys()):
            mesh, name = wanted[index]
            try:
                self._bound[index] = _BoundInterface(mesh, ExitDnsListener(name, self._port))
            except OSError as error:
                problem = _cannot_listen(name, self._port, error, self._is_exit)

        listeners = (bound.listener.descriptor for bound in self._bound.values())
        self.address.watch((self._forwarder.descriptor, *listeners))
        served = frozenset(name for index, (_, name) in wanted.items() if index in self._bound)
        return m.ExitDnsServed(served, problem)

    def _interfaces(self) -> dict[int, tuple[str, str]]:
        """The mesh id and the name of each mesh interface, by index. After a key rotation, a mesh briefly has two."""
        found = {}
        for mesh, ready in self._ready_interfaces.items():
            for name in filter(None, (ready.interface, ready.former_interface)):
                with suppress(OSError):  # The interface may have gone meanwhile.
                    found[socket.if_nametoindex(name)] = (mesh, name)
        return found

    def _receive(self, received: RedirectedQuery, mesh: str, now: float) -> None:
        first_peer = self._first_peer_on_standby(mesh, received.client)
        if first_peer is None or self._is_offline(mesh, first_peer):
            self._answer(received, mesh, now)
        elif self._rate_limit.take(received.client.packed, now) and self._pending.admit(received):
            self._passed.pass_on(mesh, first_peer, replace(received, reply=partial(self._pending.reply, received)), now)
        else:
            received.reply(None)

    def _backed_up_device(self, mesh: str, client: Address) -> device_list.Device | None:
        """The client, if it is a device with automatic failover whose spare this node is."""
        device = self._devices.get(mesh, {}).get(client)
        if device is None or device.primary_peer is None:
            return None
        return device if device.has_failover else None

    def _first_peer_on_standby(self, mesh: str, client: Address) -> NodeKey | None:
        device = self._backed_up_device(mesh, client)
        return device.primary_peer if device is not None and device.wireguard in self._standby[mesh] else None

    def _is_offline(self, mesh: str, peer: NodeKey) -> bool:
        return mesh in self._liveness and peer in self._liveness[mesh].offline

    def _is_from_spare(self, passed: RedirectedQuery, message: m.Received) -> bool:
        device = self._devices.get(message.mesh, {}).get(passed.client)
        if device is None or device.primary_peer is not None:
            return False
        return device.fails_over_to(message.sender)

    def _carries(self, mesh: str, client: Address) -> bool:
        """Whether this node, as the spare, has taken the device over, or will as soon as it sees its session."""
        device = self._backed_up_device(mesh, client)
        if device is None:
            return False
        pruned = self._liveness[mesh].pruned if mesh in self._liveness else ()
        return device.wireguard not in self._standby[mesh] or device.primary_peer in pruned

    def _reply_through_spare(self, received: RedirectedQuery, facts: MeshFacts, answer: bytes | None) -> None:
        received.reply(answer and through_spare(answer, facts.network, overlay_prefix(facts.mesh)))

    def _answer(self, received: RedirectedQuery, mesh: str, now: float) -> None:
        """Answer a query, forward it, or drop it by replying with None."""
        client = self._admit_client(received, mesh, now)
        if client is None:
            received.reply(None)
            return
        if self._carries(mesh, received.client) and mesh in self._facts:
            received = replace(received, reply=partial(self._reply_through_spare, received, self._facts[mesh]))
        match choice := route_query(received.raw, client):
            case Reply(raw):
                received.reply(raw)
            case FromZone():
                assert isinstance(client, Device), "only devices are answered from the zone"
                guest_zone = client.guest.zone if client.guest else None
                received.reply(client.names.answer(received.raw, received.tcp, now, guest_zone))
            case _ if not self._pending.admit(received):
                received.reply(None)
            case _:
                self._forward(choice, received, now)

    def _admit_client(
        self, received: RedirectedQuery, mesh: str, now: float
    ) -> Device | DisabledDevice | ExitUser | None:
        """Classify the sender, and charge its rate limit. None if the query is dropped."""
        if mesh not in self._devices:
            return None  # A tunnel outlives the daemon, so a disabled device could pass for a user of the exit.
        device = self._devices[mesh].get(received.client)
        is_disabled = received.client in self._disabled_devices[mesh]
        may_ask = device is not None or is_disabled or self._is_exit
        if not may_ask or not self._rate_limit.take(received.client.packed, now):
            return None
        if is_disabled:
            knows_names = mesh in self._zone.started and mesh in self._facts  # Or else they would be forwarded.
            return DisabledDevice(self._hidden_meshes()) if knows_names else None
        if device is None or device.details is None:
            is_upstream = self._is_upstream(mesh, received.client)
            is_guest = mesh in self._facts and received.client in self._facts[mesh].guest_devices
            hidden = self._hidden_meshes() if is_guest else self._hidden_meshes(mesh)
            return ExitUser(hidden, self._node, partial(self._public_server, received), is_upstream)

        names = self._device_names.refresh_names(mesh)
        if names is None:
            return None
        hidden = self._hidden_meshes(*(each.mesh for each in names.meshes))
        services = self._device_services.get(mesh) or m.DeviceServices(mesh)
        is_remote = device.details.remote or self._has_untrusted_peer(mesh, device)
        offers_exit = self._is_exit and services.may_be_exit
        return Device(
            names=names,
            hidden=hidden,
            peer_id=self._node,
            host=services,
            has_exit=device.details.exit,
            has_device_dns=self._device_dns is not None,
            is_mesh_only=is_remote and not offers_exit,
            guest=self._guest(mesh, device, names),
        )

    def _guest(self, mesh: str, device: device_list.Device, names: VisibleNames) -> Guest | None:
        address = overlay_address(mesh, device.wireguard)
        facts = self._facts.get(mesh)
        if facts is not None and address in facts.devices:
            is_guest = address in facts.guest_devices
        else:  # A tunnel may precede the facts, or outlast them.
            is_guest = device.details is not None and device.details.guest
        return Guest(names.guest_zone(address), self._hidden_meshes()) if is_guest else None

    def _is_upstream(self, mesh: str, client: Address) -> bool:
        """Whether this host's own queries may go to this client, also by way of a local cache."""
        if self._upstream_members is None:
            hosts = (host for host, _ in (*self._resolvers(), *servers_in_all_files()))
            self._upstream_members = upstream_members(hosts, self._facts.values())
        return mesh in self._facts and member_at(self._facts[mesh], client) in self._upstream_members

    def _has_untrusted_peer(self, mesh: str, device: device_list.Device) -> bool:
        """Any peer can name this node as the spare of its devices. This node's own devices have no `primary_peer`."""
        if device.primary_peer is None:
            return False
        peer = self._facts[mesh].members.get(device.primary_peer) if mesh in self._facts else None
        return peer is None or peer.is_temporary or not self._trusts_other_peers

    def _forward(self, to: ForwardedQuery, received: RedirectedQuery, now: float) -> None:
        raw = received.raw
        tcp = received.tcp
        reply = partial(self._pending.reply, received)
        if isinstance(to, ToSplitDns):
            self._forwarder.ask_split_dns(to, raw, tcp, reply, now)
            return

        def done(answer: bytes | None) -> None:
            if isinstance(to, ToResolvers):
                self._record_health(self._resolver_health, to.query, now, answer)
            reply(to.rewrite_answer(answer))

        match to:
            case ToResolvers():
                self._forwarder.ask(to.query, raw, tcp, done, now)
            case ToExit():
                self._forwarder.ask(to.query, raw, tcp, done, now, to.interface)
            case ToDeviceDns():
                assert self._device_dns is not None
                self._ask(self._device_dns, to.query, raw, tcp, done, now)
            case ToPublicDns():
                self._ask(self._public_dns, to.query, raw, tcp, done, now)
            case ToInternetDns():
                self._ask(self._internet_dns, to.query, raw, tcp, done, now)
            case ToOriginalServer():
                self._forwarder.ask_server(to.server, to.query, raw, tcp, done, now)

    def _ask(self, upstream: _Upstream, query: Query, raw: bytes, tcp: bool, done: OnAnswer, now: float) -> None:
        def record(answer: bytes | None) -> None:
            self._record_health(upstream.health, query, now, answer)
            done(answer)

        self._forwarder.ask_server(upstream.server, query, raw, tcp, record, now)

    def _hidden_meshes(self, *visible: str) -> HiddenMeshes:
        if visible not in self._hidden:
            self._hidden[visible] = hidden_meshes(self._zone, *visible) if visible else all_meshes_hidden(self._zone)
        return self._hidden[visible]

    def _record_health(self, health: UpstreamHealth, query: Query, asked_at: float, answer: bytes | None) -> None:
        health.record(query, is_conclusive(answer), asked_at, self.runtime.now(), is_refused(answer))

    def _public_server(self, received: RedirectedQuery) -> Server | None:
        """The query's original destination, if the users of this exit node may reach it and it is not this host."""
        if self._denied_networks is None:
            return None
        try:
            server = received.original_server()
            may_mean_this_host = server.is_unspecified or (isinstance(server, IPv6Address) and server.ipv4_mapped)
            if may_mean_this_host or any(server in network for network in self._denied_networks):
                return None
            return (str(server), PORT) if look_up(Packet(server, PORT)).kind == "unicast" else None
        except OSError as error:
            if error.errno not in self._logged_errors:
                self._logged_errors.add(error.errno)
                self.runtime.log("warning", "cannot find the DNS server that a query names", problem=str(error))
            return None


def make_exit_dns(
    runtime: Runtime,
    keys: Keys,
    zone: str,
    is_exit: bool,
    device_server: Server | None,
    public_server: Server | None = None,
    trusts_other_peers: bool = True,
) -> ExitDnsActor:
    node = node_id(node_key(keys.identity))
    return ExitDnsActor(
        runtime, node, zone, DNS_LISTENER_PORT, libc_servers, is_exit, device_server, public_server, trusts_other_peers
    )


def check_port(interface: str) -> None:
    """Raises `LocalError` if the actor could not listen for devices at this interface."""
    try:
        ExitDnsListener(interface, DNS_LISTENER_PORT).close()
    except OSError as error:
        # The WireGuard device actor reports a missing interface.
        if error.errno != errno.ENODEV:
            problem = _cannot_listen(interface, DNS_LISTENER_PORT, error, is_exit=False)
            raise LocalError(problem.code, problem.message, problem.hint) from error


def _cannot_listen(interface: str, port: int, error: OSError, is_exit: bool) -> Problem:
    where = f"at port {port} of {interface}: {error.strerror}"
    if is_exit:
        return EXIT_DNS_UNUSABLE.problem(f"this exit node cannot answer DNS queries {where}", port=port)
    message = f"this peer cannot answer the DNS queries of devices {where}"
    return DEVICE_DNS_UNUSABLE.problem(message, "port", port=port)
