"""Describes a mesh as a sender of alerts sees it at one moment."""

from functools import cached_property

from msgspec import Struct

from actors.alerts.selection import Selection
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members
from smeg.model.provider_states import provider_states


class MeshState(Struct, frozen=True, dict=True):
    """A mesh's members and their liveness, as this node sees them."""

    name: str
    own: NodeKey
    facts: m.FactsChanged
    liveness: m.LivenessChanged
    is_isolated: bool
    wall: int
    """When this was seen, in Unix time."""

    @property
    def members(self) -> Members:
        return self.facts.members.with_hidden

    @property
    def is_usable(self) -> bool:
        """Without all documents, members seem to have left. To a node that is no member, all of them seem offline."""
        return self.own in self.members and not self.facts.members.initial_sync.is_awaited

    @property
    def failed(self) -> frozenset[NodeKey]:
        """A metered client leaves pruning to its peers, so without any it has only its own timeouts."""
        if self.is_isolated:
            return self.liveness.pruned | self.liveness.timed_out_peers
        return self.liveness.pruned

    @cached_property
    def hears_most_members(self) -> bool:
        """Most of those besides this node and one that has failed. Then this node is not the one that is offline."""
        if self.is_isolated:
            return False
        # A metered client seems alive for minutes after this node has last heard it.
        others = frozenset(self.members) - self.members.metered - self.liveness.hidden - {self.own}
        heard = others - self.liveness.offline
        return bool(heard) and 2 * len(heard) >= len(others)

    def served(self, absent: frozenset[NodeKey]) -> frozenset[str]:
        """The services that have a healthy provider besides the `absent` members."""
        states = provider_states(self.facts.facts, absent)
        served = set()
        for name, providers in states.items():
            if any(provider.state == "healthy" for provider in providers):
                served.add(name)
        return frozenset(served)

    @property
    def selection(self) -> Selection:
        return Selection(self.members, self.facts.facts, self.own)
