"""Keeps this node's new subnets from taking the site or the addresses of another router, in one mesh.

By longest prefix match, a narrower subnet would take addresses from an earlier, wider one. So it is *blocked*, unless
an admin has given this node the tag `NESTING_TAG`. A blocked subnet is not even published as withheld, because members
would keep its addresses for it. What this node has published stays, so a wider subnet that comes later ends nothing.

Prefixes are IPv4-mapped here. Only IPv4 subnets have sites.
"""

from collections.abc import Iterator
from ipaddress import IPv4Network, IPv6Network

from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.addressing.ipv4 import ALL_IPV4, mapped, unmapped
from smeg.model.addressing.seniority import default_site_key
from smeg.model.default_site import default_site, is_service, needs_mark
from smeg.model.membership.annex_table import authors
from smeg.model.membership.initial_sync import InitialSync
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes import problems
from smeg.model.routes.advertised_routes import may_advertise
from smeg.model.routes.advertisement_labels import is_for_routes, originated_networks
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import PrefixFilter, RoutePolicy
from smeg.model.routes.shares import NESTING_TAG, NOT_MAPPED, Share
from smeg.model.routes.withheld_offers import unserved_subnets, withheld_offers
from smeg.model.settings.tags import merged_tags
from smeg.util.replacing import replace


class SubnetChecks:
    """The checks of the node `own`."""

    def __init__(self, own: NodeKey) -> None:
        self._own = own
        self.shares: tuple[Share, ...] = ()
        """The configured IPv4 subnets that are not blocked, with their sites in this mesh."""
        self.blocked: set[IPv6Network] = set()
        self.marks: dict[str, int] = {}
        """The marks of `default_site.py`, to be published."""
        self.problems: list[Problem] = []
        self._published: set[IPv6Network] = set()
        self._published_mapped: set[IPv6Network] = set()
        """Both are remembered, because withholding moves a subnet between two annexes, which may arrive separately."""

    def update(
        self, facts: MeshFacts, policy: RoutePolicy, exports: PrefixFilter, initial_sync: InitialSync, mesh_name: str
    ) -> None:
        self.blocked = set()
        self.marks = {}
        self.problems = []
        self._remember_published(facts, policy)
        own = facts.members[self._own]

        def is_allowed(prefix: IPv6Network) -> bool:
            """The others are not offered anyway, and have their own problems."""
            return exports.permits(unmapped(prefix)) and may_advertise(own.certified.grant, prefix)

        new = set(filter(is_allowed, policy.offers - self._published - {DEFAULT_ROUTE}))
        if initial_sync.is_awaited:  # A new subnet has to know the others first.
            self.blocked = new

        for prefix in sorted((new & policy.behind) - self.blocked):
            self._check_ipv6_subnet(prefix, policy, facts, mesh_name)

        shares = []
        for configured in policy.shares:
            if mapped(configured.network) in self.blocked:
                continue
            share = configured
            if share.network in policy.without_site:
                share = self._with_default_site(share, facts)
            if is_allowed(mapped(share.network)):
                self._check_real_subnet(share, facts, mesh_name)
            if mapped(share.network) not in self.blocked:
                shares.append(self._with_checked_mapped_subnet(share, facts, mesh_name))
        self.shares = tuple(shares)

    def foresee(
        self, wanted: Share | IPv6Network, facts: MeshFacts, policy: RoutePolicy, mesh_name: str
    ) -> Problem | None:
        """The problem that `update` would find once this node may share `wanted`. Call it on a new object."""
        self._remember_published(facts, policy)
        if isinstance(wanted, Share):
            self._check_real_subnet(wanted, facts, mesh_name)
            self._with_checked_mapped_subnet(wanted, facts, mesh_name)
        elif wanted not in self._published:
            self._check_ipv6_subnet(wanted, policy, facts, mesh_name)
        return next(iter(self.problems), None)

    def _check_ipv6_subnet(self, prefix: IPv6Network, policy: RoutePolicy, facts: MeshFacts, mesh_name: str) -> None:
        if holder := self._ipv6_holder(prefix, policy, facts):
            own_name = facts.members[self._own].record.name
            self._block(prefix, problems.subnet_nested(prefix, *holder, mesh_name, own_name))

    def _remember_published(self, facts: MeshFacts, policy: RoutePolicy) -> None:
        self._published &= policy.offers
        self._published_mapped &= set(_chosen_mapped_subnets(policy.shares))
        if not policy.offers:
            return

        own_annexes = {self._own: facts.annexes.get(self._own, {})}
        unserved = unserved_subnets(facts.members, own_annexes).get(self._own, {})
        self._published.update(
            originated_networks(self._own, own_annexes[self._own]),
            withheld_offers(facts.members, own_annexes).get(self._own, {}),
            unserved,
            (mapped(network) for _, network in facts.router_ranks.get(self._own, {})),
        )
        self._published_mapped.update(unserved, _chosen_mapped_subnets(facts.shares.get(self._own, ())))

    def _block(self, prefix: IPv6Network, problem: Problem) -> None:
        self.blocked.add(prefix)
        self.problems.append(problem)

    def _with_default_site(self, share: Share, facts: MeshFacts) -> Share:
        site = default_site(self._own, share.site, facts)
        if needs_mark(self._own, site, facts):
            self.marks[default_site_key(site)] = 1
        return replace(share, site=site)

    def _check_real_subnet(self, share: Share, facts: MeshFacts, mesh_name: str) -> None:
        prefix = mapped(share.network)
        if any(share.location in locations for locations in facts.router_ranks.values()):
            return  # This router, or another one of its site, shares it already.
        if is_service(share.site, facts):
            self._block(prefix, problems.site_is_service(share.network, share.site))
        elif prefix not in self._published and not self._may_nest(facts):
            # An equal subnet takes nothing, because it ranks behind the first site.
            wider = [each for each in self._of_other_sites(share, facts) if _is_narrower(share.network, each[0])]
            if wider:
                own_name = facts.members[self._own].record.name
                self._block(prefix, problems.subnet_nested(share.network, *max(wider), mesh_name, own_name))

    def _with_checked_mapped_subnet(self, share: Share, facts: MeshFacts, mesh_name: str) -> Share:
        """Drop a new mapped subnet that would take addresses. `MeshIpv4` resolves conflicts between equal ones."""
        chosen = share.mapped_subnet
        if not isinstance(chosen, IPv4Network) or mapped(chosen) in self._published_mapped:
            return share
        if facts.sites.mapped_subnets.get(share.location) == chosen:
            return share  # Another router of the site has it already.

        for locations in facts.router_ranks.values():
            for site, network in locations:
                if network == chosen and (site, network) != share.location:
                    self.problems.append(problems.mapped_subnet_is_real(share.network, chosen, site))
                    return replace(share, mapped_subnet=NOT_MAPPED)

        wider = [each for each in self._of_other_sites(share, facts) if _is_narrower(chosen, each[0])]
        if wider and not self._may_nest(facts):
            own_name = facts.members[self._own].record.name
            self.problems.append(problems.subnet_nested(chosen, *max(wider), mesh_name, own_name))
            return replace(share, mapped_subnet=NOT_MAPPED)
        return share

    def _of_other_sites(self, share: Share, facts: MeshFacts) -> Iterator[tuple[IPv4Network, str]]:
        """The real and mapped subnets that other routers have at other sites, each with the name of its router."""
        for node, locations in facts.router_ranks.items():
            name = facts.members[node].record.name
            for site, network in locations:
                if node == self._own or site == share.site:
                    continue
                yield network, name
                if mapped_subnet := facts.sites.mapped_subnets.get((site, network)):
                    yield mapped_subnet, name

    def _ipv6_holder(
        self, prefix: IPv6Network, policy: RoutePolicy, facts: MeshFacts
    ) -> tuple[IPv6Network, str] | None:
        """The wider subnet from which `prefix` would take addresses without approval, and the name of its router."""
        routers = {subnet: node for node, subnet in _ipv6_subnets(facts) if node != self._own}
        if prefix in routers or self._may_nest(facts):  # All routers of an IPv6 subnet are redundant.
            return None
        wider = max((subnet for subnet in routers if prefix.subnet_of(subnet)), default=None)
        if wider is None or wider in policy.behind:
            return None
        return wider, facts.members[routers[wider]].record.name

    def _may_nest(self, facts: MeshFacts) -> bool:
        return NESTING_TAG in merged_tags(facts.members[self._own], facts.settings.merged_states).tags


def _is_narrower(network: IPv4Network, other: IPv4Network) -> bool:
    return network != other and network.subnet_of(other)


def _chosen_mapped_subnets(shares: tuple[Share, ...]) -> Iterator[IPv6Network]:
    return (mapped(share.mapped_subnet) for share in shares if isinstance(share.mapped_subnet, IPv4Network))


def _ipv6_subnets(facts: MeshFacts) -> Iterator[tuple[NodeKey, IPv6Network]]:
    """The IPv6 subnets of all routers, even of those that are offline, or do not advertise them now."""
    withheld = withheld_offers(facts.members, facts.annexes)
    unserved = unserved_subnets(facts.members, facts.annexes)
    for node in sorted({*authors(facts.annexes, is_for_routes), *withheld, *unserved}):
        if node not in facts.members:
            continue
        grant = facts.members[node].certified.grant
        for subnet in (
            *originated_networks(node, facts.annexes[node]),
            *withheld.get(node, ()),
            *unserved.get(node, ()),
        ):
            if subnet != DEFAULT_ROUTE and not subnet.subnet_of(ALL_IPV4) and may_advertise(grant, subnet):
                yield node, subnet
