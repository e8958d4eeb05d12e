"""Picks one of a member's candidate UDP endpoints, fails over to the next, and reports those that do not work.

The candidates are the endpoints in the member's record, the one at which it answered a join by invitation code, and
those that a relay has observed. First comes the one where WireGuard worked last, then one at a host that gossip has
reached. If the two ends have negotiated a hole-punched path (an *agreement*), only its `direct_candidates` count.
A `Search` is the series of handshake attempts for a tunnel that does not answer.

A choice holds until the caller calls `choose_again`, after a host name was resolved or half a minute has passed. An
endpoint inside the mesh itself is never chosen. Nor is an unpublished one that is routed into a userspace VPN, which
may itself run over the mesh (`actors/host/loops.py` handles VPNs in the kernel).
"""

from collections.abc import Collection, Container, Iterable, Mapping, Sequence
from math import inf
from typing import Protocol

from msgspec import Struct

from smeg import messages as m
from smeg.documents.addresses import overlay_prefix
from smeg.documents.code_endpoints import tunnel_endpoints
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.errors import Problem
from smeg.model.membership.members import Members
from smeg.model.tracked_map import TrackedMap, changed_keys
from smeg.model.tunnels.interface import InterfaceState, PeerStats
from smeg.model.tunnels.path_state import LOCALHOST
from smeg.paths.endpoint_search import Search
from smeg.paths.recursive_routes import outside_overlay
from smeg.paths.view import View
from smeg.problems.tunnels import ENDPOINT_INSIDE_MESH
from smeg.util.notation import first_few
from smeg.util.replacing import replace

MAX_LAST_WORKING = 256


class Resolver(Protocol):
    """Finds literal addresses for endpoints. Names are resolved in the background."""

    def candidates(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        """The literal addresses of these endpoints that may lead to another host, the most promising first."""

    def resolve_again(self, endpoints: tuple[Endpoint, ...], now: float) -> None:
        """Nobody answers at these endpoints. Resolve their names again, because the addresses may have changed."""

    def may_be_overlay(self, endpoint: Endpoint, now: float) -> bool:
        """Whether the route to a literal address leaves by a mesh, or by a tun or tap that has no default route."""


class _Choice(Struct, frozen=True):
    record_endpoints: tuple[Endpoint, ...]
    """The endpoints in the member's record (`direct_endpoints`) when this one was chosen."""
    endpoint: Endpoint | None
    is_pinned: bool = False
    """Whether a failover or a reply has led to this endpoint, and not just the order of the candidates."""

    @property
    def is_fixed(self) -> bool:
        """Whether no change in the underlay can affect this choice: it is pinned, or the only published address."""
        return self.is_pinned or self.record_endpoints == (self.endpoint,)


class MemberEndpoints:
    """Keeps the chosen UDP endpoint of each member of one mesh, and notes whose endpoint has changed."""

    def __init__(self, mesh: str, resolver: Resolver, worked: Iterable[Endpoint] = ()) -> None:
        """`worked`: endpoints at which WireGuard has answered to earlier daemons."""
        self._overlay = overlay_prefix(mesh)
        self._resolver = resolver
        self._last_working = tuple(worked)[:MAX_LAST_WORKING]
        """The endpoints where WireGuard has worked although others had priority, the latest first. No member is stored
        with them, because from one host an endpoint leads to one node."""
        self.gossip_hosts: frozenset[str] = frozenset()
        """The addresses at which nodes were reached by gossip."""
        self._choices: dict[NodeKey, _Choice] = {}
        self._pinned_to_unpublished: set[NodeKey] = set()
        self._changed_members: set[NodeKey] = set()  # The next result of `take_moved`.
        self._checked_members = Members()
        self._inside_overlay: set[NodeKey] = set()
        """The members of `_checked_members` that publish an endpoint inside the mesh."""
        self._inherited: dict[bytes, Endpoint] = {}
        """The endpoints at which an adopted interface reached its peers, by WireGuard key."""
        self._code_endpoints: Mapping[bytes, Endpoint] = {}
        """The endpoints at which members answered a join by invitation code, by CURVE key (ZeroMQ's transport key)."""
        self._direct_choices: dict[NodeKey, Endpoint] = {}
        """The current candidate of each member with a hole-punched path. It takes precedence over `_choices`."""

    def adopt(self, endpoints: Mapping[bytes, Endpoint]) -> None:
        """Keep the endpoints at which these WireGuard peers answered the previous daemon, as long as they work."""
        self._inherited = dict(endpoints)

    def keep_direct_choices(self, direct_candidates: Container[NodeKey]) -> None:
        """Forget the choices for all direct paths but those to these members."""
        for key in [key for key in self._direct_choices if key not in direct_candidates]:
            del self._direct_choices[key]
            self._changed_members.add(key)

    def set_code_endpoints(self, endpoints: Mapping[bytes, Endpoint], members: Members) -> bool:
        """Set where members answered a join by invitation code. Returns whether any has changed."""
        moved = {curve_key for curve_key, _ in endpoints.items() ^ self._code_endpoints.items()}
        self._code_endpoints = endpoints
        for key in filter(None, map(members.holder, moved)):  # The members with these CURVE keys.
            self._store_and_mark_changed(key, None)
        return bool(moved)

    def pin(self, member: Member, endpoint: Endpoint) -> None:
        """Use this endpoint until the member publishes others."""
        self._store_and_mark_changed(member.key, _Choice(member.direct_endpoints, endpoint, is_pinned=True))

    def _store_and_mark_changed(self, key: NodeKey, choice: _Choice | None) -> None:
        if choice != self._choices.get(key):
            self._changed_members.add(key)
            self._store_choice(key, choice)

    def _store_choice(self, key: NodeKey, choice: _Choice | None) -> None:
        self._pinned_to_unpublished.discard(key)
        if choice is None:
            del self._choices[key]
            return
        self._choices[key] = choice
        if choice.is_pinned and choice.endpoint not in choice.record_endpoints:
            self._pinned_to_unpublished.add(key)

    def use(self, member: Member, endpoint: Endpoint, view: View) -> None:
        """Switch to this endpoint: as the candidate of the member's direct path if it has one, otherwise pinned."""
        if member.key not in view.direct_candidates:
            self.pin(member, endpoint)
        elif self._direct_choices.get(member.key) != endpoint:
            self._direct_choices[member.key] = endpoint
            self._changed_members.add(member.key)

    def note_working(
        self, answered: Collection[bytes], stats: Mapping[bytes, PeerStats], view: View, now: float
    ) -> tuple[Endpoint, ...]:
        """Remember where these WireGuard peers have answered. Returns the new list, or () if it is unchanged."""
        before = self._last_working
        for wireguard in answered:
            endpoint = stats[wireguard].endpoint
            member = view.members.with_wireguard(wireguard)
            if member is None:
                continue
            endpoints = self._resolver.candidates(self._known_endpoints(member), now)
            if endpoint in endpoints and self._by_preference(endpoints)[0] != endpoint:
                latest_first = dict.fromkeys((endpoint, *self._last_working))
                self._last_working = tuple(latest_first)[:MAX_LAST_WORKING]
        return self._last_working if self._last_working != before else ()

    def take_moved(self, view: View) -> set[NodeKey]:
        """The members whose endpoint may have changed since the last call. Omits first choices and new records."""
        moved = self._changed_members
        self._changed_members = set()
        # The names in an agreement may have been resolved since.
        return moved | (view.direct_candidates.keys() - self._direct_choices.keys())

    def choose(self, members: Sequence[Member], view: View, now: float) -> list[Endpoint | None]:
        """The current endpoint of each member. A member without one gets its best candidate."""
        return [self._ensure_choice(member, view, now) for member in members]

    def _ensure_choice(self, member: Member, view: View, now: float) -> Endpoint | None:
        key = member.key
        choice = self._choices.get(key)
        if choice is None or choice.record_endpoints != member.direct_endpoints:
            choice = self._new_choice(member, now)
            self._store_choice(key, choice)

        needs_direct_choice = key in view.direct_candidates and key not in self._direct_choices
        if needs_direct_choice:
            candidates = self.resolved_candidates(member, view, now)
            if candidates:
                self._direct_choices[key] = candidates[0]
        return self._direct_choices.get(key, choice.endpoint)

    def _new_choice(self, member: Member, now: float) -> _Choice:
        endpoints = outside_overlay(self._known_endpoints(member), self._overlay)
        inherited = self._inherited.pop(member.certified.wireguard, None)
        if inherited is not None and endpoints:
            return _Choice(member.direct_endpoints, inherited, is_pinned=True)

        ranked = self._resolve_and_rank(endpoints, now)
        best = ranked[0] if ranked else None
        return _Choice(member.direct_endpoints, best)

    def choose_again(self, peers: Container[bytes], view: View, now: float) -> bool:
        """Choose the endpoints of these peers again, because names and routes of the underlay change. Returns whether
        any peer has a new endpoint: its first, or another one."""
        chosen = {}
        for key, member in view.members.items():
            if member.certified.wireguard not in peers:
                continue
            choice = self._choices.get(key)
            if choice is None or choice.record_endpoints != member.direct_endpoints or not choice.is_fixed:
                choice = self._new_choice(member, now)
            chosen[key] = choice

        has_new_endpoint = False
        for key in changed_keys(self._choices, chosen):
            before = self._choices.get(key)
            choice = chosen.get(key)
            if choice is not None:
                has_new_endpoint |= before is None or before.endpoint != choice.endpoint
            if before is None:
                self._store_choice(key, choice)
            else:
                self._store_and_mark_changed(key, choice)
        return has_new_endpoint

    def resolved_published(self, member: Member, now: float) -> tuple[Endpoint, ...]:
        return self._resolver.candidates(outside_overlay(member.record.wireguard, self._overlay), now)

    def resolved_candidates(self, member: Member, view: View, now: float) -> tuple[Endpoint, ...]:
        return self._resolver.candidates(self._possible_endpoints(member, view, now), now)

    def _possible_endpoints(self, member: Member, view: View, now: float) -> tuple[Endpoint, ...]:
        """All endpoints at which a member may be. Names are not resolved."""
        learned = (at for at in view.state_of(member.key).agreement.endpoints if self.may_use(member, at, now))
        known = () if member.key in view.direct_candidates else self._known_endpoints(member)
        return outside_overlay((*known, *learned), self._overlay)

    def may_use(self, member: Member, endpoint: Endpoint, now: float) -> bool:
        """An endpoint that may be routed into a VPN is usable only if the member publishes it."""
        return not self._resolver.may_be_overlay(endpoint, now) or endpoint in self.resolved_published(member, now)

    def with_keepalives(self, state: InterfaceState, view: View) -> InterfaceState:
        """Add a keepalive for the members that are reached at unpublished endpoints, and so may be behind NAT."""
        unpublished = map(view.members.get, self._pinned_to_unpublished)
        keys = {member.certified.wireguard for member in unpublished if member is not None}
        kept_open = {key: replace(state.peers[key], keepalive=view.keepalive) for key in keys if key in state.peers}
        return replace(state, peers=TrackedMap.of(state.peers).change(kept_open))

    def try_next(
        self, searches: Mapping[bytes, Search], relayed: Mapping[NodeKey, NodeKey], view: View, now: float
    ) -> list[bytes]:
        """Choose these peers' next endpoints, and return the tunnels to restart. `relayed`: member → its relay."""
        restarted = []
        for wireguard, search in searches.items():
            member = view.members.with_wireguard(wireguard)
            if member is None:
                search.next_attempt_at = inf
            elif member.key in relayed:
                # Only another handshake can help. A relay that does not answer has its own search.
                search.retry(now)
                restarted.append(wireguard)
            elif self._try_next_endpoint(member, search, view, now):
                restarted.append(wireguard)
        return restarted

    def _try_next_endpoint(self, member: Member, search: Search, view: View, now: float) -> bool:
        """Choose the next endpoint for a member without a relay. Returns False once all have been tried."""
        # This node waits for a peer behind NAT to initiate. A restart here would only lose that peer's endpoint.
        endpoints = () if view.awaits_dial_from(member) else self._possible_endpoints(member, view, now)
        by_tcp = view.by_tcp.get(member.key)
        latest = self._ensure_choice(member, view, now)
        self._changed_members.add(member.key)

        candidates = self._resolve_and_rank(endpoints, now) if by_tcp is None else [by_tcp]
        # A tunnel that stopped answering may only need another handshake at the same endpoint, so that comes first.
        latest_first = sorted(candidates, key=lambda each: each != latest)
        endpoint = search.choose(latest_first, now)
        if endpoint is None:
            self._resolver.resolve_again(endpoints, now)
            return False
        if member.key in view.direct_candidates or by_tcp is None:  # A local TCP port is never pinned.
            self.use(member, endpoint, view)
        return True

    def _known_endpoints(self, member: Member) -> tuple[Endpoint, ...]:
        return tunnel_endpoints(self._code_endpoints.get(member.certified.curve), member.direct_endpoints)

    def _resolve_and_rank(self, endpoints: tuple[Endpoint, ...], now: float) -> list[Endpoint]:
        return self._by_preference(self._resolver.candidates(endpoints, now), self.gossip_hosts)

    def _by_preference(self, endpoints: tuple[Endpoint, ...], gossip_hosts: Container[str] = ()) -> list[Endpoint]:
        """First come the endpoints that have worked, the latest first, and then those at one of the `gossip_hosts`."""
        if len(endpoints) < 2:
            return list(endpoints)
        ranks = {endpoint: rank for rank, endpoint in enumerate(self._last_working)}
        return sorted(endpoints, key=lambda each: (ranks.get(each, MAX_LAST_WORKING), each.host not in gossip_hosts))

    def silences(
        self, searches: Mapping[bytes, Search], relayed: Container[NodeKey], view: View
    ) -> dict[NodeKey, m.Silence]:
        """Report these searches for tunnels that do not answer. Relayed members and the local ports of tunnels over
        TCP are left out, because they say nothing about the direct path."""
        silences = {}
        for wireguard, search in searches.items():
            member = view.members.with_wireguard(wireguard)
            if member is not None and member.key not in relayed:
                tried = tuple(at for at in search.tried if at.host != LOCALHOST or at in member.direct_endpoints)
                silences[member.key] = m.Silence(search.since, tried)
        return silences

    def check_published(self, view: View) -> list[Problem]:
        """Check the changed records, and return a problem if members publish an endpoint inside the mesh."""
        members = view.members
        for key in members.changed_since(self._checked_members):
            self._inside_overlay.discard(key)
            endpoints = members[key].direct_endpoints if key in members else ()
            if outside_overlay(endpoints, self._overlay) != endpoints:
                self._inside_overlay.add(key)
        self._checked_members = members

        names = [members[key].record.name for key in self._inside_overlay if key in self._choices]
        if not names:
            return []
        who = first_few(names)
        message = f"{who}: the published endpoint is inside the mesh itself, so this node ignores it"
        return [ENDPOINT_INSIDE_MESH.problem(message)]
