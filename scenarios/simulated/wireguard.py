"""Simulated WireGuard interfaces that shake hands. Packets between them pass only where NATs and firewalls let them.

They follow WireGuard's times: a handshake at most every 5 s, new keys after two minutes, and another handshake if
nothing has come back for 15 s. A handshake is refused if its time is before that of the sender's last one. Packets
arrive at once, so a round trip takes no time.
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
"""In seconds, with WireGuard's names."""
INITIATION, RESPONSE, KEEPALIVE_BYTES, PING_BYTES = 148, 92, 32, 128
"""Bytes of packets. A full one is a ping."""


@dataclass(slots=True)
class Tunnel:
    """The state that an interface has for one peer."""

    endpoint: Endpoint | None = None
    keepalive: int = 0
    keepalive_number: int = 0
    """How often a keepalive was switched on."""
    session: int = 0
    """The number of the session that both ends have since their last handshake. 0 if there is none."""
    handshake_at: float = -inf
    initiated_at: float = -inf
    newest_stamp: float = -inf
    """The peer's time in the last initiation that was accepted."""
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
        """By host and port: the packets that a daemon reads beside its WireGuard, with their sources."""
        self.wake: dict[str, Callable[[], None]] = {}
        """By host: tells its daemon that such a packet has arrived."""
        self.devices: dict[str, dict[int, HandshakingInterface]] = {name: {} for name in internet.sites}
        """By host and port."""
        self.numbers = count(1)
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

    def answers(self, host: str, port: int, initiation: bytes, to: Endpoint) -> list[tuple[Endpoint, bytes]]:
        """A daemon sends a handshake initiation of its own from this port. Returns the response with its source."""
        if any(device.is_test_answered(port, initiation, to) for device in self.devices[host].values()):
            return [(to, (table.RESPONSE + bytes(4) + initiation[4:8]).ljust(RESPONSE, b"\0"))]
        return []

    def forget(self, host: str) -> None:
        """The host has lost its power."""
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
        begins = peer.keepalive and not tunnel.keepalive
        tunnel.keepalive = peer.keepalive
        if begins:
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
        found = self._reach(key, tunnel.endpoint)
        if found is None or found[1].session != tunnel.session:
            return None
        other, back, seen = found
        back.received += size
        back.endpoint, back.unanswered = seen, inf
        if size > KEEPALIVE_BYTES:
            self._runtime.call(now + KEEPALIVE_TIMEOUT, other._acknowledge, (self.key, back, now))
        return other.host

    def ping(self, to: IPv6Address) -> None:
        """Send an echo request to the address of a peer, which answers it."""
        key = next((key for key, peer in self.read().peers.items() if host_prefix(to) in peer.allowed_ips), None)
        host = self.send(key, PING_BYTES) if key is not None else None
        if host is not None:
            for other in self._wireguard.devices[host].values():
                other.send(self.key, PING_BYTES)

    def is_test_answered(self, port: int, initiation: bytes, to: Endpoint) -> bool:
        """Send an initiation that WireGuard has not made. The receiver treats it like any other."""
        signed, mac = initiation[:-32], initiation[-32:-16]
        key = next((key for key in self.tunnels if table.mac1(signed, table.mac_key(key)) == mac), None)
        found = self._arrive(key, port, to) if key is not None else None
        if found is None:
            return False
        other, seen = found
        self._wireguard.arrived.get((other.host, other._port), []).append((seen, initiation))
        if not other._accepts_initiation(self, seen):
            return False
        if self._wireguard.relays:
            return other._arrive(self.key, other._port, seen) is not None
        return self._wireguard.internet.send(other.host, other._port, seen) is not None

    def _reach(self, key: bytes, to: Endpoint | None) -> tuple[HandshakingInterface, Tunnel, Endpoint] | None:
        """The peer's interface if a packet gets there and is accepted, the peer's tunnel, and the endpoint from which
        the packet seems to come."""
        found = self._arrive(key, self._port, to)
        if found is None or self.key not in found[0].tunnels:
            return None
        return found[0], found[0].tunnels[self.key], found[1]

    def _arrive(self, key: bytes, port: int, to: Endpoint | None) -> tuple[HandshakingInterface, Endpoint] | None:
        """The interface with this key if a packet from this port gets there, and the endpoint from which the packet
        seems to come. Other interfaces on the way relay the packet."""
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
            # A relay passes on packets between its peers. It knows a neighbour only by the endpoint of their tunnel.
            if not {key, self.key, at.key} <= other.tunnels.keys() or other.tunnels[at.key].endpoint != arrived[2]:
                return None
            at, port, to = other, other._port, other.tunnels[key].endpoint
        return None

    def _accepts_initiation(self, sender: HandshakingInterface, source: Endpoint) -> bool:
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
        found = self._reach(key, tunnel.endpoint)
        if found is not None and found[0]._accepts_initiation(self, found[2]):
            other, back, seen = found
            answer = other._reach(self.key, seen)
            if answer is not None and answer[0] is self:
                tunnel.received += RESPONSE
                tunnel.endpoint = answer[2]
                tunnel.session = back.session = next(self._wireguard.numbers)
                tunnel.handshake_at = back.handshake_at = now
                tunnel.unanswered = back.unanswered = inf
                tunnel.gives_up_at = -inf
                return True
        if now + REKEY_TIMEOUT < tunnel.gives_up_at:
            self._runtime.call(now + REKEY_TIMEOUT, self._try_again, (key, tunnel, now))
        return False

    def _try_again(self, initiation: tuple[bytes, Tunnel, float]) -> None:
        key, tunnel, at = initiation
        if self.up and self.tunnels.get(key) is tunnel and tunnel.initiated_at == at and tunnel.handshake_at < at:
            self._initiate(key, tunnel)

    def _acknowledge(self, received: tuple[bytes, Tunnel, float]) -> None:
        """Send an empty packet if this end has received something, and has sent nothing since."""
        key, tunnel, at = received
        if self.up and self.tunnels.get(key) is tunnel and tunnel.sent_at < at:
            self.send(key, KEEPALIVE_BYTES)

    def _keep_alive(self, keepalive: tuple[bytes, Tunnel, int]) -> None:
        key, tunnel, keepalive_number = keepalive
        is_current = self.tunnels.get(key) is tunnel and tunnel.keepalive_number == keepalive_number
        if self.up and is_current and tunnel.keepalive:
            self.send(key, KEEPALIVE_BYTES)
            self._runtime.call(self._runtime.time + tunnel.keepalive, self._keep_alive, keepalive)
