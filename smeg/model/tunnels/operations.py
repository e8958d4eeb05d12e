"""Computes the operations that turn a WireGuard interface into its desired state, in an order that loses no packets.

WireGuard gives a prefix to one peer only. If another peer is given it, WireGuard silently takes it from its owner. So
a peer that loses a prefix is changed before the peer that gains it, and no operation here takes a prefix away silently.

If there are new routes, they are added before old ones are removed, so what stays reachable always has a route.
"""

from collections.abc import Iterable, Iterator, Mapping
from ipaddress import IPv6Network
from itertools import groupby

from smeg.documents.endpoints import Endpoint
from smeg.errors import LocalError
from smeg.model.tunnels.interface import (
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
from smeg.model.tunnels.interface_model import InterfaceModel, with_sorted_prefixes
from smeg.util.replacing import replace


def difference(
    present: InterfaceState, wanted: InterfaceState, configured: Mapping[bytes, Endpoint]
) -> tuple[Operation, ...]:
    """The operations that turn `present` into `wanted`: see `compute_operations`."""
    return compute_operations(InterfaceModel(present), wanted, configured)


def compute_operations(
    present: InterfaceModel,
    wanted: InterfaceState,
    configured: Mapping[bytes, Endpoint],
    only: Iterable[bytes] | None = None,
) -> tuple[Operation, ...]:
    """The operations that turn `present` into `wanted`, in the order to apply them. Empty if the two are equal.

    `configured` maps a public key to the endpoint that was last configured for it. If the wanted endpoint is still that
    one but the interface has another, WireGuard learned the other by roaming, and it stays. After applying the
    operations, the caller keeps the endpoints of all wanted peers as the new `configured`.

    `only` has the peers that may differ. By default all are compared.

    A wanted listen port of 0 accepts any port. The interface is only ever set up, never down. If the public key
    differs, there is a `SetInterface`, with which a backend sets its own key again.

    Raises `LocalError` with code `plan-conflict` if `wanted` gives one prefix to two peers.
    """
    link = present.without_peers()
    settings = [SetInterface(wanted.listen_port, wanted.mtu)] if _interface_differs(link, wanted) else []

    added: list[AddRoute] = []
    removed: list[RemoveRoute] = []
    for table in Table:
        before = set(link.routes_in(table))
        after = set(wanted.routes_in(table))
        added += [AddRoute(prefix, table) for prefix in sorted(after - before)]
        removed += [RemoveRoute(prefix, table) for prefix in sorted(before - after)]

    keys = sorted({*present.peers, *wanted.peers} if only is None else only)
    operations: list[Operation] = [RemovePeer(key) for key in keys if key in present.peers and key not in wanted.peers]
    operations += _peer_changes(present, wanted, configured, [key for key in keys if key in wanted.peers])
    # The kernel identifies an address without its prefix length, so the old one has to be removed first.
    operations += [RemoveAddress(address) for address in sorted(set(link.addresses) - set(wanted.addresses))]
    operations += [AddAddress(address) for address in sorted(set(wanted.addresses) - set(link.addresses))]

    if not added:  # Remove the old routes first, because they would shadow those of another interface.
        return (*settings, *removed, *operations)
    return (*settings, *operations, *added, *removed)


def batches(operations: tuple[Operation, ...]) -> Iterator[tuple[Operation, ...]]:
    """Batch successive operations that set or remove peers. Every other operation is a batch of its own."""
    for about_peers, run in groupby(operations, key=lambda operation: isinstance(operation, SetPeer | RemovePeer)):
        if about_peers:
            yield tuple(run)
        else:
            yield from ((operation,) for operation in run)


def _check_owners(present: InterfaceModel, wanted: InterfaceState, changes: Mapping[bytes, SetPeer]) -> None:
    """Raise `LocalError` if two peers are to have one prefix. At least one of the two would be in `changes`."""
    new_owners: dict[IPv6Network, bytes] = {}
    for key in changes:
        for prefix in wanted.peers[key].allowed_ips:
            owner = present.owner(prefix)
            stays_with_owner = owner is not None and owner in wanted.peers and owner not in changes
            first_claimant = new_owners.setdefault(prefix, key)
            if first_claimant != key or stays_with_owner:
                raise LocalError("plan-conflict", f"{prefix} is planned for two WireGuard peers at once")


def _interface_differs(present: InterfaceState, wanted: InterfaceState) -> bool:
    return (
        present.public_key != wanted.public_key
        or wanted.listen_port not in (0, present.listen_port)
        or present.mtu != wanted.mtu
        or present.fwmark != wanted.fwmark
        or present.has_misplaced_routes != wanted.has_misplaced_routes  # Routes in the wrong kernel table.
        or (wanted.up and not present.up)
    )


def _peer_changes(
    present: InterfaceModel, wanted: InterfaceState, configured: Mapping[bytes, Endpoint], keys: Iterable[bytes]
) -> list[SetPeer]:
    changes: dict[bytes, SetPeer] = {}
    for key in keys:
        change = _peer_change(present.peers.get(key), wanted.peers[key], configured.get(key))
        if change is not None:
            changes[key] = change
    _check_owners(present, wanted, changes)
    return _releases_first(changes, present)


def _releases_first(changes: Mapping[bytes, SetPeer], present: InterfaceModel) -> list[SetPeer]:
    """Order the changes so that a peer gives up a prefix before another one gets it."""
    losing: set[bytes] = set()
    for key, change in changes.items():
        for prefix in change.peer.allowed_ips:
            owner = present.owner(prefix)
            if owner is not None and owner != key:
                losing.add(owner)

    releases = []
    remaining = dict(changes)
    for key, change in changes.items():
        if key not in losing:
            continue
        peer = change.peer
        kept = tuple(prefix for prefix in peer.allowed_ips if present.owner(prefix) == key)
        if kept == peer.allowed_ips:
            releases.append(remaining.pop(key))
        else:
            # This peer also gains prefixes, and has to wait until their owners have released them.
            releases.append(SetPeer(replace(peer, allowed_ips=kept, endpoint=None)))
    return [*releases, *remaining.values()]


def _peer_change(present: WgPeer | None, wanted: WgPeer, configured: Endpoint | None) -> SetPeer | None:
    """The `SetPeer` that turns `present` into `wanted`. None if they are equal, or differ only by roaming."""
    if present is None:
        return SetPeer(with_sorted_prefixes(wanted))
    roamed = wanted.endpoint == configured and present.endpoint is not None
    endpoint = None if roamed or wanted.endpoint == present.endpoint else wanted.endpoint
    same_prefixes = present.allowed_ips == wanted.allowed_ips or set(present.allowed_ips) == set(wanted.allowed_ips)
    same_settings = present.keepalive == wanted.keepalive and present.preshared == wanted.preshared
    if same_prefixes and same_settings and endpoint is None:
        return None
    return SetPeer(replace(with_sorted_prefixes(wanted), endpoint=endpoint))
