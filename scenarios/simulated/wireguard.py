"""Simulates WireGuard interfaces with handshakes and timers, for scripts with NATs and firewalls.

The timers are WireGuard's: at most one initiation every 5 s, a rekey after two minutes, and a new handshake after 15 s
without a reply. An initiation with an older timestamp than the previous one is rejected as a replay. Packets arrive at
once, so a round trip takes no time. Only the daemons' probes can have latency.

Packets have WireGuard's sizes, indexes and `mac1`, which relays and daemons read. Nothing is encrypted.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from ipaddress import IPv6Address
from itertools import count
from math import inf
from typing import Protocol

from actors.runtimes.virtual import VirtualRuntime
from scenarios.simulated.internet import Internet
from scenarios.simulated.packets import Packets
from scenarios.simulated.tunnels import REKEY_TIMEOUT, SimulatedInterface
from smeg.documents.addresses import host_prefix
from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.interface import (
    InterfaceSpec,
    InterfaceState,
    Operation,
    PeerStats,
    RemovePeer,
    SetPeer,
    WgPeer,
)
from smeg.paths.evidence.path_probes import MAGIC
from smeg.relaying import table
from smeg.replacing import replace

REKEY_AFTER = 120.0
REKEY_ATTEMPT = 90.0
KEEPALIVE_TIMEOUT = 10.0
"""In seconds, as in the WireGuard paper."""
INITIATION, RESPONSE, KEEPALIVE_BYTES, PING_BYTES = 148, 92, 32, 128
"""Packet sizes in bytes."""
_INITIATION = struct.Struct("<4s4s32sd")
"""The type, the sender's index, its key, and the timestamp."""
_RESPONSE = struct.Struct("<4s4s4s32s")
"""The type, the sender's index, the receiver's index, and the sender's key."""
_KEY_PREFIX_BYTES = 16
"""A data packet has the type, the receiver's index, and this much of the sender's key."""
_MACS_BYTES = 32


class Forwarder(Protocol):
    def forward(self, source: Endpoint, packet: bytes) -> list[tuple[bytes, Endpoint]]:
        """Take a packet for another member. Returns the packets that leave at once, with their destinations."""


@dataclass(frozen=True, slots=True)
class Session:
    own_index: bytes
    remote_index: bytes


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
        self.probe_delay: Callable[[str, str], float | None] | None = None
        """By sender and receiver. It gives None for a lost probe."""
        self.session_ids = count(1)
        self.relays: tuple[str, ...] = ()
        """The hosts that relayed the last packet that arrived."""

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
        for device in [devices[port]] if port in devices else devices.values():
            for key in [key for key in device.tunnels if table.is_addressed_to(initiation, table.mac_key(key))]:
                self.transmit(host, port, device.initiation(key, initiation[4:8]), to)

    def transmit(self, host: str, port: int, packet: bytes, to: Endpoint, via: tuple[str, ...] = ()) -> str | None:
        """Deliver a packet, through any relays. Returns the host whose interface accepts it."""
        if (arrival := self.internet.send(host, port, to)) is None:
            return None
        if self.probe_delay is not None and packet.startswith(MAGIC):
            if (delay := self.probe_delay(host, arrival[0])) is not None:
                self.runtime.at(self.runtime.time + delay, partial(self._copy_to_daemon, *arrival, packet))
            return None
        host, port, source = arrival
        if packet[:4] != table.DATA:
            self._copy_to_daemon(host, port, source, packet)
        if (device := self.devices[host].get(port)) is not None and device.up and device.receive(packet, source):
            self.relays = via
            return host
        is_wireguard = packet[:4] in (table.INITIATION, table.RESPONSE, table.DATA)
        if (forwarder := self.forwarders.get((host, port))) is None or not is_wireguard or host in via:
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
    def __init__(self, host: str, packets: Packets, wireguard: WireGuard) -> None:
        super().__init__(host, packets)
        self._wireguard = wireguard
        self._runtime = wireguard.runtime
        self.tunnels: dict[bytes, Tunnel] = {}
        self._keys_by_prefix: dict[bytes, bytes] = {}
        self.key = b""
        self._port = 0

    def open(self, spec: InterfaceSpec) -> None:
        super().open(spec)
        state = self.read()
        self.key, self._port = state.public_key, state.listen_port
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

    def send(self, key: bytes, size: int) -> str | None:
        """Send one packet to a peer. Returns the host that gets it."""
        tunnel, now = self.tunnels[key], self._runtime.time
        is_stale = (
            now - tunnel.handshake_at >= REKEY_AFTER or now - tunnel.unanswered >= KEEPALIVE_TIMEOUT + REKEY_TIMEOUT
        )
        if is_stale and not self._initiate(key, tunnel):
            return None
        tunnel.sent += size
        tunnel.sent_at = now
        if size > KEEPALIVE_BYTES:
            tunnel.unanswered = min(tunnel.unanswered, now)
        assert tunnel.session is not None, "a tunnel without a session is stale"
        packet = table.DATA + tunnel.session.remote_index + self.key[:_KEY_PREFIX_BYTES]
        return self._transmit(key, packet.ljust(size, b"\0"))

    def ping(self, to: IPv6Address) -> None:
        """Send an echo request to the address of a peer, which answers it."""
        key = next((key for key, peer in self.read().peers.items() if host_prefix(to) in peer.allowed_ips), None)
        host = self.send(key, PING_BYTES) if key is not None else None
        if host is not None:
            for other in self._wireguard.devices[host].values():
                other.send(self.key, PING_BYTES)

    def initiation(self, to: bytes, index: bytes) -> bytes:
        fields = _INITIATION.pack(table.INITIATION, index, self.key, self._wireguard.wall(self.host))
        return _with_macs(fields, INITIATION, to)

    def receive(self, packet: bytes, source: Endpoint) -> bool:
        """Returns whether the packet is for this interface."""
        if packet[:4] == table.DATA:
            return self._receive_data(packet, source)
        if not table.is_addressed_to(packet, table.mac_key(self.key)):
            return False
        if packet[:4] == table.INITIATION:
            self._receive_initiation(packet, source)
        else:
            self._receive_response(packet, source)
        return True

    def _receive_initiation(self, packet: bytes, source: Endpoint) -> None:
        _, index, key, stamp = _INITIATION.unpack_from(packet)
        if (tunnel := self.tunnels.get(key)) is None or stamp < tunnel.newest_stamp:
            return
        tunnel.endpoint, tunnel.newest_stamp = source, stamp
        tunnel.received += INITIATION
        tunnel.sent += RESPONSE
        tunnel.next_session = Session(self._new_index(), index)
        fields = _RESPONSE.pack(table.RESPONSE, tunnel.next_session.own_index, index, self.key)
        self._transmit(key, _with_macs(fields, RESPONSE, key))

    def _receive_response(self, packet: bytes, source: Endpoint) -> None:
        _, remote_index, own_index, key = _RESPONSE.unpack_from(packet)
        if (tunnel := self.tunnels.get(key)) is None or tunnel.initiation_index != own_index:
            return
        tunnel.received += RESPONSE
        tunnel.endpoint, tunnel.initiation_index = source, b""
        tunnel.session, tunnel.handshake_at = Session(own_index, remote_index), self._runtime.time
        tunnel.unanswered, tunnel.gives_up_at = inf, -inf
        # The responder needs a packet before it uses the session. If no data waits, that is a keepalive.
        self._runtime.call(self._runtime.time, self._passive_keepalive, (key, tunnel, self._runtime.time))

    def _receive_data(self, packet: bytes, source: Endpoint) -> bool:
        index, key, now = packet[4:8], self._keys_by_prefix.get(packet[8:][:_KEY_PREFIX_BYTES], b""), self._runtime.time
        if (tunnel := self.tunnels.get(key)) is None:
            return False
        if tunnel.next_session is not None and tunnel.next_session.own_index == index:
            tunnel.session, tunnel.next_session, tunnel.handshake_at = tunnel.next_session, None, now
        if tunnel.session is None or tunnel.session.own_index != index:
            return False
        tunnel.received += len(packet)
        tunnel.endpoint, tunnel.unanswered = source, inf
        if len(packet) > KEEPALIVE_BYTES:
            self._runtime.call(now + KEEPALIVE_TIMEOUT, self._passive_keepalive, (key, tunnel, now))
        return True

    def _transmit(self, key: bytes, packet: bytes) -> str | None:
        to = self.tunnels[key].endpoint
        return self._wireguard.transmit(self.host, self._port, packet, to) if to is not None else None

    def _new_index(self) -> bytes:
        return next(self._wireguard.session_ids).to_bytes(4, "little")

    def _initiate(self, key: bytes, tunnel: Tunnel) -> bool:
        """Ask for a handshake. Returns whether the peer has answered."""
        now = self._runtime.time
        if now - tunnel.initiated_at < REKEY_TIMEOUT or tunnel.endpoint is None:
            return False
        if now > tunnel.gives_up_at + REKEY_TIMEOUT:
            tunnel.gives_up_at = now + REKEY_ATTEMPT
        tunnel.initiated_at = now
        tunnel.sent += INITIATION
        tunnel.initiation_index = self._new_index()
        self._transmit(key, self.initiation(key, tunnel.initiation_index))
        if tunnel.handshake_at == now:
            return True
        if now + REKEY_TIMEOUT < tunnel.gives_up_at:
            self._runtime.call(now + REKEY_TIMEOUT, self._retransmit, (key, tunnel, now))
        return False

    def _retransmit(self, initiation: tuple[bytes, Tunnel, float]) -> None:
        key, tunnel, at = initiation
        if self.up and self.tunnels.get(key) is tunnel and tunnel.initiated_at == at and tunnel.handshake_at < at:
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
    return (signed + table.mac1(signed, table.mac_key(to))).ljust(size, b"\0")
