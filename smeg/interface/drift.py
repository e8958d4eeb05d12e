"""Finds the tunnels that have drifted from the plan.

WireGuard answers to where the last packet came from. That is how it follows a member to a new address. But a late
packet can also draw a tunnel back to a path that both ends have left, and no later plan would notice that.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.interface import PeerStats, WgPeer
from smeg.paths.view import View


def drawn_to_relay(view: View, relayed: Container[bytes], stats: Mapping[bytes, PeerStats]) -> list[bytes]:
    """The tunnels that are planned without a relay, but in which WireGuard answers through another member. `relayed`:
    the WireGuard keys of the members that are meant to be reached through a relay."""
    neighbours = view.neighbours_by_endpoint
    return [
        key
        for key, tunnel in stats.items()
        if key not in relayed and tunnel.endpoint is not None and (owner := neighbours.get(tunnel.endpoint))
        if owner in view.members and view.members[owner].certified.wireguard != key
    ]


def to_draw_back(drawn: Iterable[bytes], planned: Mapping[bytes, WgPeer]) -> dict[bytes, Endpoint]:
    """The tunnels among these that a client keeps open, each with the planned endpoint. The other end has sent through
    a relay because it did not know the direct tunnel yet."""
    kept_open = (planned[key] for key in drawn if key in planned and planned[key].keepalive)
    return {peer.public_key: peer.endpoint for peer in kept_open if peer.endpoint is not None}


def drawn_from_tcp(view: View, stats: Mapping[bytes, PeerStats]) -> dict[bytes, Endpoint]:
    """The tunnels that use UDP although this node has chosen TCP for them, each with its local endpoint. Where small
    packets pass, such a tunnel would seem to work."""
    chosen = {view.members[key].certified.wireguard: at for key, at in view.by_tcp.items() if key in view.members}
    return {key: at for key, at in chosen.items() if key in stats and stats[key].endpoint != at}


def roamed_relays(
    view: View, relays: Iterable[NodeKey], stats: Mapping[bytes, PeerStats], planned: Mapping[bytes, WgPeer]
) -> dict[NodeKey, Endpoint]:
    """The relays whose own tunnels are at another endpoint than planned, each with that endpoint. A relay knows a
    sender only by the endpoint of their tunnel, so the tunnels through the relay have to follow."""
    roamed = {}
    for key in relays:
        wireguard = view.members[key].certified.wireguard
        used = stats[wireguard].endpoint if wireguard in stats else None
        if used is not None and wireguard in planned and used != planned[wireguard].endpoint:
            roamed[key] = used
    return roamed
