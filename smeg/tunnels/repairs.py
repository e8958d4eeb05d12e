"""Finds tunnels in which WireGuard would not find the planned path by itself. They need a packet to the right endpoint,
or a new handshake.

In all functions, `stats` is what WireGuard reports of all peers, and tunnels are named by the WireGuard keys of their
other ends.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from smeg.device.desired_state import View
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.device import PeerStats, WgPeer
from smeg.model.members import Members


def unknown_to_relays(
    members: Members,
    before: Mapping[NodeKey, NodeKey],
    relayed: Mapping[NodeKey, NodeKey],
    stats: Mapping[bytes, PeerStats],
) -> list[bytes]:
    """The tunnels that have to be made again, because another relay passes on their packets from now on. A relay knows
    the session of a tunnel only if it has passed on the handshake. `before` and `relayed`: member → its relay, before
    and after the change."""

    def endpoint_of(key: NodeKey) -> Endpoint | None:
        """The endpoint at which WireGuard reaches a member."""
        tunnel = stats.get(members[key].certified.wireguard) if key in members else None
        return tunnel.endpoint if tunnel is not None else None

    found = []
    for key, relay in relayed.items():
        former, used = before.get(key), endpoint_of(key)
        if relay == former or key not in members:
            continue
        # The other end may have come by the new relay already, or may send directly.
        if used != endpoint_of(relay) and (former is None or used == endpoint_of(former)):
            found.append(members[key].certified.wireguard)
    return found


def answered_through_relay(
    view: View, relayed: Iterable[NodeKey], stats: Mapping[bytes, PeerStats], planned: Mapping[bytes, WgPeer]
) -> dict[bytes, Endpoint]:
    """The direct tunnels of a client in which WireGuard answers through a relay, each with the right endpoint.

    WireGuard answers to where the last packet came from. If the other end did not know the direct tunnel yet, that
    packet came through a relay. `relayed`: the members that are to be reached through a relay. `planned`: the peers as
    the interface should have them."""
    members = view.members
    if members.rings.is_peer(view.own):
        return {}
    away = {members[key].certified.wireguard for key in relayed if key in members}
    elsewhere = {}
    for key, peer in planned.items():
        used = stats[key].endpoint if key in stats else None
        if not peer.keepalive or key in away or used is None or peer.endpoint is None:
            continue
        if used != peer.endpoint:
            elsewhere[key] = used, peer.endpoint
    if not elsewhere:
        return {}
    owners = {
        endpoint: member.certified.wireguard
        for member in members.table.values()
        for endpoint in member.direct_endpoints
    }
    return {key: own for key, (used, own) in elsewhere.items() if owners.get(used, key) != key}
