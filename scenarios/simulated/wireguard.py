"""Simulates WireGuard interfaces with handshakes and timers, for scripts with NATs and firewalls.

The timers are WireGuard's: at most one initiation every 5 s, a rekey after two minutes, and a new handshake after 15 s
without a reply. An initiation with an older timestamp than the previous one is rejected as a replay. A tunnel has one
handshake at a time, so two that cross cancel each other.

With `WireGuard.packet_arrival`, packets have the latency and the loss of their links, and wait for a handshake.
Otherwise, and during a check, they arrive at once or never.

Packets have WireGuard's sizes, indexes and `mac1`, which relays and daemons read. Nothing is encrypted.
"""

import struct
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from ipaddress import IPv6Address
from itertools import count
from math import inf
from random import Random
from typing import Protocol

from actors.runtime.virtual import VirtualRuntime
from scenarios.simulated.internet import Internet
from scenarios.simulated.packets import Packets
from scenarios.simulated.tunnels import REKEY_TIMEOUT, SimulatedInterface
from smeg.documents.addresses import host_prefix
from smeg.documents.endpoints import Endpoint
from smeg.edges.wireguard.errors import port_in_use
from smeg.model.tunnels.interface import (
    InterfaceSpec,
    InterfaceState,
    Operation,
    PeerStats,
    RemovePeer,
    SetPeer,
    WgPeer,
)
from smeg.model.tunnels.path_state import LOCALHOST
from smeg.util.replacing import replace
from smeg.wire import wireguard as headers
from smeg.wire.own_pings import MAGIC

REKEY_AFTER = 120.0
REJECT_AFTER = 180.0
REKEY_ATTEMPT = 90.0
REKEY_JITTER = 0.333
KEEPALIVE_TIMEOUT = 10.0
"""In seconds, as in the WireGuard paper."""
INITIATION = 148
RESPONSE = 92
KEEPALIVE_BYTES = 32
PING_BYTES = 128
"""Packet sizes in bytes."""
_INITIATION = struct.Struct("<4s4s32sd")
"""The type, the sender's index, its key, and the timestamp."""
_RESPONSE = struct.Struct("<4s4s4s32s")
"""The type, the sender's index, the receiver's index, and the sender's key."""
_KEY_PREFIX_BYTES = 16
"""A data packet has the type, the receiver's index, and this much of the sender's key."""
_PAYLOAD_ID = slice(24, 32)
"""Then follows the number under which `WireGuard` keeps its payload, or 0."""
_MACS_BYTES = 32
MAX_STAGED = 128
"""The packets of one tunnel that can wait for a handshake, as in Linux."""
_MAX_IN_FLIGHT = 100_000
Payload = Callable[[str], None]
"""Stands for the content of a data packet. It is called with the host that decrypts the packet."""


class Forwarder(Protocol):
    def forward(self, source: Endpoint, packet: bytes) -> list[tuple[bytes, Endpoint]]:
        """Take a packet for another member. Returns the packets that leave at once, with their destinations."""


@dataclass(frozen=True, slots=True)
class Session:
    own_index: bytes
    remote_index: bytes
    began_at: float = 0.0
    is_initiator: bool = True


@dataclass(slots=True)
class Tunnel:
    """The state that an interface has for one peer."""

    endpoint: Endpoint | None = None
    keepalive: int = 0
    keepalive_number: int = 0
    """The generation of the keepalive timer, by which stale timers are ignored."""
    session: Session | None = None
    next_session: Session | None = None
    """A session to which this end has responded. It begins with the initiator's first data packet."""
    initiation_index: bytes = b""
    handshake_at: float = -inf
    initiated_at: float = -inf
    newest_stamp: float = -inf
    """The timestamp of the last accepted initiation."""
    gives_up_at: float = -inf
    sent_at: float = -inf
    unanswered: float = inf
    """Since when packets have been sent without any coming back."""
    received: int = 0
    sent: int = 0
    previous_session: Session | None = None
    """It still accepts the packets in flight."""
    responded_at: float = -inf
    staged: list[tuple[int, Payload | None]] = field(default_factory=list)
    """The packets that wait for a handshake, each with its size."""

    def can_send(self, now: float) -> bool:
        return self.session is not None and now - self.session.began_at < REJECT_AFTER

    def needs_handshake(self, now: float) -> bool:
        if self.session is None or not self.can_send(now):
            return True
        # If both ends renewed a session, their handshakes would cross.
        is_old = self.session.is_initiator and now - self.session.began_at >= REKEY_AFTER
        return is_old or now - self.unanswered >= KEEPALIVE_TIMEOUT + REKEY_TIMEOUT


class WireGuard:
    """The interfaces of all hosts. `wall` gives the time of a host."""

    def __init__(self, runtime: VirtualRuntime, internet: Internet, wall: Callable[[str], float]) -> None:
        self.runtime = runtime
        self.internet = internet
        self.wall = wall
        self.arrived: dict[tuple[str, int], list[tuple[Endpoint, bytes]]] = {}
        """By host and port: the packets that the daemon itself reads at WireGuard's port, with their sources."""
        self.wake: dict[str, Callable[[], None]] = {}
        """By host: tells its daemon that such a packet has arrived."""
        self.devices: dict[str, dict[int, HandshakingInterface]] = {name: {} for name in internet.sites}
        """By host and port."""
        self.forwarders: dict[tuple[str, int], Forwarder] = {}
        """By host and port."""
        self.dropping_offloaded: set[str] = set()
        """The hosts whose kernels drop the packets that they should relay."""
        self.ignoring_pings: set[str] = set()
        """The hosts that do not answer the echo requests of other daemons."""
        self.probe_delay: Callable[[str, str], float | None] | None = None
        """By sender and receiver. It gives None for a lost probe."""
        self.packet_arrival: Callable[[str, str, bool], float | None] | None = None
        """When a packet arrives, by sender, receiver and whether TCP carries it. It gives None for a lost packet."""
        self.send_echo: Callable[[str, str, IPv6Address, int, Callable[[], None]], None] | None = None
        """Sends a daemon's echo request, if packets take time: `Echoes.send_own`."""
        self.random = Random(f"{runtime.seed}/wireguard")
        self._payloads: dict[int, Payload] = {}
        self._payload_ids = count(1)
        self.session_ids = count(1)
        self.relays: tuple[str, ...] = ()
        """The hosts that relayed the last packet that arrived."""

    @property
    def packets_take_time(self) -> bool:
        return self.packet_arrival is not None

    @contextmanager
    def instantly(self) -> Iterator[None]:
        """Deliver packets without latency and random loss."""
        usual, self.packet_arrival = self.packet_arrival, None
        try:
            yield
        finally:
            self.packet_arrival = usual

    def keep_payload(self, payload: Payload) -> bytes:
        """Returns the number that stands for the payload in a packet."""
        number = next(self._payload_ids)
        self._payloads[number] = payload
        self._payloads.pop(number - _MAX_IN_FLIGHT, None)  # Nobody takes the payload of a lost packet.
        return number.to_bytes(8, "little")

    def take_payload(self, packet: bytes) -> Payload | None:
        return self._payloads.pop(int.from_bytes(packet[_PAYLOAD_ID], "little"), None)

    def interface(self, host: str, packets: Packets) -> SimulatedInterface:
        return HandshakingInterface(host, packets, self)

    def find(self, host: str, peer: WgPeer) -> str | None:
        """Send a packet to a peer of a host. Returns the host that gets it."""
        for device in self.devices[host].values():
            if peer.public_key in device.tunnels:
                return device.send(peer.public_key, PING_BYTES)
        return None

    def send_probe(self, host: str, port: int, initiation: bytes, to: Endpoint) -> None:
        """Send a handshake initiation that the daemon has built and encrypted, in the form that interfaces read."""
        devices = self.devices[host]
        candidates = [devices[port]] if port in devices else devices.values()
        for device in candidates:
            for key in [key for key in device.tunnels if headers.is_addressed_to(initiation, headers.mac_key(key))]:
                self.transmit(host, port, device.initiation(key, initiation[4:8]), to)

    def transmit(self, host: str, port: int, packet: bytes, to: Endpoint, via: tuple[str, ...] = ()) -> str | None:
        """Deliver a packet, through any relays. Returns the host whose interface accepts it at once."""
        arrival = self.internet.send(host, port, to)
        if arrival is None:
            return None
        receiver = arrival[0]

        if self.probe_delay is not None and packet.startswith(MAGIC):
            delay = self.probe_delay(host, receiver)
            if delay is not None:
                self.runtime.at(self.runtime.time + delay, partial(self._copy_to_daemon, *arrival, packet))
            return None

        if self.packet_arrival is None:
            return self._arrive(*arrival, packet, via)
        is_over_tcp = to.host == LOCALHOST
        at = self.packet_arrival(host, receiver, is_over_tcp)
        if at is not None:
            self.runtime.at(at, partial(self._arrive_later, *arrival, packet, via))
        return None

    def _arrive_later(self, host: str, port: int, source: Endpoint, packet: bytes, via: tuple[str, ...]) -> None:
        self._arrive(host, port, source, packet, via)

    def _arrive(self, host: str, port: int, source: Endpoint, packet: bytes, via: tuple[str, ...]) -> str | None:
        if packet[:4] != headers.DATA:
            self._copy_to_daemon(host, port, source, packet)
        device = self.devices[host].get(port)
        if device is not None and device.up and device.receive(packet, source):
            self.relays = via
            return host

        is_wireguard = packet[:4] in (headers.INITIATION, headers.RESPONSE, headers.DATA)
        forwarder = self.forwarders.get((host, port))
        if forwarder is None or not is_wireguard or host in via:
            return None
        receivers = [self.transmit(host, port, *each, (*via, host)) for each in forwarder.forward(source, packet)]
        return next(filter(None, receivers), None)

    def _copy_to_daemon(self, host: str, port: int, source: Endpoint, packet: bytes) -> None:
        if (host, port) in self.arrived:
            self.arrived[host, port].append((source, packet))
            self.wake[host]()

    def forget(self, host: str) -> None:
        """Remove the interfaces of a host that has lost power."""
        for port in self.devices[host]:
            self.forwarders.pop((host, port), None)
        self.devices[host].clear()

    def moved(self, host: str) -> None:
        """The host has another address, or its NAT has forgotten all mappings."""
        nat = self.internet.sites[host].nat
        if nat is not None:
            nat.forget()
        self.internet.index_addresses()


class HandshakingInterface(SimulatedInterface):
    """One WireGuard interface, with the handshake state and the timers of each of its peers."""

    def __init__(self, host: str, packets: Packets, wireguard: WireGuard) -> None:
        super().__init__(host, packets)
        self._wireguard = wireguard
        self._runtime = wireguard.runtime
        self.tunnels: dict[bytes, Tunnel] = {}
        self._keys_by_prefix: dict[bytes, bytes] = {}
        self.key = b""
        self.name = ""
        self._port = 0

    def open(self, spec: InterfaceSpec) -> None:
        owner = self._wireguard.devices[self.host].get(spec.listen_port)
        if owner is not None and owner.up and owner.name != spec.name:
            raise port_in_use(spec.name, spec.listen_port)
        super().open(spec)
        self.name = spec.name
        state = self.read()
        self.key = state.public_key
        self._port = state.listen_port
        self._wireguard.devices[self.host][self._port] = self

    def close(self) -> None:
        if self._wireguard.devices[self.host].get(self._port) is self:
            del self._wireguard.devices[self.host][self._port]
        super().close()
        self.tunnels.clear()

    def read(self) -> InterfaceState:
        """The state with the endpoints that were learned since it was set."""
        state = super().read()
        now = {key: replace(peer, endpoint=self.tunnels[key].endpoint) for key, peer in state.peers.items()}
        return replace(state, peers=now)

    def handshakes(self) -> Mapping[bytes, PeerStats]:
        now = self._runtime.time
        return {
            key: PeerStats(one.endpoint, now - one.handshake_at if one.session else None, one.received, one.sent)
            for key, one in self.tunnels.items()
        }

    def apply(self, operations: tuple[Operation, ...]) -> None:
        super().apply(operations)
        for operation in operations:
            match operation:
                case SetPeer(peer):
                    self._set(peer)
                case RemovePeer(key):
                    self.tunnels.pop(key, None)

    def _set(self, peer: WgPeer) -> None:
        tunnel = self.tunnels.setdefault(peer.public_key, Tunnel())
        self._keys_by_prefix[peer.public_key[:_KEY_PREFIX_BYTES]] = peer.public_key
        tunnel.endpoint = peer.endpoint or tunnel.endpoint
        is_enabled = peer.keepalive and not tunnel.keepalive
        tunnel.keepalive = peer.keepalive
        if is_enabled:
            tunnel.keepalive_number += 1
            self._keep_alive((peer.public_key, tunnel, tunnel.keepalive_number))

    def send(self, key: bytes, size: int, payload: Payload | None = None) -> str | None:
        """Send one packet to a peer. Returns the host that gets it at once."""
        tunnel = self.tunnels[key]
        now = self._runtime.time
        if tunnel.needs_handshake(now):
            self._initiate(key, tunnel)
        if tunnel.session is None or not tunnel.can_send(now):
            if self._wireguard.packets_take_time:
                tunnel.staged.append((size, payload))
                del tunnel.staged[:-MAX_STAGED]
            return None
        tunnel.sent += size
        tunnel.sent_at = now
        if size > KEEPALIVE_BYTES:
            tunnel.unanswered = min(tunnel.unanswered, now)
        packet = headers.DATA + tunnel.session.remote_index + self.key[:_KEY_PREFIX_BYTES]
        if payload is not None:
            packet += self._wireguard.keep_payload(payload)
        return self._transmit(key, packet.ljust(size, b"\0"))

    def _release_staged(self, key: bytes, tunnel: Tunnel) -> None:
        # A check may have completed the handshake, and these packets must not share its speed.
        if tunnel.staged:
            self._runtime.at(self._runtime.time, partial(self._send_staged, key, tunnel))

    def _send_staged(self, key: bytes, tunnel: Tunnel) -> None:
        staged, tunnel.staged = tunnel.staged, []
        if self.up and self.tunnels.get(key) is tunnel:
            for size, payload in staged:
                self.send(key, size, payload)

    def ping(self, to: IPv6Address) -> bool:
        """Send a daemon's echo request to the address of a peer. Returns whether the reply arrives at once."""
        key = next((key for key, peer in self.read().peers.items() if host_prefix(to) in peer.allowed_ips), None)
        host = self.send(key, PING_BYTES) if key is not None else None
        if host is None or host in self._wireguard.ignoring_pings:
            return False
        for other in self._wireguard.devices[host].values():
            if other.key == key and self.key in other.tunnels:
                return other.send(self.key, PING_BYTES) == self.host
        return False

    def initiation(self, to: bytes, index: bytes) -> bytes:
        fields = _INITIATION.pack(headers.INITIATION, index, self.key, self._wireguard.wall(self.host))
        return _with_macs(fields, INITIATION, to)

    def receive(self, packet: bytes, source: Endpoint) -> bool:
        """Returns whether the packet is for this interface."""
        if packet[:4] == headers.DATA:
            return self._receive_data(packet, source)
        if not headers.is_addressed_to(packet, headers.mac_key(self.key)):
            return False
        if packet[:4] == headers.INITIATION:
            self._receive_initiation(packet, source)
        else:
            self._receive_response(packet, source)
        return True

    def _receive_initiation(self, packet: bytes, source: Endpoint) -> None:
        _, index, key, stamp = _INITIATION.unpack_from(packet)
        tunnel = self.tunnels.get(key)
        if tunnel is None or stamp < tunnel.newest_stamp:
            return

        tunnel.endpoint = source
        tunnel.newest_stamp = stamp
        tunnel.received += INITIATION
        tunnel.sent += RESPONSE
        tunnel.initiation_index = b""
        tunnel.responded_at = self._runtime.time
        tunnel.next_session = Session(self._new_index(), index, self._runtime.time, is_initiator=False)
        tunnel.previous_session = None
        fields = _RESPONSE.pack(headers.RESPONSE, tunnel.next_session.own_index, index, self.key)
        self._transmit(key, _with_macs(fields, RESPONSE, key))

    def _receive_response(self, packet: bytes, source: Endpoint) -> None:
        _, remote_index, own_index, key = _RESPONSE.unpack_from(packet)
        tunnel = self.tunnels.get(key)
        if tunnel is None or tunnel.initiation_index != own_index:
            return

        tunnel.received += RESPONSE
        tunnel.endpoint = source
        tunnel.initiation_index = b""
        tunnel.previous_session = tunnel.next_session or tunnel.session
        tunnel.next_session = None
        tunnel.session = Session(own_index, remote_index, self._runtime.time)
        tunnel.handshake_at = self._runtime.time
        tunnel.unanswered = inf
        tunnel.gives_up_at = -inf
        self._release_staged(key, tunnel)
        # The responder needs a packet before it uses the session. If no data waits, that is a keepalive.
        self._runtime.call(self._runtime.time, self._passive_keepalive, (key, tunnel, self._runtime.time))

    def _receive_data(self, packet: bytes, source: Endpoint) -> bool:
        index = packet[4:8]
        key = self._keys_by_prefix.get(packet[8:][:_KEY_PREFIX_BYTES], b"")
        now = self._runtime.time
        tunnel = self.tunnels.get(key)
        if tunnel is None:
            return False

        if tunnel.next_session is not None and tunnel.next_session.own_index == index:
            tunnel.previous_session = tunnel.session
            tunnel.session = tunnel.next_session
            tunnel.next_session = None
            tunnel.handshake_at = now
            self._release_staged(key, tunnel)
        sessions = (tunnel.session, tunnel.previous_session)
        if not any(session is not None and session.own_index == index for session in sessions):
            return False

        tunnel.received += len(packet)
        tunnel.endpoint = source
        tunnel.unanswered = inf
        if len(packet) > KEEPALIVE_BYTES:
            self._runtime.call(now + KEEPALIVE_TIMEOUT, self._passive_keepalive, (key, tunnel, now))
        payload = self._wireguard.take_payload(packet)
        if payload is not None:
            payload(self.host)
        return True

    def _transmit(self, key: bytes, packet: bytes) -> str | None:
        to = self.tunnels[key].endpoint
        return self._wireguard.transmit(self.host, self._port, packet, to) if to is not None else None

    def _new_index(self) -> bytes:
        return next(self._wireguard.session_ids).to_bytes(4, "little")

    def _initiate(self, key: bytes, tunnel: Tunnel) -> None:
        now = self._runtime.time
        last_attempt_at = max(tunnel.initiated_at, tunnel.responded_at)
        if now - last_attempt_at < REKEY_TIMEOUT or tunnel.endpoint is None:
            return

        if now > tunnel.gives_up_at + REKEY_TIMEOUT:
            tunnel.gives_up_at = now + REKEY_ATTEMPT
        tunnel.initiated_at = now
        tunnel.sent += INITIATION
        tunnel.initiation_index = self._new_index()
        self._transmit(key, self.initiation(key, tunnel.initiation_index))
        if tunnel.handshake_at == now:  # The response has arrived at once.
            return

        jitter = self._wireguard.random.uniform(0, REKEY_JITTER) if self._wireguard.packets_take_time else 0.0
        if now + REKEY_TIMEOUT < tunnel.gives_up_at:
            self._runtime.call(now + REKEY_TIMEOUT + jitter, self._retransmit, (key, tunnel, now))
        else:
            tunnel.staged.clear()

    def _retransmit(self, initiation: tuple[bytes, Tunnel, float]) -> None:
        key, tunnel, at = initiation
        is_unanswered = tunnel.initiated_at == at and tunnel.handshake_at < at
        if self.up and self.tunnels.get(key) is tunnel and is_unanswered:
            self._initiate(key, tunnel)

    def _passive_keepalive(self, received: tuple[bytes, Tunnel, float]) -> None:
        """Send the passive keepalive, if this end has received data and has sent nothing since."""
        key, tunnel, at = received
        if self.up and self.tunnels.get(key) is tunnel and tunnel.sent_at < at:
            self.send(key, KEEPALIVE_BYTES)

    def _keep_alive(self, keepalive: tuple[bytes, Tunnel, int]) -> None:
        key, tunnel, keepalive_number = keepalive
        is_current = self.tunnels.get(key) is tunnel and tunnel.keepalive_number == keepalive_number
        if self.up and is_current and tunnel.keepalive:
            self.send(key, KEEPALIVE_BYTES)
            self._runtime.call(self._runtime.time + tunnel.keepalive, self._keep_alive, keepalive)


def _with_macs(fields: bytes, size: int, to: bytes) -> bytes:
    signed = fields.ljust(size - _MACS_BYTES, b"\0")
    return (signed + headers.mac1(signed, headers.mac_key(to))).ljust(size, b"\0")
