"""Computes the operations that turn a WireGuard interface into what it should be, in an order that does no harm.

WireGuard gives a prefix to one peer only. If another peer is given it, WireGuard silently takes it from its holder. So
a peer that loses a prefix is changed before the peer that gains it, and no operation here takes a prefix away silently.

New routes are added before old ones are removed. So what stays reachable always has a route.

Nothing here touches an interface, and the result does not depend on the order of a map.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from ipaddress import IPv6Network
from itertools import groupby

from smeg.device.interface_model import InterfaceModel, with_sorted_prefixes
from smeg.documents.endpoints import Endpoint
from smeg.errors import LocalError
from smeg.model.device import (
    AddAddress,
    AddRoute,
    DeviceState,
    Operation,
    RemoveAddress,
    RemovePeer,
    RemoveRoute,
    SetInterface,
    SetPeer,
    Table,
    WgPeer,
)


def difference(now: DeviceState, wanted: DeviceState, learned: Mapping[bytes, Endpoint]) -> tuple[Operation, ...]:
    """The operations that turn `now` into `wanted`: see `plan`."""
    return plan(InterfaceModel(now), wanted, learned)


def plan(now: InterfaceModel, wanted: DeviceState, learned: Mapping[bytes, Endpoint]) -> tuple[Operation, ...]:
    """The operations that turn `now` into `wanted`, in the order to apply them. Empty if the two are equal.

    `learned` maps a public key to the endpoint that was last configured for it. If the wanted endpoint is still that
    one but the interface has another, WireGuard learned the other by roaming, and it stays. After applying the
    operations, the caller keeps the endpoints of all wanted peers as the new `learned`.

    A wanted listen port of 0 accepts any port. The interface is only ever set up, never down. If the public key
    differs, there is a `SetInterface`, with which a backend sets its own key again.

    Raises `LocalError` with code `plan-conflict` if `wanted` gives one prefix to two peers.
    """
    held = now.without_peers()
    operations: list[Operation] = []
    if _interface_differs(held, wanted):
        operations.append(SetInterface(wanted.listen_port, wanted.mtu, wanted.behind))
    routes = [(table, set(held.routes_in(table)), set(wanted.routes_in(table))) for table in Table]
    added = [AddRoute(prefix, table) for table, before, after in routes for prefix in sorted(after - before)]
    removed = [RemoveRoute(prefix, table) for table, before, after in routes for prefix in sorted(before - after)]
    # Until an old route is gone, packets take it, and not that of another interface. But a route that is replaced here
    # stays until the new one is there.
    operations += removed if not added else []
    operations += [RemovePeer(key) for key in sorted(now.peers.keys() - wanted.peers.keys())]
    operations += _set_peers(now, wanted, learned)
    # An address is known to the kernel without its prefix length: the old one must go before the new one can come.
    operations += [RemoveAddress(address) for address in sorted(set(held.addresses) - set(wanted.addresses))]
    operations += [AddAddress(address) for address in sorted(set(wanted.addresses) - set(held.addresses))]
    operations += [*added, *removed] if added else []
    return tuple(operations)


def batches(operations: tuple[Operation, ...]) -> Iterator[tuple[Operation, ...]]:
    """Splits `operations` into batches and keeps their order. Successive operations that set or remove peers are one
    batch. Every other operation is a batch of its own."""
    for about_peers, run in groupby(operations, key=lambda operation: isinstance(operation, SetPeer | RemovePeer)):
        if about_peers:
            yield tuple(run)
        else:
            yield from ((operation,) for operation in run)


def _check_owners(now: InterfaceModel, wanted: DeviceState, goals: Mapping[bytes, SetPeer]) -> None:
    """Raises if two peers are to have one prefix. A peer that does not change keeps its prefixes, so at least one of
    the two is in `goals`."""
    owners: dict[IPv6Network, bytes] = {}
    for key in goals:
        for prefix in wanted.peers[key].allowed_ips:
            holder = now.owner(prefix)
            stays = holder is not None and holder in wanted.peers and holder not in goals
            if owners.setdefault(prefix, key) != key or stays:
                raise LocalError("plan-conflict", f"{prefix} is planned for two WireGuard peers at once")


def _interface_differs(now: DeviceState, wanted: DeviceState) -> bool:
    return (
        now.public_key != wanted.public_key
        or wanted.listen_port not in (0, now.listen_port)
        or now.mtu != wanted.mtu
        or now.fwmark != wanted.fwmark
        or now.behind != wanted.behind
        or now.has_policy_rules != wanted.has_policy_rules
        or (wanted.up and not now.up)
    )


def _set_peers(now: InterfaceModel, wanted: DeviceState, learned: Mapping[bytes, Endpoint]) -> list[SetPeer]:
    """The operations that add and change peers."""
    goals: dict[bytes, SetPeer] = {}
    for key in sorted(wanted.peers):
        goal = _goal(now.peers.get(key), wanted.peers[key], learned.get(key))
        if goal is not None:
            goals[key] = goal
    _check_owners(now, wanted, goals)
    holders = ((key, now.owner(prefix)) for key, goal in goals.items() for prefix in goal.peer.allowed_ips)
    losing = {holder for key, holder in holders if holder in goals and holder != key}
    first: dict[bytes, SetPeer] = {}
    for key in (key for key in goals if key in losing):
        # This peer first gives up the prefixes that others get. It may have to wait for new ones itself.
        peer = goals[key].peer
        kept = tuple(prefix for prefix in peer.allowed_ips if now.owner(prefix) == key)
        first[key] = goals[key] if kept == peer.allowed_ips else SetPeer(replace(peer, allowed_ips=kept, endpoint=None))
    return [*first.values(), *(goal for key, goal in goals.items() if first.get(key) is not goal)]


def _goal(now: WgPeer | None, wanted: WgPeer, last: Endpoint | None) -> SetPeer | None:
    """The `SetPeer` that turns `now` into `wanted`. None if they are equal, not counting an endpoint learned by
    roaming."""
    if now is None:
        return SetPeer(with_sorted_prefixes(wanted))
    roamed = wanted.endpoint == last and now.endpoint is not None
    endpoint = None if roamed or wanted.endpoint == now.endpoint else wanted.endpoint
    same = now.allowed_ips == wanted.allowed_ips or set(now.allowed_ips) == set(wanted.allowed_ips)
    if same and (now.keepalive, now.preshared) == (wanted.keepalive, wanted.preshared) and endpoint is None:
        return None
    return SetPeer(replace(with_sorted_prefixes(wanted), endpoint=endpoint))
