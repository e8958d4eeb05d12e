"""Finds the tunnels whose endpoint has drifted from the planned one, and the endpoints to restore (corrections).

WireGuard roams: it replies to where the last packet came from. That is how it follows a member to a new address. But a
late packet can also pull a tunnel back to a path that both ends have left, and reconciliation would not notice that.
"""

from collections.abc import Iterable, Mapping

from actors.wireguard_device.interface import Stats
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.flow import MOVE_GRACE
from smeg.model.tunnels.interface import WgPeer
from smeg.model.tunnels.path_state import LOCALHOST
from smeg.paths.view import View

Planned = Mapping[bytes, WgPeer]
Corrections = dict[bytes, Endpoint]
MONITOR_AFTER_MOVE = MOVE_GRACE + 1.0
"""Seconds after a tunnel has left its relay in which that relay's last packets may still arrive."""


class FormerRelays:
    """The tunnels that have just left a relay: for a direct path or, on a client, for another relay."""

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

    def poll_drifted(self, stats: Stats, planned: Planned, now: float) -> Corrections:
        """Corrections for tunnels that send to their former relay again. Drops the tunnels whose time is over."""
        corrections = {}
        for key, (relay, _) in self._relays.items():
            wanted = planned[key].endpoint if key in planned else None
            sends_to_former_relay = key in stats and stats[key].endpoint == relay
            if sends_to_former_relay and wanted is not None and wanted != relay:
                corrections[key] = wanted
        self._relays = {key: (relay, until) for key, (relay, until) in self._relays.items() if now < until}
        return corrections


def drifted_to_relay(view: View, relayed: Iterable[NodeKey], stats: Stats, planned: Planned) -> Corrections:
    """Corrections for a client's direct tunnels that have roamed to another member, which has relayed a late packet.
    The `relayed` members are skipped, because their tunnels are meant to use another member's endpoint."""
    members = view.members
    if members.is_peer(view.own):
        return {}

    relayed_keys = {members[key].certified.wireguard for key in relayed if key in members}
    moved = {}
    for key, tunnel in stats.items():
        current = tunnel.endpoint
        peer = planned.get(key)
        # A client sends keepalives on its direct tunnels only.
        if peer is None or not peer.keepalive or key in relayed_keys:
            continue
        if current and peer.endpoint and current != peer.endpoint:
            moved[key] = current, peer.endpoint
    if not moved:
        return {}

    owners = {at: member.certified.wireguard for member in members.values() for at in member.direct_endpoints}
    corrections = {}
    for key, (current, wanted) in moved.items():
        is_at_other_member = current in owners and owners[current] != key
        if is_at_other_member:
            corrections[key] = wanted
    return corrections


def former_keys_at_stale_relays(view: View, stats: Stats, planned: Planned) -> Corrections:
    """Corrections for members that have rotated their WireGuard key, if the former key's tunnel uses another relay than
    the new key's. Only the new key's tunnel is tested, so a failure of that other relay would go unnoticed."""
    if not view.rekeyed:  # The members whose former key is still valid.
        return {}
    in_use = {key: tunnel.endpoint for key, tunnel in stats.items() if tunnel.endpoint}
    corrections = {}
    for member in filter(None, map(view.members.get, view.rekeyed)):
        former = member.certified.former
        if former is None or former.wireguard not in in_use or former.wireguard not in planned:
            continue
        current = in_use[former.wireguard]
        wanted = planned[former.wireguard].endpoint
        is_stale = current not in (wanted, in_use.get(member.certified.wireguard))
        member_endpoints = (at for key, at in in_use.items() if view.members.with_wireguard(key))
        if wanted is not None and is_stale and current in member_endpoints:
            corrections[former.wireguard] = wanted
    return corrections


def drifted_from_tcp(view: View, stats: Stats) -> Corrections:
    """Corrections for tunnels that have roamed from TCP back to UDP, where perhaps only small packets get through."""
    chosen = {view.members[key].certified.wireguard: at for key, at in view.by_tcp.items() if key in view.members}
    return {key: at for key, at in chosen.items() if key in stats and stats[key].endpoint != at}


def roamed_relays(view: View, relays: Iterable[NodeKey], stats: Stats, planned: Planned) -> dict[NodeKey, Endpoint]:
    """The relays whose own tunnels are at another endpoint than planned, each with its current endpoint. These stay:
    a relay knows a sender only by the endpoint of their tunnel, so the tunnels through the relay have to follow."""
    roamed = {}
    for key in relays:
        wireguard = view.members[key].certified.wireguard
        current = stats[wireguard].endpoint if wireguard in stats else None
        if current is not None and wireguard in planned and current != planned[wireguard].endpoint:
            roamed[key] = current
    return roamed


def stuck_on_closed_tcp(view: View, closed: Mapping[NodeKey, int], stats: Stats, planned: Planned) -> Corrections:
    """Corrections for tunnels that still send to the local proxy port of a closed TCP connection. `closed` has these
    ports. A peer behind NAT is left out, because only that peer can repair the tunnel."""
    corrections = {}
    for key, port in closed.items():
        member = view.members.get(key)
        if member is None or view.awaits_dial_from(member):
            continue
        tunnel = stats.get(member.certified.wireguard)
        peer = planned.get(member.certified.wireguard)
        sends_to_closed_port = tunnel is not None and tunnel.endpoint == Endpoint(LOCALHOST, port)
        if sends_to_closed_port and peer and peer.endpoint:
            corrections[member.certified.wireguard] = peer.endpoint
    return corrections
