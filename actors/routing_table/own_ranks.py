"""Chooses the ranks that this node publishes for its shared subnets (`smeg/model/routes/site_order.py`).

They are stored only in its annexes, so a restarted or restored node reads them back.
"""

from collections.abc import Collection
from ipaddress import IPv4Network

from smeg.documents.keys import NodeKey
from smeg.model.addressing import ipv4
from smeg.model.addressing.seniority import rank_key
from smeg.model.membership.initial_sync import InitialSync
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes.shares import Location, Share, may_share
from smeg.model.routes.site_order import FIRST_RANK, rank_for
from smeg.model.routes.withheld_offers import withheld_offers


class OwnRanks:
    """The ranks of the node `own` in one mesh."""

    def __init__(self, own: NodeKey) -> None:
        self._own = own
        self._ranks: dict[Location, int] = {}
        self._unranked: set[IPv4Network] | None = None
        """The subnets that the previous daemon has withheld without a rank. They are not new. None before `update`."""

    def update(self, facts: MeshFacts, configured: Collection[Share], initial_sync: InitialSync) -> None:
        """`configured` are the subnets that this node is to share, including those that it withholds."""
        grant = facts.members[self._own].certified.grant
        allowed = [share for share in configured if may_share(grant, share)]
        published = facts.router_ranks.get(self._own, {})
        networks = {share.network for share in allowed}
        if self._unranked is None:
            withheld = withheld_offers(facts.members, facts.annexes).get(self._own, {})
            self._unranked = {network for network in networks if ipv4.mapped(network) in withheld}
        self._unranked &= networks - {network for _, network in published}

        # A rank outlasts its share, which would count as first if a member saw it alone.
        shares = (*allowed, *facts.shares.get(self._own, ()))
        locations = {share.location for share in shares if not _is_mapped_to_itself(share)}
        if initial_sync.is_awaited:  # A new site has to know the others first.
            locations &= published.keys()

        # A rank never improves, because the published one may lag behind.
        self._ranks = {each: max(self._ranks.get(each, FIRST_RANK), self._rank(each, facts)) for each in locations}

    def _rank(self, location: Location, facts: MeshFacts) -> int:
        _, network = location
        if self._unranked and network in self._unranked:
            return FIRST_RANK
        return rank_for(self._own, location, facts.router_ranks)

    def published_values(self) -> dict[str, int]:
        return {rank_key(site, network): rank for (site, network), rank in self._ranks.items()}


def _is_mapped_to_itself(share: Share) -> bool:
    """Such a share, as that of a service address, is contested as a mapped subnet."""
    return share.mapped_subnet == share.network
