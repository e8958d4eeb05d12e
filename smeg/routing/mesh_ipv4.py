"""IPv4 in one mesh: this node's address, the addresses of the others, and the networks that members share.

Unless an admin has given all members IPv4 addresses, a member has one only while it uses an exit for IPv4 or is one, or
while any member shares a network or asks for IPv4, or while a device has an IPv4 address.

A newcomer takes a number or a range only when it knows those of the others. If two members have the same all the same,
`claims` decides which one gives way.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Mapping
from ipaddress import IPv4Interface, IPv4Network, IPv6Network

from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.errors import Problem
from smeg.model.addressing import ipv4
from smeg.model.addressing.seniority import number_claim, range_claim
from smeg.model.membership.initial_sync import InitialSync
from smeg.model.membership.members import Members
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes import shares
from smeg.model.routes.route_policy import PrefixFilter
from smeg.model.routes.shares import Location, Range, Share
from smeg.model.tracked_map import TrackedMap, changed_keys
from smeg.replacing import replace
from smeg.routing import problems
from smeg.routing.chosen_address import ChosenAddress
from smeg.routing.claims import Conflict, OwnClaims

TAKEOVER_DELAY = 3.0
"""Seconds for which a member's daemon may be down before another member takes over its shared networks. A restart is
quicker, and then no connection is reset."""
REPORTED_FOR = 24 * 3600.0
"""Seconds for which `status` says that this node has lost its address or a range."""
Annexes = Mapping[NodeKey, Mapping[str, Annex]]


class MeshIpv4:
    """`own` is this node."""

    def __init__(self, mesh: str, own: NodeKey) -> None:
        self._own = own
        self._network = ipv4.derived_network(mesh)
        self.number = 0
        """The number of this node's address; 0 if it needs none."""
        self.chosen = ChosenAddress(mesh, own)
        self._former_number = 0
        """The number from before it took the chosen one. It returns there if it has to give way."""
        self.shares: tuple[Share, ...] = ()
        """The networks that this node is to share, with their ranges."""
        self.offered: tuple[Share, ...] = ()
        """The `shares` that it publishes."""
        self.imports = PrefixFilter()
        """The user's filter for the networks of other members."""
        self.refused: frozenset[IPv4Network] = frozenset()
        """The networks that it should share, but that its certificate does not allow."""
        self.initial_sync = InitialSync.COMPLETE
        self.taken_numbers: frozenset[int] | None = None
        """See `MembersChanged`."""
        self._claims = OwnClaims(own)
        self._given_up: set[str] = set()
        """The claims that this node has given up, while its annexes still have them."""
        self._lost_ranges: set[Range] = set()
        self.held_for: Mapping[str, int] = {}
        """For how many seconds it has had each claim that is contested."""
        self._losses: list[tuple[float, Problem]] = []
        """The addresses and ranges that it had to give up, each with the end of the report."""
        self._lacks: list[Problem] = []
        """The number and the chosen ranges that it cannot have."""
        self._numbers: Mapping[NodeKey, int] = {}
        """The numbers of the other members. Empty if this node has no address."""
        self._addresses: TrackedMap[NodeKey, IPv6Network] = TrackedMap()
        self._addressed: tuple[IPv4Network, Mapping[NodeKey, int]] = self._network, {}
        """The network and the numbers from which `_addresses` was made."""
        self._gateways: Mapping[IPv4Network, NodeKey] = {}
        """The member that leads to each shared network."""
        self._down_since: dict[NodeKey, float] = {}
        """The members whose daemon is down while their host is up."""
        self.next_check: float | None = None
        """When `update` has to be called again, even if nothing changes."""

    def set_down(self, down: Collection[NodeKey], now: float) -> None:
        self._down_since = {node: self._down_since.get(node, now) for node in down}

    def update(
        self,
        facts: MeshFacts,
        pruned: Collection[NodeKey],
        wanted: Collection[Share],
        needed: bool,
        wall: int,
        now: float,
    ) -> tuple[bool, bool]:
        """Choose this node's address and ranges, and the gateway to each shared network.

        `wanted` are the networks that this node is to share now. `needed`: it needs an address in any case. Returns
        whether its annexes have changed, and whether the routes have changed."""
        own_before = self.number, self.shares, self.held_for
        routes_before = self._network, self._numbers, self._gateways
        self._network = facts.network
        self._lacks = []
        members, annexes, shared = facts.members, facts.annexes, facts.shares
        self._resume(members, annexes, shared.get(self._own, ()), wall, now)
        self._choose_ranges(members, annexes, shared, wanted, now)
        is_needed = needed or bool(self.shares) or facts.has_ipv4_for_all
        if is_needed or (self.number and self.initial_sync.is_awaited):
            self._choose_number(facts, wall, now)
        else:
            self.number = 0
            self._numbers = {}
        if not self.initial_sync.is_awaited and (unmet := self.chosen.problem(self.number, facts)):
            self._lacks.append(unmet)
        self._claims.hold(_claims(self.number, self.shares), self.initial_sync is InitialSync.COMPLETE, now)
        self.held_for = self._claims.contested()
        self._losses = [loss for loss in self._losses if loss[0] > now]
        self._choose_gateways({**shared, self._own: self._ranked(self.shares, shared)}, pruned, now)
        own_changed = own_before != (self.number, self.shares, self.held_for)
        return own_changed, routes_before != (self._network, self._numbers, self._gateways)

    def _choose_gateways(
        self, shared: Mapping[NodeKey, Collection[Share]], pruned: Collection[NodeKey], now: float
    ) -> None:
        takeovers = {node: since + TAKEOVER_DELAY for node, since in self._down_since.items() if node in shared}
        stopped = {node for node, at in takeovers.items() if at <= now}
        reports_end = (until for until, _ in self._losses)
        times = (*takeovers.values(), self._claims.next_check(), self.chosen.retry_at, *reports_end)
        self.next_check = min((at for at in times if at is not None and at > now), default=None)
        found = shares.routes(
            self._network, self._own, shared, lambda node: node not in pruned, self._gateways, stopped
        )
        self._gateways = {network: node for network, node in found.items() if self._accepts(network)}

    def _accepts(self, network: IPv4Network) -> bool:
        """The filter is not about the mesh's own network: a range in it takes no address away from this host. The plain
        addresses of a network belong to one of its sites, and which one is known only when all sites are."""
        return network.subnet_of(self._network) or (self.imports.passes(network) and not self.initial_sync.is_awaited)

    def problems(self) -> list[Problem]:
        return [*self._lacks, *(problem for _, problem in reversed(self._losses))]

    def hold_back(self, prefixes: Container[IPv6Network]) -> bool:
        """Offer all `shares` but these, which are mapped prefixes. Returns whether that changes anything."""
        before = self.offered
        self.offered = tuple(share for share in self.shares if ipv4.mapped(share.network) not in prefixes)
        return before != self.offered

    def _resume(self, members: Members, annexes: Annexes, published: Collection[Share], wall: int, now: float) -> None:
        """Go on with the number and the ranges in this node's annexes. They may be from before its start."""
        number = ipv4.published_numbers({self._own: annexes.get(self._own, {})}).get(self._own, 0)
        claims = _claims(number, published)
        self._given_up &= claims
        for claim in claims - self._given_up:
            self._claims.inherit(claim, members, annexes.get(self._own, {}), wall, now)
        if number and not self.number and number_claim(number) not in self._given_up:
            self.number = number

    def _gives_up(
        self, conflict: Conflict, members: Members, annexes: Annexes, loss: Problem | None, now: float
    ) -> bool:
        """Whether this node has to give up a claim. Then `loss` is reported, unless the claim was new."""
        if self._claims.try_keep(conflict, members, annexes, now):
            return False
        self._given_up.add(conflict.claim)
        if loss is not None and not self._claims.is_tentative(conflict.claim, now):
            self._losses.append((now + REPORTED_FOR, loss))
        return True

    def _choose_ranges(
        self,
        members: Members,
        annexes: Annexes,
        shared: Mapping[NodeKey, Collection[Share]],
        wanted: Collection[Share],
        now: float,
    ) -> None:
        """`shared` has the networks that each member has published."""
        grant = members.table[self._own].certified.grant
        allowed = [share for share in wanted if shares.may_share(grant, share)]
        self.refused = frozenset(share.network for share in wanted) - {share.network for share in allowed}
        if not allowed:
            self.shares = ()
            return
        inherited = (each for each in shared.get(self._own, ()) if range_claim(each.range) not in self._given_up)
        held = [share for share in self.shares or inherited if share.range]
        kept = {share.range: share.location for share in held if self._keeps(share, members, annexes, shared, now)}
        self._lost_ranges |= {share.range for share in held if isinstance(share.range, int)} - kept.keys()
        others = {node: of_node for node, of_node in shared.items() if node != self._own}
        # The order counts: if the gateways of a site have several ranges, all take the first.
        ranges: dict[Range, Location] = {
            **shares.holders({**others, self._own: held}),
            **shares.holders(others),
            **kept,
        }
        if self.initial_sync.is_awaited:
            allowed = [share for share in allowed if share.location in kept.values()]
        chosen = shares.with_ranges(allowed, ranges, self._lost_ranges)
        self.shares = tuple(self._without_taken_range(share, ranges) for share in chosen)

    def _keeps(
        self, share: Share, members: Members, annexes: Annexes, shared: Mapping[NodeKey, Collection[Share]], now: float
    ) -> bool:
        """Whether this node keeps the range of one of its shares."""
        competitors = {
            node: other.location
            for node, of_node in shared.items()
            for other in of_node
            if node != self._own and other.range == share.range and other.location != share.location
        }
        claim = range_claim(share.range)
        # Another gateway of this site may hold the range for both.
        if not competitors or shares.holders({**shared, self._own: ()})[share.range] == share.location:
            return self._claims.try_keep(Conflict(claim, (), None), members, annexes, now)
        if all(each.range != share.range for each in shared.get(self._own, ())):
            # The others do not know the range of a share that is held back, so it lasts only until one takes it.
            return False
        winner = shares.holders({**shared, self._own: self._ranked((share,), shared)})[share.range]
        holder = min((node for node, location in competitors.items() if location == winner), default=None)
        part = shares.range_of(self._network, share)
        loss = problems.range_lost(share.network, part, members[holder or min(competitors)].record.name)
        return not self._gives_up(Conflict(claim, competitors, holder), members, annexes, loss, now)

    def _ranked(self, own: Collection[Share], shared: Mapping[NodeKey, Collection[Share]]) -> tuple[Share, ...]:
        """These shares of this node, with the seniority that the other members see."""
        seconds = {share.range: share.held_for for share in shared.get(self._own, ())}
        return tuple(replace(share, held_for=seconds.get(share.range, 0)) for share in own)

    def _without_taken_range(self, share: Share, ranges: Mapping[Range, Location]) -> Share:
        """A range that the user has chosen is not replaced by another. It is left out while another site has it."""
        if not isinstance(share.range, IPv4Network) or ranges.get(share.range, share.location) == share.location:
            return share
        self._lacks.append(problems.range_taken(share.network, share.range, ranges[share.range][0]))
        return replace(share, range=0)

    def _choose_number(self, facts: MeshFacts, wall: int, now: float) -> None:
        kept = facts.numbers.kept
        if self.number and not self._keeps_number(facts, now):
            if self.number == self.chosen.number:
                self.chosen.back_off(self._competitors(facts), now)
            self.number = 0
        knows_taken = self.taken_numbers is not None or not self.initial_sync.is_awaited
        if knows_taken and self.number != self.chosen.number and self.chosen.is_free(self._taken(facts), now):
            self._former_number, self.number = self.number, self.chosen.number
            self._claims.begin(number_claim(self.number), wall)
        if knows_taken and not self.number:
            drawn = ipv4.choose_number(self._own, self._former_number, self._taken(facts))
            self.number = drawn or ipv4.choose_number(self._own, 0, {*kept.values()})
            self._lacks += [] if self.number else [problems.ipv4_full(self._network)]
        # A rival that has the number for the moment gets no route, because the address is still this host's.
        self._numbers = kept.change(dict.fromkeys((self._own, *self._competitors(facts))))

    def _taken(self, facts: MeshFacts) -> Collection[int]:
        """The published numbers. A node in quarantine, or one whose certificate has ended, may be a member again."""
        publishers = facts.numbers.publishers
        return {*publishers, *self.taken_numbers} if self.taken_numbers else publishers

    def _competitors(self, facts: MeshFacts) -> list[NodeKey]:
        """The other members that have published this node's number."""
        publishers = facts.numbers.publishers.get(self.number, ())
        return sorted(node for node in publishers if node != self._own and node in facts.members)

    def _keeps_number(self, facts: MeshFacts, now: float) -> bool:
        members, annexes = facts.members, facts.annexes
        competitors = self._competitors(facts)
        holder = next((node for node in competitors if node in facts.numbers.kept), None)
        conflict = Conflict(number_claim(self.number), competitors, holder)
        if not competitors:
            return self._claims.try_keep(conflict, members, annexes, now)
        loss = problems.address_lost(self._network[self.number], members[holder or min(competitors)].record.name)
        # A chosen address is reported as taken, for as long as it is.
        return not self._gives_up(conflict, members, annexes, None if self.number == self.chosen.number else loss, now)

    @property
    def address(self) -> IPv4Interface | None:
        """This node's address, and the network of the mesh. None if this node needs none."""
        return IPv4Interface((self._network[self.number], self._network.prefixlen)) if self.number else None

    def beyond(self) -> tuple[IPv4Network, ...]:
        """The networks that are reached through other members, without their ranges."""
        return tuple(network for network in sorted(self._gateways) if not network.subnet_of(self._network))

    def addresses(self) -> Mapping[NodeKey, IPv6Network]:
        """The addresses of the other members, as mapped IPv6 prefixes."""
        (network, before), numbers = self._addressed, self._numbers
        changed = changed_keys(before, numbers) if network == self._network else {*before, *numbers}
        first = int(self._network.network_address)
        self._addresses = self._addresses.change(
            {node: ipv4.mapped_host(first + numbers[node]) if node in numbers else None for node in changed}
        )
        self._addressed = self._network, numbers
        return self._addresses

    def routes(self, exits: Collection[NodeKey]) -> tuple[Route, ...]:
        """The IPv4 networks that lie behind other members, as mapped IPv6 prefixes. `exits` are the exits in use."""
        return (
            *(Route(ipv4.mapped(network), node) for network, node in sorted(self._gateways.items())),
            *(Route(ipv4.ALL_IPV4, node) for node in exits if node in self._numbers),
        )


def _claims(number: int, own: Collection[Share]) -> set[str]:
    ranges = {range_claim(share.range) for share in own if share.range}
    return ranges | {number_claim(number)} if number else ranges
