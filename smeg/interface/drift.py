"""Finds the tunnels whose endpoint has drifted from the planned one, and returns the endpoints to restore.

WireGuard roams: it replies to where the last packet came from. That is how it follows a member to a new address. But a
late packet can also pull a tunnel back to a path that both ends have left, and reconciliation would not notice that.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.interface import PeerStats, WgPeer
from smeg.model.tunnels.path_state import LOCALHOST
from smeg.paths.view import View
from smeg.relaying.table import MOVE_GRACE

MONITOR_AFTER_MOVE = MOVE_GRACE + 1.0
"""Seconds after a tunnel has left its relay in which that relay's last packets may still arrive."""


class FormerRelays:
    """The tunnels that have just moved from a relay to a direct path."""

    def __init__(self) -> None:
        self._relays: dict[bytes, tuple[Endpoint, float]] = {}
        """For each tunnel, the endpoint of its former relay, and until when the tunnel is monitored."""

    def add(self, before: WgPeer, now: float) -> None:
        """`before`: the tunnel as it was planned with its relay."""
        if before.endpoint is not None:
            self._relays[before.public_key] = before.endpoint, now + MONITOR_AFTER_MOVE

    @property
    def is_monitored(self) -> bool:
        """Whether any tunnel needs another check."""
        return bool(self._relays)

    def poll_drifted(
        self, stats: Mapping[bytes, PeerStats], planned: Mapping[bytes, WgPeer], now: float
    ) -> dict[bytes, Endpoint]:
        """The tunnels that send to their former relay again, each with the correct endpoint."""
        drifted = {key: at for key, (at, _) in self._relays.items() if key in stats and stats[key].endpoint == at}
        self._relays = {key: (relay, until) for key, (relay, until) in self._relays.items() if now < until}
        correct = {key: planned[key].endpoint for key in drifted if key in planned}
        return {key: endpoint for key, endpoint in correct.items() if endpoint is not None and endpoint != drifted[key]}


def drifted_to_relay(
    view: View, relayed: Iterable[NodeKey], stats: Mapping[bytes, PeerStats], planned: Mapping[bytes, WgPeer]
) -> dict[bytes, Endpoint]:
    """The direct tunnels of a client in which WireGuard answers through a relay, each with the correct endpoint.

    If the other end did not know the direct tunnel yet, its last packet came through a relay. `relayed`: the members
    that are meant to be reached through a relay."""
    members = view.members
    if members.rings.is_peer(view.own):
        return {}
    relayed_keys = {members[key].certified.wireguard for key in relayed if key in members}
    moved = {}
    for key, tunnel in stats.items():
        used, peer = tunnel.endpoint, planned.get(key)
        if peer and peer.keepalive and key not in relayed_keys and used and peer.endpoint and used != peer.endpoint:
            moved[key] = used, peer.endpoint
    if not moved:
        return {}
    owners = {at: member.certified.wireguard for member in members.table.values() for at in member.direct_endpoints}
    return {key: correct for key, (used, correct) in moved.items() if used in owners and owners[used] != key}


def former_keys_at_stale_relays(
    view: View, stats: Mapping[bytes, PeerStats], planned: Mapping[bytes, WgPeer]
) -> dict[bytes, Endpoint]:
    """The tunnels with rotated keys that send to a relay which the member's present key does not use, each with the
    right endpoint. Only the tunnel with the present key is tested, so nobody would notice if that relay failed."""
    if not view.rekeyed:
        return {}
    used = {key: tunnel.endpoint for key, tunnel in stats.items() if tunnel.endpoint}
    correct = {}
    for member in filter(None, map(view.members.get, view.rekeyed)):
        former = member.certified.former
        if former is None or former.wireguard not in used or former.wireguard not in planned:
            continue
        at, wanted = used[former.wireguard], planned[former.wireguard].endpoint
        if wanted is None or at in (wanted, used.get(member.certified.wireguard)):
            continue
        if any(endpoint == at and view.members.with_wireguard(key) for key, endpoint in used.items()):
            correct[former.wireguard] = wanted
    return correct


def drifted_from_tcp(view: View, stats: Mapping[bytes, PeerStats]) -> dict[bytes, Endpoint]:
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


def stuck_on_closed_tcp(
    view: View, closed: Mapping[NodeKey, int], stats: Mapping[bytes, PeerStats], planned: Mapping[bytes, WgPeer]
) -> dict[bytes, Endpoint]:
    """The tunnels that still send to the local port of a closed tunnel over TCP, each with the correct endpoint.
    `closed` has these ports. A tunnel that only the other end can repair is left out."""
    correct = {}
    for key, port in closed.items():
        member = view.members.get(key)
        if member is None or view.waits_for(member):
            continue
        tunnel, peer = stats.get(member.certified.wireguard), planned.get(member.certified.wireguard)
        if tunnel and tunnel.endpoint == Endpoint(LOCALHOST, port) and peer and peer.endpoint:
            correct[member.certified.wireguard] = peer.endpoint
    return correct
