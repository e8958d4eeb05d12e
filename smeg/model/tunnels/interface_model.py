"""Models a WireGuard interface in memory, as the cache of a real one and as the state of the `dry-run` backend.

A prefix belongs to one peer only. Like WireGuard, the model silently takes it from its owner if another peer gets it.
"""

from collections.abc import Iterable, Mapping
from ipaddress import IPv6Network

from smeg.model.tunnels.interface import (
    DIRECT_MARK,
    AddAddress,
    AddRoute,
    InterfaceState,
    Operation,
    RemoveAddress,
    RemovePeer,
    RemoveRoute,
    SetInterface,
    SetPeer,
    Table,
    WgPeer,
)
from smeg.util.replacing import replace


class InterfaceModel:
    """The cost of `apply` depends on what changes, not on the number of peers."""

    def __init__(self, state: InterfaceState) -> None:
        self._state = replace(state, peers={})
        self._addresses = set(state.addresses)
        self._peers = dict(state.peers)
        self._routes = {table: set(state.routes_in(table)) for table in Table}
        self._owners = {prefix: key for key, peer in self._peers.items() for prefix in peer.allowed_ips}

    @property
    def peers(self) -> Mapping[bytes, WgPeer]:
        return self._peers

    def owner(self, prefix: IPv6Network) -> bytes | None:
        return self._owners.get(prefix)

    def state(self) -> InterfaceState:
        return replace(self.without_peers(), peers=dict(self._peers))

    def without_peers(self) -> InterfaceState:
        return replace(
            self._state,
            addresses=tuple(sorted(self._addresses)),
            routes=tuple(sorted(self._routes[Table.MAIN])),
            unmarked_routes=tuple(sorted(self._routes[Table.UNMARKED])),  # For packets without WireGuard's fwmark.
            own_routes=tuple(sorted(self._routes[Table.OWN])),  # For packets from the interface's own addresses.
        )

    def apply(self, operations: Iterable[Operation]) -> None:
        for operation in operations:
            match operation:
                case SetInterface(listen_port, mtu):
                    port = listen_port or self._state.listen_port
                    self._state = replace(
                        self._state, listen_port=port, mtu=mtu, up=True, fwmark=DIRECT_MARK, has_misplaced_routes=False
                    )
                case AddAddress(address):
                    self._addresses.add(address)
                case RemoveAddress(address):
                    self._addresses.discard(address)
                case AddRoute(prefix, table):
                    self._routes[table].add(prefix)
                case RemoveRoute(prefix, table):
                    self._routes[table].discard(prefix)
                case RemovePeer(key):
                    self._release_prefixes(self._peers.pop(key, None))
                case SetPeer(peer, keeps_old_prefixes):
                    before = self._peers.get(peer.public_key) if keeps_old_prefixes else None
                    if before:
                        peer = replace(peer, allowed_ips=tuple({*before.allowed_ips, *peer.allowed_ips}))
                    self._set_peer(peer)

    def _release_prefixes(self, peer: WgPeer | None) -> None:
        if peer is None:
            return
        for prefix in peer.allowed_ips:
            del self._owners[prefix]

    def _set_peer(self, peer: WgPeer) -> None:
        peers = self._peers
        owners = self._owners
        before = peers.get(peer.public_key)
        self._release_prefixes(before)
        for prefix in peer.allowed_ips:
            owner = owners.get(prefix)
            if owner is not None:  # WireGuard moves a prefix to the peer that has claimed it last.
                remaining = tuple(other for other in peers[owner].allowed_ips if other != prefix)
                peers[owner] = replace(peers[owner], allowed_ips=remaining)
            owners[prefix] = peer.public_key
        if peer.endpoint is None and before is not None and before.endpoint is not None:
            peer = replace(peer, endpoint=before.endpoint)
        peers[peer.public_key] = with_sorted_prefixes(peer)


def with_sorted_prefixes(peer: WgPeer) -> WgPeer:
    return replace(peer, allowed_ips=tuple(sorted(peer.allowed_ips)))
