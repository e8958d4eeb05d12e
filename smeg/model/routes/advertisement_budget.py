"""Selects the route advertisements that a bridge publishes when not all fit, by hierarchical round robin.

A malicious member could invent hundreds of meshes and advertise routes into them, and a bridge can re-advertise only a
limited number. So the budget is divided equally among the neighbours, and again at each hop where routes branch. A node
that advertises too much, or pretends that nodes beyond it do, only exhausts its own share.
"""

from collections.abc import Iterable, Mapping
from ipaddress import IPv6Network
from itertools import chain, zip_longest

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.model.routes.advertised_routes import Advertisement, memberships

Certificates = Mapping[tuple[str, NodeKey], tuple[bytes, ...]]
"""Certificates by mesh and node. They prove that the node is a member of the mesh."""


class Selection(Struct, frozen=True):
    advertisements: Mapping[IPv6Network, Advertisement]
    foreign_proofs: Certificates
    """The certificates for the hops of these advertisements."""
    left_out: int
    """The number of advertisements that exceed the budget."""


def select_advertisements(
    into: str, advertisements: Mapping[IPv6Network, Advertisement], foreign_proofs: Certificates, max_annexes: int
) -> Selection:
    """Select the advertisements for the mesh `into` that fit into `max_annexes` annexes.
    Each advertisement takes one, and so does each certificate in `foreign_proofs` that it needs."""
    selected: dict[IPv6Network, Advertisement] = {}
    proofs: dict[tuple[str, NodeKey], tuple[bytes, ...]] = {}
    certificates: set[bytes] = set()
    shortest_first = sorted(advertisements.values(), key=lambda each: (each.length, each.prefix))
    for advertisement in _round_robin(shortest_first, depth=1):
        needed = _proofs_for(advertisement, into, foreign_proofs)
        new_certificates = set(chain.from_iterable(needed.values())) - certificates
        annexes_used = len(selected) + len(certificates)
        annexes_needed = 1 + len(new_certificates)
        if annexes_used + annexes_needed <= max_annexes:
            selected[advertisement.prefix] = advertisement
            proofs |= needed
            certificates |= new_certificates
    return Selection(selected, proofs, len(advertisements) - len(selected))


def _proofs_for(advertisement: Advertisement, into: str, foreign_proofs: Certificates) -> Certificates:
    """The entries of `foreign_proofs` that the hops of an advertisement need."""
    needed = {}
    for route in advertisement.routes:
        for membership in memberships(route, into):
            if membership in foreign_proofs:
                needed[membership] = foreign_proofs[membership]
    return needed


def _round_robin(advertisements: list[Advertisement], depth: int) -> Iterable[Advertisement]:
    """Order the advertisements fairly among their branches. All their routes share the last `depth` hops, which are the
    nearest to this node."""
    ending_here = [advertisement for advertisement in advertisements if advertisement.length == depth]
    branches: dict[NodeKey, list[Advertisement]] = {}
    for advertisement in advertisements:
        if advertisement.length > depth:
            hop_beyond = advertisement.routes[0].hops[-depth - 1]
            branches.setdefault(hop_beyond.node, []).append(advertisement)

    ordered_branches = [_round_robin(branch, depth + 1) for _, branch in sorted(branches.items())]
    interleaved: list[Advertisement] = []
    for one_of_each_branch in zip_longest(*ordered_branches):  # A branch that has run out gives None.
        interleaved += [advertisement for advertisement in one_of_each_branch if advertisement is not None]
    return ending_here + interleaved
