"""IPv4 in one mesh: this node's address, the addresses of the others, and the networks that members share.

Unless an admin has given all members IPv4 addresses, a member has one only while it uses an exit for IPv4 or is one, or
while any member shares a network or asks for IPv4.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Mapping
from ipaddress import IPv4Interface, IPv4Network, IPv6Network

from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model import ipv4, shares
from smeg.model.members import Members, Ranks
from smeg.model.route_policy import PrefixFilter
from smeg.model.shares import Share

TAKEOVER_DELAY = 3.0
"""seconds for which a member's daemon may be down before another member takes over its shared networks. A restart is
quicker, and then no connection is reset."""
Annexes = Mapping[NodeKey, Mapping[str, Annex]]


class MeshIpv4:
    """`own` is this node."""

    def __init__(self, mesh: str, own: NodeKey) -> None:
        self._own = own
        self._network = ipv4.network_of(mesh).network
        self.number = 0
        """The number of this node's address; 0 if it needs none."""
        self.shares: tuple[Share, ...] = ()
        """The networks that this node is to share, with their ranges."""
        self.offered: tuple[Share, ...] = ()
        """The `shares` that it publishes."""
        self.imports = PrefixFilter()
        """The user's filter for the networks of other members."""
        self.refused: frozenset[IPv4Network] = frozenset()
        """The networks that it should share, but that its certificate does not allow."""
        self._published: Mapping[NodeKey, int] = {}
        """The numbers that members have published, cached for `_ranks` and `_annexes`."""
        self._ranks: Ranks | None = None
        self._annexes: Annexes = {}
        self._numbers: Mapping[NodeKey, int] = {}
        """The numbers of the other members. Empty if this node has no address."""
        self._gateways: Mapping[IPv4Network, NodeKey] = {}
        """The member that leads to each shared network."""
        self._down_since: dict[NodeKey, float] = {}
        """The members whose daemon is down while their host is up."""
        self.next_takeover: float | None = None
        """When `update` has to be called again, because of such a member."""

    def set_down(self, down: Collection[NodeKey], now: float) -> None:
        self._down_since = {node: self._down_since.get(node, now) for node in down}

    def update(
        self,
        mesh: ipv4.MeshNetwork,
        members: Members,
        annexes: Annexes,
        pruned: Collection[NodeKey],
        wanted: Collection[Share],
        needed: bool,
        now: float,
    ) -> tuple[bool, bool]:
        """Choose this node's address and ranges, and the gateway to each shared network.

        `wanted` are the networks that this node is to share now. `needed`: it needs an address in any case. Returns
        whether its annexes have changed, and whether the routes have changed."""
        own_before = self.number, self.shares
        routes_before = self._network, self._numbers, self._gateways
        self._network = mesh.network
        shared = self._choose_ranges(members, annexes, wanted)
        if needed or mesh.for_all or self.shares or shares.is_ipv4_wanted(members, annexes):
            self._choose_number(members, annexes)
        else:
            self.number = 0
            self._numbers = {}
        takeovers = {node: since + TAKEOVER_DELAY for node, since in self._down_since.items() if node in shared}
        stopped = {node for node, at in takeovers.items() if at <= now}
        self.next_takeover = min((at for at in takeovers.values() if at > now), default=None)
        self._gateways = shares.routes(
            mesh.network, self._own, shared, lambda node: node not in pruned, self._gateways, stopped
        )
        self._gateways = {network: node for network, node in self._gateways.items() if self._accepts(network)}
        return own_before != (self.number, self.shares), routes_before != (self._network, self._numbers, self._gateways)

    def _accepts(self, network: IPv4Network) -> bool:
        """The filter is not about the mesh's own network: a range in it takes no address away from this host."""
        return network.subnet_of(self._network) or self.imports.passes(network)

    def hold_back(self, prefixes: Container[IPv6Network]) -> bool:
        """Offer all `shares` but these, which are mapped prefixes. Returns whether that changes anything."""
        before = self.offered
        self.offered = tuple(share for share in self.shares if ipv4.mapped(share.network) not in prefixes)
        return before != self.offered

    def _choose_ranges(
        self, members: Members, annexes: Annexes, wanted: Collection[Share]
    ) -> dict[NodeKey, tuple[Share, ...]]:
        """Returns the networks that each member shares, including this node."""
        shared = shares.shares(members, annexes)
        if self.shares:
            shared[self._own] = self.offered
        ranges = shares.holders(shared)
        for share in self.shares:
            # The others do not know the range of a share that is held back, so it lasts only until one takes it.
            ranges.setdefault(share.range, share.location)
        ranges.pop(0, None)
        grant = members.table[self._own].certified.grant
        allowed = [share for share in wanted if shares.may_share(grant, share)]
        self.refused = frozenset(share.network for share in wanted) - {share.network for share in allowed}
        self.shares = shares.with_ranges(allowed, ranges)
        return shared | {self._own: self.shares}

    def _choose_number(self, members: Members, annexes: Annexes) -> None:
        if self._ranks is not members.ranks or self._annexes is not annexes:
            self._ranks = members.ranks
            self._annexes = annexes
            self._published = ipv4.numbers(members, annexes)
        numbers = dict(self._published)
        held = numbers.pop(self._own, 0) or self.number
        self.number = ipv4.choose(self._own, held, numbers.values())
        self._numbers = numbers

    @property
    def address(self) -> IPv4Interface | None:
        """This node's address, and the network of the mesh. None if this node needs none."""
        return IPv4Interface((self._network[self.number], self._network.prefixlen)) if self.number else None

    def beyond(self) -> tuple[IPv4Network, ...]:
        """The networks that are reached through other members, without their ranges."""
        return tuple(network for network in sorted(self._gateways) if not network.subnet_of(self._network))

    def routes(self, exits: Collection[NodeKey]) -> tuple[Route, ...]:
        """The IPv4 prefixes that lead to other members, as mapped IPv6 prefixes. `exits` are the exits in use."""
        first = int(self._network.network_address)
        return (
            *(Route(ipv4.mapped_host(first + number), node) for node, number in self._numbers.items()),
            *(Route(ipv4.mapped(network), node) for network, node in sorted(self._gateways.items())),
            *(Route(ipv4.EVERYTHING, node) for node in exits if node in self._numbers),
        )
