"""Changes the allowed IPs of peers without an interruption.

To replace the allowed IPs of a peer, WireGuard first removes all of them. With a thousand prefixes, it drops packets
for a while. So only the prefixes that a peer gains are sent. WireGuard moves a prefix from one peer to another at once
when the new owner gets it.

No command to remove a prefix from all peers works in every version of WireGuard. Instead, such a prefix is given to a
temporary peer with a random key, which is then removed.

People may give IPv4 prefixes to a peer by hand. These stay until a mesh needs them.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Network, IPv6Network

from smeg.documents.keys import KEY_BYTES
from smeg.model.addressing.ipv4 import ALL_IPV4, is_private, unmapped
from smeg.model.tunnels.interface import RemovePeer, SetPeer, WgPeer
from smeg.replacing import replace


class AllowedIps:
    """The allowed IPs of the peers of one device, as its backend last read or set them."""

    def __init__(self) -> None:
        self._by_peer: dict[bytes, tuple[IPv6Network, ...]] = {}
        """The allowed IPs of each peer, by public key. Peers without an entry are unknown."""
        self._owners: dict[IPv6Network, bytes] = {}
        self._assigned_ipv4: set[IPv6Network] = set()
        """The IPv4 prefixes that this backend has given to peers, as mapped prefixes."""

    def forget(self) -> None:
        """Forget everything after an error. Until the device is read again, peers are set with all of their allowed
        IPs."""
        self._by_peer.clear()
        self._owners.clear()

    def load(self, read: Mapping[bytes, WgPeer]) -> Mapping[bytes, WgPeer]:
        """Remember the peers that were read from the device. Returns them without the prefixes that somebody else has
        given them."""
        peers = {key: self._without_foreign(peer) for key, peer in read.items()}
        held = {key: peer.allowed_ips for key, peer in peers.items()}
        if held != self._by_peer:
            self._by_peer = held
            self._owners = {prefix: key for key, prefixes in held.items() for prefix in prefixes}
        return peers

    def _without_foreign(self, peer: WgPeer) -> WgPeer:
        if not any(map(self._is_foreign, peer.allowed_ips)):
            return peer
        return replace(peer, allowed_ips=tuple(each for each in peer.allowed_ips if not self._is_foreign(each)))

    def _is_foreign(self, prefix: IPv6Network) -> bool:
        if prefix in self._assigned_ipv4:
            return False
        network = unmapped(prefix)
        # An earlier daemon may have left addresses of members, and the route to an exit.
        return isinstance(network, IPv4Network) and not (
            network.prefixlen == 0 or (network.prefixlen == 32 and is_private(network))
        )

    def apply_as_deltas(self, operations: Iterable[SetPeer | RemovePeer]) -> list[SetPeer | RemovePeer]:
        """Operations with the same result that only send the differences."""
        differences: list[SetPeer | RemovePeer] = []
        lost: dict[IPv6Network, None] = {}
        for operation in operations:
            match operation:
                case RemovePeer(key):
                    differences.append(operation)
                    self._release(key, self._by_peer.pop(key, ()))
                case SetPeer(peer, adds):
                    key, had = peer.public_key, self._by_peer.get(peer.public_key)
                    if had is None:
                        differences.append(operation)
                        had = ()
                    else:
                        gains = tuple(sorted(set(peer.allowed_ips) - set(had)))
                        differences.append(SetPeer(replace(peer, allowed_ips=gains), adds=True))
                    has = tuple(dict.fromkeys((*had, *peer.allowed_ips))) if adds else peer.allowed_ips
                    gone = set(had) - set(has)
                    self._release(key, gone)
                    lost.update(dict.fromkeys(sorted(gone)))
                    for prefix in has:
                        lost.pop(prefix, None)
                    self._assign(key, has)
        if lost:
            temporary_key = os.urandom(KEY_BYTES)
            differences += [SetPeer(WgPeer(temporary_key, tuple(lost))), RemovePeer(temporary_key)]
        return differences

    def _release(self, key: bytes, prefixes: Iterable[IPv6Network]) -> None:
        for prefix in prefixes:
            if self._owners.get(prefix) == key:
                del self._owners[prefix]

    def _assign(self, key: bytes, prefixes: tuple[IPv6Network, ...]) -> None:
        self._by_peer[key] = prefixes
        self._assigned_ipv4.update(prefix for prefix in prefixes if prefix.subnet_of(ALL_IPV4))
        for prefix in prefixes:
            before = self._owners.get(prefix, key)
            if before != key:
                self._by_peer[before] = tuple(other for other in self._by_peer[before] if other != prefix)
            self._owners[prefix] = key
