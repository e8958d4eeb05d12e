"""Describes one node's next hop to each other member of its mesh."""

from collections.abc import Mapping
from collections.abc import Set as AbstractSet

from msgspec import Struct, field

from smeg.documents.keys import NodeKey


class Hops(Struct, frozen=True):
    neighbours: AbstractSet[NodeKey]
    """The members that are WireGuard peers of this node. Dead clients are included, but get no packets."""
    to: Mapping[NodeKey, NodeKey]
    """Member → the neighbour whose tunnel gets its packets: the member itself, or a relay that decrypts."""
    default: NodeKey | None = None
    """The neighbour that gets the packets to all other members. Only clients with relays that decrypt have one."""
    relayed: Mapping[NodeKey, NodeKey] = field(default_factory=dict)
    """Member → the neighbour that forwards the encrypted packets of this node's tunnel with the member."""

    def via(self, member: NodeKey) -> NodeKey | None:
        """The far end of the tunnel that encrypts the packets to a member, and to the prefixes routed through it."""
        return self.to.get(member, self.default)

    def first_hop(self, member: NodeKey) -> NodeKey | None:
        """The neighbour to which the encrypted packets are sent: the far end of their tunnel, or its relay."""
        hop = self.via(member)
        return self.relayed.get(hop, hop) if hop is not None else None
