"""Updates the allowed IPs of WireGuard peers incrementally, so that no packets are lost.

To replace a peer's allowed IPs, WireGuard first removes all of them, which with a thousand prefixes drops packets for a
while. So only added prefixes are sent. Adding a prefix atomically takes it from its previous owner. Not every WireGuard
version can remove a single prefix, so it is moved to a temporary peer, which is then removed.

IPv4 prefixes are represented as IPv4-mapped IPv6 networks. *Foreign* ones, which a user has added with `wg set`, are
left alone until a mesh needs them. WireGuard does not record who added a prefix. So no prefix that an adopted interface
already has counts as foreign: the previous daemon may have assigned it, for a subnet that has been withdrawn since.
"""

import os
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Network, IPv6Network

from smeg.documents.keys import KEY_BYTES
from smeg.model.addressing.ipv4 import ALL_IPV4, is_private, unmapped
from smeg.model.tunnels.interface import RemovePeer, SetPeer, WgPeer
from smeg.util.replacing import replace


class AllowedIps:
    """A cache of one interface's allowed IPs, as its backend last read or set them."""

    def __init__(self) -> None:
        self._by_peer: dict[bytes, tuple[IPv6Network, ...]] = {}
        """The allowed IPs of each peer, by public key. Peers without an entry are unknown."""
        self._owners: dict[IPv6Network, bytes] = {}
        self._assigned_ipv4: set[IPv6Network] = set()
        """The IPv4 prefixes that this backend has ever assigned or adopted, and that are therefore not foreign."""

    def adopt(self, device_peers: Mapping[bytes, WgPeer]) -> None:
        """Take responsibility for all prefixes that the interface had when it was opened."""
        prefixes = (prefix for peer in device_peers.values() for prefix in peer.allowed_ips)
        self._assigned_ipv4.update(prefix for prefix in prefixes if prefix.subnet_of(ALL_IPV4))

    def invalidate(self) -> None:
        """Invalidate the cache after an error. Until the next `load`, peers are set with all their allowed IPs."""
        self._by_peer.clear()
        self._owners.clear()

    def load(self, device_peers: Mapping[bytes, WgPeer]) -> Mapping[bytes, WgPeer]:
        """Fill the cache with the peers read from the interface. Returns them without foreign prefixes."""
        peers = {key: self._without_foreign(peer) for key, peer in device_peers.items()}
        by_peer = {key: peer.allowed_ips for key, peer in peers.items()}
        if by_peer != self._by_peer:
            self._by_peer = by_peer
            self._owners = {prefix: key for key, prefixes in by_peer.items() for prefix in prefixes}
        return peers

    def _without_foreign(self, peer: WgPeer) -> WgPeer:
        if not any(map(self._is_foreign, peer.allowed_ips)):
            return peer
        return replace(peer, allowed_ips=tuple(each for each in peer.allowed_ips if not self._is_foreign(each)))

    def _is_foreign(self, prefix: IPv6Network) -> bool:
        if prefix in self._assigned_ipv4:
            return False
        network = unmapped(prefix)
        if not isinstance(network, IPv4Network):
            return False

        # Default routes belong to exit nodes, and private /32s to members, whoever has added them.
        is_default_route = network.prefixlen == 0
        is_member_address = network.prefixlen == 32 and is_private(network)
        return not is_default_route and not is_member_address

    def apply_as_deltas(self, operations: Iterable[SetPeer | RemovePeer]) -> list[SetPeer | RemovePeer]:
        """Apply `operations` to the cache, and return equivalent incremental ones. If sending these to WireGuard fails,
        the caller must call `invalidate`."""
        deltas: list[SetPeer | RemovePeer] = []
        orphaned: dict[IPv6Network, None] = {}  # An ordered set: the removed prefixes that no peer has taken over.
        for operation in operations:
            match operation:
                case RemovePeer(key):
                    deltas.append(operation)
                    self._release(key, self._by_peer.pop(key, ()))
                case SetPeer(peer, appends_allowed_ips):
                    key = peer.public_key
                    old = self._by_peer.get(key, ())
                    new = tuple(dict.fromkeys((*old, *peer.allowed_ips))) if appends_allowed_ips else peer.allowed_ips
                    added = sorted(set(new) - set(old))
                    removed = sorted(set(old) - set(new))

                    if key in self._by_peer:
                        deltas.append(SetPeer(replace(peer, allowed_ips=tuple(added)), appends_allowed_ips=True))
                    else:  # The peer's present prefixes are unknown.
                        deltas.append(operation)

                    self._release(key, removed)
                    self._assign(key, new)
                    orphaned.update(dict.fromkeys(removed))
                    for prefix in new:
                        orphaned.pop(prefix, None)

        if orphaned:
            temporary_key = os.urandom(KEY_BYTES)
            deltas += [SetPeer(WgPeer(temporary_key, tuple(orphaned))), RemovePeer(temporary_key)]
        return deltas

    def _release(self, key: bytes, prefixes: Iterable[IPv6Network]) -> None:
        for prefix in prefixes:
            if self._owners.get(prefix) == key:
                del self._owners[prefix]

    def _assign(self, key: bytes, prefixes: tuple[IPv6Network, ...]) -> None:
        self._by_peer[key] = prefixes
        self._assigned_ipv4.update(prefix for prefix in prefixes if prefix.subnet_of(ALL_IPV4))
        for prefix in prefixes:
            old_owner = self._owners.get(prefix, key)
            if old_owner != key:
                self._by_peer[old_owner] = tuple(other for other in self._by_peer[old_owner] if other != prefix)
            self._owners[prefix] = key
