"""A mesh with every kind of record and remove, from which property tests draw their documents."""

from dataclasses import dataclass
from functools import cache

from smeg.documents.certificates import Role
from smeg.documents.records import OwnRecord
from smeg.documents.signing import Document
from tests.helpers.builders import WALL, MadeMesh, Node, grant


@dataclass(frozen=True)
class Universe:
    """A mesh in which almost everything has happened: overused invites, evicts, leaves, rejoins, double counters."""

    mesh: MadeMesh
    nodes: tuple[Node, ...]
    """One entry for each membership. So a node that left and rejoined is in it twice."""
    statements: tuple[tuple[Document, tuple[bytes, ...]], ...]
    """Records and removes, each with all certificates that it needs."""

    def by_credential(self) -> dict[bytes, Node]:
        return {node.credential: node for node in self.nodes}


@cache
def universe() -> Universe:
    mesh = MadeMesh("universe")
    founder, second = mesh.founder("founder"), mesh.founder("second", serial=3)
    one, three, late = mesh.invite("one"), mesh.invite("three", uses=3), mesh.invite("late", uses=9)
    client = grant(Role.CLIENT)
    a1, a2 = mesh.joined("a1", one, founder), mesh.joined("a2", one, second)
    a3 = mesh.joined("a3", one, a1)
    b1, b2 = mesh.joined("b1", three, founder), mesh.joined("b2", three, a1)
    b3, b4 = mesh.joined("b3", three, b2, given=client), mesh.joined("b4", three, b2)
    ghost = mesh.joined("ghost", late, b1)
    c1 = mesh.joined("c1", late, ghost)
    c2 = mesh.joined("c2", late, c1)
    short = mesh.joined("short", late, second, given=grant(expires=WALL + 10))
    back, again = mesh.joined("b2", late, founder, serial=5), mesh.joined("a1", late, second, serial=4)
    usurper = mesh.joined("usurper", late, second, stolen=b2)
    old = mesh.joined("old", late, second, proven=False)
    older = mesh.joined("older", late, founder, stolen=old)
    renewed = mesh.renewed(a2), mesh.renewed(b1), mesh.renewed(c1, WALL + 5), mesh.rekeyed(b3), mesh.rekeyed(b4)
    nodes = (*renewed, founder, second, a1, a2, a3, b1, b2, b3, b4, c1, c2, short, back, again, usurper, old, older)
    other = OwnRecord("twin")
    documents: list[tuple[Document, Node]] = []
    for node in nodes:
        documents += [(node.record(counter + node.serial), node) for counter in (0, 1, 3)]
        documents.append((node.record(1 + node.serial, other), node))
    documents += [(node.leave(2, serial), node) for node, serial in ((a2, 1), (b1, 1), (b3, 1), (b1, 7), (second, 3))]
    documents += [(back.leave(9), back), (again.leave(6), again)]
    documents += [(mesh.evict(b1), b1), (mesh.evict(b1, [ghost]), b1), (mesh.evict(a1, [b2]), a1), (mesh.evict(a2), a2)]
    documents += [(mesh.evict(a1, [], 4), again), (mesh.evict(second), second), (mesh.evict(b4), b4)]
    documents += [(mesh.evict(b3, [b1, b4], closed=True), b3), (mesh.evict(b3, [b2], 6, closed=True), b3)]
    documents += [(mesh.evict(c2, [ghost, back], closed=True), c2)]
    documents += [
        (mesh.lasting_evict(node, kept, closed=True), node) for node, kept in ((b3, [b2, b4]), (c1, [c2, again]))
    ]
    documents += [(mesh.lasting_evict(a1, [b2, a3]), a1), (mesh.lasting_evict(again, [b2]), again)]
    confirmed = [*mesh.confirm((b2, b3, a1)), *mesh.confirm((b4, a3), serial=2)]
    documents += [(document, founder) for document in (*confirmed, mesh.cancel(three, (b1, b4)))]
    return Universe(mesh, nodes, tuple((document, tuple(node.certificates)) for document, node in documents))
