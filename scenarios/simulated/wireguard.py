"""Simulates WireGuard interfaces with handshakes and timers, for scripts with NATs and firewalls.

The timers are WireGuard's: at most one initiation every 5 s, a rekey after two minutes, and a new handshake after 15 s
without a reply. An initiation with an older timestamp than the previous one is rejected as a replay. Packets arrive at
once, so a round trip takes no time.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from ipaddress import IPv6Address
from itertools import count
from math import inf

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
from smeg.relaying import table
from smeg.replacing import replace

REKEY_AFTER = 120.0
REKEY_ATTEMPT = 90.0
KEEPALIVE_TIMEOUT = 10.0
"""In seconds, as in the WireGuard paper."""
INITIATION, RESPONSE, KEEPALIVE_BYTES, PING_BYTES = 148, 92, 32, 128
"""Packet sizes in bytes."""


@dataclass(slots=True)
class Tunnel:
    """The state that an interface has for one peer."""

    endpoint: Endpoint | None = None
    keepalive: int = 0
    keepalive_number: int = 0
    """The generation of the keepalive timer, by which stale timers are ignored."""
    session: int = 0
    """The number of the session that both ends have since their last handshake. 0 if there is none."""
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

    def send_probe(self, host: str, port: int, initiation: bytes, to: Endpoint) -> list[tuple[Endpoint, bytes]]:
        """Send a handshake initiation that the daemon has built. Returns the response with its source, if any."""
        for device in self.devices[host].values():
            if device._try_probe(port, initiation, to):
                signed = (table.RESPONSE + bytes(4) + initiation[4:8]).ljust(RESPONSE - 32, b"\0")
                sender = self.devices[host].get(port, device)  # After a key rotation, two have the same tunnels.
                return [(to, signed + table.mac1(signed, table.mac_key(sender.key)) + bytes(16))]
        return []

    def forget(self, host: str) -> None:
        """Remove the interfaces of a host that has lost power."""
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
        found = self._deliver_to_peer(key, tunnel.endpoint)
        if found is None or found[1].session != tunnel.session:
            return None
        other, peer_tunnel, source_seen = found
        peer_tunnel.received += size
        peer_tunnel.endpoint, peer_tunnel.unanswered = source_seen, inf
        if size > KEEPALIVE_BYTES:
            self._runtime.call(now + KEEPALIVE_TIMEOUT, other._passive_keepalive, (self.key, peer_tunnel, now))
        return other.host

    def ping(self, to: IPv6Address) -> None:
        """Send an echo request to the address of a peer, which answers it."""
        key = next((key for key, peer in self.read().peers.items() if host_prefix(to) in peer.allowed_ips), None)
        host = self.send(key, PING_BYTES) if key is not None else None
        if host is not None:
            for other in self._wireguard.devices[host].values():
                other.send(self.key, PING_BYTES)

    def _try_probe(self, port: int, initiation: bytes, to: Endpoint) -> bool:
        """Send an initiation that the daemon has built as a probe. Returns whether the response arrives."""
        signed, mac = initiation[:-32], initiation[-32:-16]
        key = next((key for key in self.tunnels if table.mac1(signed, table.mac_key(key)) == mac), None)
        found = self._deliver(key, port, to) if key is not None else None
        if found is None:
            return False
        other, source_seen = found
        self._wireguard.arrived.get((other.host, other._port), []).append((source_seen, initiation))
        if not other._receive_initiation(self, source_seen):
            return False
        if self._wireguard.relays:
            return other._deliver(self.key, other._port, source_seen) is not None
        return self._wireguard.internet.send(other.host, other._port, source_seen) is not None

    def _deliver_to_peer(self, key: bytes, to: Endpoint | None) -> tuple[HandshakingInterface, Tunnel, Endpoint] | None:
        """Deliver a packet to a peer. Returns the peer's interface, its tunnel to this one, and the source endpoint
        after NAT. None if the packet is lost or the peer does not know this interface."""
        found = self._deliver(key, self._port, to)
        if found is None or self.key not in found[0].tunnels:
            return None
        return found[0], found[0].tunnels[self.key], found[1]

    def _deliver(self, key: bytes, port: int, to: Endpoint | None) -> tuple[HandshakingInterface, Endpoint] | None:
        """Deliver a packet to the interface with this key, through any relays. Returns that interface and the source
        endpoint that it sees, or None if the packet is lost."""
        at, via = self, list[HandshakingInterface]()
        while to is not None and at not in via:
            via.append(at)
            arrived = self._wireguard.internet.send(at.host, port, to)
            other = self._wireguard.devices[arrived[0]].get(arrived[1]) if arrived is not None else None
            if arrived is None or other is None or not other.up:
                return None
            if other.key == key:
                self._wireguard.relays = tuple(each.host for each in via[1:])
                return other, arrived[2]
            # A relay forwards only between its own peers, and identifies the previous hop by its tunnel's endpoint.
            if not {key, self.key, at.key} <= other.tunnels.keys() or other.tunnels[at.key].endpoint != arrived[2]:
                return None
            at, port, to = other, other._port, other.tunnels[key].endpoint
        return None

    def _receive_initiation(self, sender: HandshakingInterface, source: Endpoint) -> bool:
        """Process an initiation, and return whether it was accepted."""
        tunnel, stamp = self.tunnels.get(sender.key), self._wireguard.wall(sender.host)
        if tunnel is None or stamp < tunnel.newest_stamp:
            return False
        tunnel.endpoint, tunnel.newest_stamp = source, stamp
        tunnel.received += INITIATION
        tunnel.sent += RESPONSE
        return True

    def _initiate(self, key: bytes, tunnel: Tunnel) -> bool:
        """Ask for a handshake. Returns whether the peer has answered."""
        now = self._runtime.time
        if now - tunnel.initiated_at < REKEY_TIMEOUT or tunnel.endpoint is None:
            return False
        if now > tunnel.gives_up_at + REKEY_TIMEOUT:
            tunnel.gives_up_at = now + REKEY_ATTEMPT
        tunnel.initiated_at = now
        tunnel.sent += INITIATION
        found = self._deliver_to_peer(key, tunnel.endpoint)
        if found is not None and found[0]._receive_initiation(self, found[2]):
            other, peer_tunnel, source_seen = found
            answer = other._deliver_to_peer(self.key, source_seen)
            if answer is not None and answer[0] is self:
                tunnel.received += RESPONSE
                tunnel.endpoint = answer[2]
                tunnel.session = peer_tunnel.session = next(self._wireguard.session_ids)
                tunnel.handshake_at = peer_tunnel.handshake_at = now
                tunnel.unanswered = peer_tunnel.unanswered = inf
                tunnel.gives_up_at = -inf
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
