"""Makes WireGuard start handshakes: for new tunnels, for tunnels with a new path, and after a failure.

By itself, WireGuard waits for the next packet, repeats a lost handshake after 5 s, and keeps using a session for 15 s
that the other end has lost. A keepalive starts a handshake at once if the peer was just added. So a tunnel is
*restarted* by removing its peer, adding it again and sending a keepalive. A *plan* is one update of the interface.

Two handshakes that cross cancel each other. So the end with the lower key starts at once, and the other end only if no
handshake was completed a little later. If a handshake fails, `smeg/paths/endpoint_search.py` repeats it.
"""

from collections.abc import Collection, Container, Iterable, Mapping

from actors.wireguard_device.drift import FormerRelays
from actors.wireguard_device.interface import Interface, Stats
from actors.wireguard_device.interface_planner import InterfacePlanner
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members
from smeg.model.timeouts import TimeoutMargin
from smeg.model.tracked_map import changed_keys
from smeg.model.tunnels.interface import PeerStats, has_session
from smeg.paths.endpoint_search import EndpointSearches
from smeg.util.schedule import Schedule

BATCH = 32
"""The most handshakes that are started at a time."""
BATCH_INTERVAL = 0.25
"""Seconds between two full batches."""
HIGHER_KEY_WAIT = 1.5
"""Seconds that the end with the higher key waits for the other to start."""
WAIT_AFTER_START = 0.5
"""The same on a new interface, where the others may have tried before it was ready."""
WAIT_AFTER_MOVE = 0.3
"""The same for a tunnel with a new relay: the other end may not notice the change. It also applies to a member that was
pruned: each end adds the other when it learns that it is alive, so the first end's handshake is often refused."""


class HandshakeStarter:
    """Queues the keepalives and restarts that start handshakes, and carries them out in batches.

    Peers are identified by their WireGuard keys. `margin` gives the seconds added to timeouts on slow links."""

    def __init__(
        self, interface: Interface, planner: InterfacePlanner, searches: EndpointSearches, margin: TimeoutMargin[bytes]
    ) -> None:
        self._interface = interface
        self._planner = planner
        self._searches = searches
        self._margin = margin
        self._keepalives: dict[bytes, float] = {}
        """When to send a keepalive to each peer."""
        self._restarts: dict[bytes, float] = {}
        """When to restart each tunnel, unless it has completed a handshake by then."""
        self._next_batch_at = 0.0
        self._keepalive_after_plan: set[bytes] = set()
        self._moved: set[bytes] = set()
        """The tunnels in use that the next plan restarts on another path."""
        self._returned: set[bytes] = set()
        """The members that are no longer pruned since the last plan."""
        self.former_relays = FormerRelays()
        """The tunnels that have just left a relay."""

    def schedule_keepalives(self, keys: Iterable[bytes], now: float) -> None:
        self._keepalives |= dict.fromkeys(keys, now)

    def restart(self, keys: Collection[bytes]) -> None:
        """Restart these tunnels with the next plan."""
        self._interface.reset_peers(keys)
        self._keepalive_after_plan.update(keys)

    def note_returned(self, members: Iterable[NodeKey]) -> None:
        self._returned.update(self._planner.wireguard_keys(members).values())

    def change_relays(self, before: Mapping[NodeKey, NodeKey], peers: Container[bytes], now: float) -> bool:
        """Prepare the tunnels whose relay the next plan, with these `peers`, changes, and return whether there are any.
        `before`: member → old relay."""
        planner = self._planner
        changed = planner.wireguard_keys(sorted(changed_keys(before, planner.relayed)))
        # Reading the counters of thousands of peers is slow, and a tunnel that comes or goes has no session to save.
        tunnels = {member: key for member, key in changed.items() if key in peers and key in self._interface.planned}
        if not tunnels:
            return False

        stats = self._interface.read_stats()
        after = {member: planner.relayed[member] for member in tunnels if member in planner.relayed}
        for key in sessions_unknown_to_relays(planner.view.members, before, after, stats):
            self._move_to_relay(key, stats.get(key))

        for member, key in tunnels.items():
            if member not in after:
                if self._is_dialled_by_client(member, stats.get(key)):
                    self._searches.forget([key])
                    continue
                self._move_off_relay(key, stats.get(key), before[member], now)
                is_unproven = member in planner.view.direct_candidates and member not in planner.view.agreed_hops
                if is_unproven:
                    self._keep_roamed_endpoint(key, stats.get(key))
            elif planner.view.is_client and key in self._moved and member in before:
                # Until the peers know of the move, the other end's handshakes still come through the former relay.
                self.former_relays.add(self._interface.planned[key], now)
        self._interface.reset_peers(self._moved)
        return True

    def _move_to_relay(self, key: bytes, tunnel: PeerStats | None) -> None:
        """End a session that the new relay would not forward. An idle tunnel needs no new handshake yet."""
        self._interface.reset_peers([key])
        if has_session(tunnel) or key in self._searches.pending:
            self._moved.add(key)
        self._searches.forget([key])

    def _is_dialled_by_client(self, member: NodeKey, tunnel: PeerStats | None) -> bool:
        """Whether a client has moved to this peer first, and their handshake may lack only its last packet. A reset
        would discard the session that the client already uses, and this end has no endpoint to start another."""
        view = self._planner.view
        client = view.members[member]
        may_dial = bool(client.direct_endpoints) or member in view.direct_candidates
        if view.is_client or view.members.is_peer(member) or may_dial or tunnel is None or has_session(tunnel):
            return False
        has_roamed = tunnel.endpoint != self._interface.planned[client.certified.wireguard].endpoint
        return has_roamed and tunnel.received > 0

    def _move_off_relay(self, key: bytes, tunnel: PeerStats | None, relay: NodeKey, now: float) -> None:
        """Keep the session on the direct path if it is usable, and restart the tunnel otherwise."""
        view = self._planner.view
        # If the relay has failed, the other end may have given up the session. If there is no session, a handshake
        # through the relay was lost, and WireGuard would wait before the next one.
        needs_handshake = (view.is_client and relay in view.pruned) or not has_session(tunnel)
        if tunnel is not None and tunnel.sent and needs_handshake:
            self._moved.add(key)
        elif has_session(tunnel):
            self.former_relays.add(self._interface.planned[key], now)
            if not view.is_client:
                # The other end may have moved first, and then have roamed back to the relay after a last packet.
                self._keepalive_after_plan.add(key)
        self._searches.forget([key])

    def _keep_roamed_endpoint(self, key: bytes, tunnel: PeerStats | None) -> None:
        """If the other end has moved first, the source of its packets is better than an unproven candidate."""
        if tunnel is not None and has_session(tunnel) and tunnel.endpoint != self._interface.planned[key].endpoint:
            self._interface.keep_endpoint(key)

    def plan_applied(self, added: Iterable[bytes], wait: float, now: float) -> list[bytes]:
        """Schedule handshakes with the peers that a plan has added. `wait`: seconds that the higher key waits. Returns
        the peers with which WireGuard has started a handshake by itself."""
        planned = self._interface.planned
        relayed = self._planner.relayed_keys()
        # Idle tunnels through relays make their handshake when they are needed.
        needed = [key for key in added if key not in relayed or key in self._moved]
        for key in needed:
            # With a persistent keepalive, WireGuard has already started the handshake.
            if self._interface.public_key < key and not planned[key].keepalive:
                self._keepalives[key] = now
            else:
                margin = self._margin.through_peers(key) if key in relayed else self._margin.of(key)
                is_soon = key in self._moved or key in self._returned
                self._restarts[key] = now + (WAIT_AFTER_MOVE if is_soon else wait) + margin

        self.schedule_keepalives(sorted(self._keepalive_after_plan), now)
        self._keepalive_after_plan.clear()
        self._moved.clear()
        self._returned.clear()
        return [key for key in needed if planned[key].keepalive]

    def act(self, schedule: Schedule) -> list[bytes]:
        """Start the handshakes that are due. Returns their peers."""
        soonest = min((*self._keepalives.values(), *self._restarts.values()), default=None)
        if soonest is None or not schedule.is_due(max(soonest, self._next_batch_at)):
            return []

        keepalives = _pop_due(self._keepalives, schedule.now, BATCH)
        restarts = _pop_due(self._restarts, schedule.now, BATCH - len(keepalives))
        if len(keepalives) + len(restarts) == BATCH:
            self._next_batch_at = schedule.now + BATCH_INTERVAL
        can_dial = self._interface.can_dial
        self._start(list(filter(can_dial, keepalives)), list(filter(can_dial, restarts)))
        return keepalives + restarts

    def _start(self, keepalives: list[bytes], restarts: list[bytes]) -> None:
        """All these peers have an endpoint."""
        interface = self._interface
        may_have_roamed = self._planner.view.needs_keepalives
        # WireGuard reports only all peers at once, which is slow with thousands.
        needs_stats = restarts or (may_have_roamed and keepalives)
        stats = interface.read_stats() if needs_stats else {}
        # If WireGuard is given the endpoint that it already uses, it chooses its source address again. Otherwise
        # wireguard-go would use an address that the host has lost for another 15 s.
        endpoints: dict[bytes, Endpoint | None] = {}
        for key in keepalives:
            sets_endpoint = may_have_roamed and key in stats
            endpoints[key] = stats[key].endpoint if sets_endpoint else None
        interface.send_keepalives(endpoints)

        without_handshake = [key for key in restarts if key in stats and stats[key].age is None]
        failed = {key: interface.planned[key].endpoint for key in without_handshake}
        interface.send_keepalives(failed, restart=True)


def _pop_due(times: dict[bytes, float], now: float, limit: int) -> list[bytes]:
    due = [key for key, at in times.items() if at <= now][:limit]
    for key in due:
        del times[key]
    return due


def sessions_unknown_to_relays(
    members: Members, before: Mapping[NodeKey, NodeKey], after: Mapping[NodeKey, NodeKey], stats: Stats
) -> list[bytes]:
    """The peers whose sessions their new relays do not know. A relay knows a session only if it has forwarded the
    handshake. `before` and `after`: member → its relay."""

    def endpoint_of(key: NodeKey) -> Endpoint | None:
        tunnel = stats.get(members[key].certified.wireguard) if key in members else None
        return tunnel.endpoint if tunnel is not None else None

    def has_moved_first(key: NodeKey, relay: NodeKey) -> bool:
        # A relay that was itself relayed until now still has the former relay's endpoint.
        return relay not in before and endpoint_of(key) == endpoint_of(relay)

    unknown = []
    for key, relay in after.items():
        has_new_relay = relay != before.get(key)
        if has_new_relay and key in members and not has_moved_first(key, relay):
            unknown.append(members[key].certified.wireguard)
    return unknown
