"""Simulates WireGuard tunnels without handshakes, for scripts without NAT or firewall models (see `wireguard.py`).

As with WireGuard's roaming, a packet for a peer goes to the host that last sent with the peer's key, or else to the
peer's configured endpoint. A client without an endpoint is therefore reachable only after it has sent a packet.

An interface sends on its own only for a persistent keepalive: when that is enabled, then at its interval, and every
`REKEY_TIMEOUT` while the peer is unreachable.
"""

from itertools import count

from scenarios.simulated.network import Network
from scenarios.simulated.packets import Packets
from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.model.tunnels.interface import Operation, RemovePeer, SetPeer, WgPeer

REKEY_TIMEOUT = 5.0
"""In seconds, as in the WireGuard paper."""


class SimulatedInterface(DryRunBackend):
    def __init__(self, host: str, packets: Packets) -> None:
        super().__init__()
        self.host = host
        self.up = True
        """It stays up when its daemon is killed, but not when its host loses power, nor when another replaces it."""
        self._packets = packets

    def close(self) -> None:
        if self.up:
            self.up = False
            self._packets.remove_interface(self.host, self.read().public_key)
        super().close()


class Tunnels:
    def __init__(self, network: Network) -> None:
        self.network = network
        self.senders: dict[tuple[str, bytes], str] = {}
        """By host and key of a peer: the host from which something last came with this key."""

    def interface(self, host: str, packets: Packets) -> SimulatedInterface:
        return KeepaliveInterface(host, packets, self)

    def find(self, host: str, peer: WgPeer) -> str | None:
        """The host that receives the packets that `host` sends to a peer."""
        sender = self.senders.get((host, peer.public_key))
        if sender is not None or peer.endpoint is None:
            return sender
        return self.network.host_at(peer.endpoint)

    def forget(self, host: str) -> None:
        """Drop all endpoints that the host has learned, and that others have learned for it."""
        self.senders = {(to, key): sender for (to, key), sender in self.senders.items() if host not in (to, sender)}

    def moved(self, host: str) -> None:
        """Handle a new address or NAT mapping. The old one is unreachable, and other NATs drop the new one."""
        self.forget(host)


class KeepaliveInterface(SimulatedInterface):
    def __init__(self, host: str, packets: Packets, tunnels: Tunnels) -> None:
        super().__init__(host, packets)
        self._tunnels = tunnels
        self._keepalives: dict[bytes, int] = {}
        """By peer key: the generation of its keepalive timer, by which stale timers are ignored."""
        self._generations = count()

    def apply(self, operations: tuple[Operation, ...]) -> None:
        super().apply(operations)
        for operation in operations:
            match operation:
                case SetPeer(WgPeer(public_key=key, keepalive=0)) | RemovePeer(key):
                    self._keepalives.pop(key, None)
                case SetPeer(WgPeer(public_key=key)) if key not in self._keepalives:
                    self._keepalives[key] = next(self._generations)
                    self._keep_alive((key, self._keepalives[key]))

    def close(self) -> None:
        if self.up:
            for key in self.read().peers:
                self._tunnels.senders.pop((self.host, key), None)
        super().close()

    def _keep_alive(self, keepalive: tuple[bytes, int]) -> None:
        key, generation = keepalive
        if self.up and self._keepalives.get(key) == generation:
            state = self.read()
            runtime = self._tunnels.network.runtime
            arrived = self._send(state.public_key, state.peers[key])
            wait = state.peers[key].keepalive if arrived else REKEY_TIMEOUT
            runtime.call(runtime.time + wait, self._keep_alive, keepalive)

    def _send(self, own_key: bytes, peer: WgPeer) -> bool:
        """Returns whether the packet arrives."""
        to = self._tunnels.find(self.host, peer)
        if to is None or not self._tunnels.network.connects(self.host, to):
            return False
        states = self._packets.states.get(to, {}).values()
        accepted = any(state.public_key == peer.public_key and own_key in state.peers for state in states)
        if accepted:
            self._tunnels.senders[to, own_key] = self.host
        return accepted
