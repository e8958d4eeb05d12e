"""Decides which endpoint WireGuard uses for each member, and which one is next when the member does not answer.

A member may be at the endpoints in its record, and at others that were found for it. First comes the one where
WireGuard worked last, then one at a host that gossip has reached. Where both ends have agreed on a direct tunnel, only
the endpoints count that the agreement names. If the packets of a tunnel take the gossip connection, a local port stands
for it.

A choice holds until the underlay may have changed: a host name was resolved, or half a minute has passed. Then the
caller has to call `choose_again`. An endpoint inside the mesh itself is never chosen.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from math import inf
from typing import Protocol

from smeg.device.desired_state import View
from smeg.device.recursive_routes import outside
from smeg.device.trials import Trial
from smeg.documents.addresses import overlay_prefix
from smeg.documents.code_endpoints import tunnel_endpoints
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.errors import Problem
from smeg.model.device import DeviceState, PeerStats
from smeg.model.members import Members

MAX_REMEMBERED = 256
"""endpoints where WireGuard has worked that are remembered."""
MAX_NAMED = 3
"""members that a problem names."""


class Resolver(Protocol):
    """Finds literal addresses for endpoints. Names are resolved without making anybody wait."""

    def candidates(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        """The literal addresses of these endpoints that may lead to another host, the most promising first."""

    def resolve_again(self, endpoints: tuple[Endpoint, ...], now: float) -> None:
        """Nobody answers at these endpoints. Resolve their names again, because the addresses may have changed."""


@dataclass(frozen=True, slots=True)
class _Choice:
    published: tuple[Endpoint, ...]
    """The endpoints in the member's record when this one was chosen."""
    endpoint: Endpoint | None
    tried: bool = False
    """Whether the endpoint was found by trying."""

    @property
    def stays(self) -> bool:
        """Whether this endpoint is used whatever changes in the underlay: it was found by trying, or it is the only one
        and has a literal address."""
        return self.tried or self.published == (self.endpoint,)

    @property
    def is_hidden(self) -> bool:
        """Whether the member is reached at an endpoint that it does not publish."""
        return self.tried and self.endpoint not in self.published


class MemberEndpoints:
    def __init__(self, mesh: str, resolver: Resolver, worked: Iterable[Endpoint] = ()) -> None:
        """`worked`: endpoints at which WireGuard has answered to earlier daemons."""
        self._overlay = overlay_prefix(mesh)
        self._resolver = resolver
        self._worked = tuple(worked)[:MAX_REMEMBERED]
        """The endpoints where WireGuard has answered although others would have been tried first. The latest is the
        first. They are remembered without their members, because from one host an endpoint leads to one node."""
        self.gossip_hosts: frozenset[str] = frozenset()
        """The addresses at which nodes were reached by gossip."""
        self._choices: dict[NodeKey, _Choice] = {}
        self._inherited: dict[bytes, Endpoint] = {}
        """The endpoints at which an interface that was taken over reached its peers, by WireGuard key."""
        self._found: Mapping[bytes, Endpoint] = {}
        """The endpoints at which short codes of members were answered, by CURVE key."""
        self._dialled: dict[NodeKey, Endpoint] = {}
        """The endpoint that is tried for each member with a tunnel by agreement."""
        self._extra_endpoints: Mapping[NodeKey, tuple[Endpoint, ...]] = {}
        """The endpoints at which peers may be, beside those that they publish."""
        self.by_tcp: Mapping[NodeKey, Endpoint] = {}
        """Members whose packets take the gossip connection, each with the local endpoint to which WireGuard sends
        them."""

    # News about the endpoints of members.

    def take_over(self, left: Mapping[bytes, Endpoint]) -> None:
        """These peers answered at these endpoints before this daemon started. Keep the endpoints as long as they
        work."""
        self._inherited = dict(left)

    def agreed(self, dialled: Container[NodeKey], also_at: Mapping[NodeKey, tuple[Endpoint, ...]]) -> None:
        """There are tunnels by agreement with the members `dialled`. Peers may also be at the endpoints `also_at`."""
        self._dialled = {key: endpoint for key, endpoint in self._dialled.items() if key in dialled}
        self._extra_endpoints = also_at

    def found_at(self, found: Mapping[bytes, Endpoint], members: Members) -> bool:
        """Look for members where their short codes were answered: an endpoint by CURVE key. Returns whether any of
        these endpoints has changed."""
        moved = {curve for curve in (*found, *self._found) if found.get(curve) != self._found.get(curve)}
        self._found = found
        for key in map(members.holder, moved):
            if key is not None:
                self._choices.pop(key, None)
        return bool(moved)

    def answers_at(self, member: Member, endpoint: Endpoint) -> None:
        """Use this endpoint until the member publishes others."""
        self._choices[member.key] = _Choice(member.direct_endpoints, endpoint, tried=True)

    def use(self, member: Member, endpoint: Endpoint, view: View) -> None:
        """Use this endpoint for the member from now on."""
        if member.key in view.dialled:
            self._dialled[member.key] = endpoint
        else:
            self.answers_at(member, endpoint)

    def newly_worked(
        self, answered: Collection[bytes], stats: Mapping[bytes, PeerStats], view: View, now: float
    ) -> tuple[Endpoint, ...]:
        """These peers have answered. Returns the endpoints that are tried first from now on, if they have changed."""
        members = _by_wireguard(view) if answered else {}
        before = self._worked
        for key in answered:
            endpoint = stats[key].endpoint
            endpoints = (
                self._resolver.candidates(self._published_and_found(members[key]), now) if key in members else ()
            )
            if endpoint in endpoints and self._in_order(endpoints)[0] != endpoint:
                self._worked = tuple(dict.fromkeys((endpoint, *self._worked)))[:MAX_REMEMBERED]
        return self._worked if self._worked != before else ()

    # Choosing endpoints.

    def of(self, members: Sequence[Member], view: View, now: float) -> list[Endpoint | None]:
        """The endpoint for each of these members."""
        return [self._of(member, view, now) for member in members]

    def _of(self, member: Member, view: View, now: float) -> Endpoint | None:
        key = member.key
        choice = self._choices.get(key)
        if choice is None or choice.published != member.direct_endpoints:
            choice = self._choices[key] = self._choose(member, now)
        if key in view.dialled and key not in self._dialled:
            found = self._resolver.candidates(outside(view.dialled[key], self._overlay), now)
            self._dialled.update({key: found[0]} if found else {})
        return self.by_tcp.get(key) or self._dialled.get(key) or choice.endpoint

    def _choose(self, member: Member, now: float) -> _Choice:
        endpoints = outside(self._published_and_found(member), self._overlay)
        left = self._inherited.pop(member.certified.wireguard, None)
        if left is not None and endpoints:
            return _Choice(member.direct_endpoints, left, tried=True)
        return _Choice(member.direct_endpoints, next(iter(self._candidates(endpoints, now)), None))

    def choose_again(self, peers: Container[bytes], view: View, now: float) -> bool:
        """Choose the endpoints of these peers again, because names and routes of the underlay change. Returns whether
        any peer has another endpoint now."""
        before, self._choices = self._choices, {}
        for key, member in view.members.table.items():
            if member.certified.wireguard in peers:
                choice = before.get(key)
                if choice is None or choice.published != member.direct_endpoints or not choice.stays:
                    choice = self._choose(member, now)
                self._choices[key] = choice
        return any(key not in before or each.endpoint != before[key].endpoint for key, each in self._choices.items())

    def known(self, member: Member, view: View) -> tuple[Endpoint, ...]:
        """All endpoints at which a member may be. Names are not resolved."""
        known = (*self._published_and_found(member), *self._extra_endpoints.get(member.key, ()))
        return outside(view.dialled.get(member.key, known), self._overlay)

    def keep_open(self, state: DeviceState, view: View) -> DeviceState:
        """The interface with a keepalive for the members that are reached at endpoints that they do not publish. There
        may be a NAT in front of these members."""
        hidden = [view.members.get(key) for key, choice in self._choices.items() if choice.is_hidden]
        keys = {member.certified.wireguard for member in hidden if member is not None} & state.peers.keys()
        kept_open = {key: replace(state.peers[key], keepalive=view.keepalive) for key in keys}
        return replace(state, peers={**state.peers, **kept_open}) if keys else state

    def try_next(
        self, trials: Mapping[bytes, Trial], relayed: Mapping[NodeKey, NodeKey], view: View, now: float
    ) -> list[bytes]:
        """Choose the next endpoint for each of these peers. `relayed`: member → its relay. Returns the peers that have
        to be removed and added again for that."""
        members = _by_wireguard(view)
        restarted = []
        for key, trial in trials.items():
            member = members.get(key)
            if member is None:
                trial.at = inf
            elif member.key in relayed:
                # Only another handshake can help. If the relay itself is silent, another endpoint is tried for it.
                trial.retry(now)
                restarted.append(key)
            elif self._try_next(member, trial, view, now):
                restarted.append(key)
        return restarted

    def _try_next(self, member: Member, trial: Trial, view: View, now: float) -> bool:
        """Choose the next endpoint for a member without a relay. Returns False if all have been tried recently."""
        endpoints, by_tcp, latest = self.known(member, view), self.by_tcp.get(member.key), self._of(member, view, now)
        found = self._candidates(endpoints, now) if by_tcp is None else [by_tcp]
        # A tunnel that fell silent may only need another handshake at the same endpoint, so this one is tried first.
        endpoint = trial.choose(sorted(found, key=lambda each: each != latest), now)
        if endpoint is None:
            self._resolver.resolve_again(endpoints, now)
            return False
        if member.key in view.dialled or by_tcp is None:
            self.use(member, endpoint, view)
        return True

    def _published_and_found(self, member: Member) -> tuple[Endpoint, ...]:
        """The endpoints at which the member's WireGuard may be: those in its record, and where its short code was
        answered."""
        return (
            tunnel_endpoints(self._found.get(member.certified.curve), member.direct_endpoints)
            if self._found
            else member.direct_endpoints
        )

    def _candidates(self, endpoints: tuple[Endpoint, ...], now: float) -> list[Endpoint]:
        return self._in_order(self._resolver.candidates(endpoints, now), self.gossip_hosts)

    def _in_order(self, endpoints: tuple[Endpoint, ...], gossip_hosts: Container[str] = ()) -> list[Endpoint]:
        """First where WireGuard worked last, then at these hosts, then the others."""
        if len(endpoints) < 2:
            return list(endpoints)
        ranks = {endpoint: rank for rank, endpoint in enumerate(self._worked)}
        return sorted(endpoints, key=lambda each: (ranks.get(each, MAX_REMEMBERED), each.host not in gossip_hosts))

    def problems(self, view: View) -> list[Problem]:
        """Reports members that publish an endpoint inside the mesh."""
        members = [member for key, member in view.members.table.items() if key in self._choices]
        names = sorted(
            each.record.name
            for each in members
            if outside(each.direct_endpoints, self._overlay) is not each.direct_endpoints
        )
        if not names:
            return []
        who = ", ".join(names[:MAX_NAMED]) + (f" and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else "")
        message = f"{who}: the published endpoint is inside the mesh itself, so this node ignores it"
        return [
            Problem("endpoint-inside-mesh", message, "set publicEndpoint on that node to an address outside the mesh")
        ]


def _by_wireguard(view: View) -> dict[bytes, Member]:
    return {member.certified.wireguard: member for member in view.members.table.values()}
