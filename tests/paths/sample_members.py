"""The peers and clients of a small mesh, for tests of the paths between them."""

from collections.abc import Sequence
from functools import cache

from hypothesis import strategies as st

from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member, OwnRecord
from smeg.model.membership.members import Members
from smeg.paths.view import View
from tests.helpers.builders import MadeMesh, NodeStore, grant, without_net_raw

MESH = MadeMesh("carriers")
PEERS = 6
CLIENTS = 5
NOBODY: frozenset[NodeKey] = frozenset()


@cache
def everybody() -> Members:
    """Some peers, and some clients behind NAT. No client has chosen a relay."""
    invite = MESH.invite("clients", uses=CLIENTS, given=grant(Role.CLIENT))
    founders = [MESH.founder(f"peer {number}") for number in range(PEERS)]
    clients = [
        MESH.joined(f"client {number}", invite, founders[0], given=grant(Role.CLIENT)) for number in range(CLIENTS)
    ]
    store = NodeStore(MESH.id)
    for number, node in enumerate((*founders, *clients)):
        places = (Endpoint("192.0.2.1", 51820 + number),) if node in founders else ()
        store.take([*node.certificates, node.record(1, OwnRecord(node.label, (), places)).raw])
    assert len(store.members) == PEERS + CLIENTS
    return store.members


def peers() -> list[NodeKey]:
    return list(everybody().rings.peers)


def clients() -> list[NodeKey]:
    return list(everybody().rings.clients)


def no_endpoints(members: Sequence[Member]) -> list[None]:
    return [None for _ in members]


def first_endpoint(members: Sequence[Member]) -> list[Endpoint | None]:
    return [next(iter(member.record.wireguard), None) for member in members]


ALL_DECRYPT = without_net_raw(everybody(), everybody())
"""A mesh in which all relays decrypt."""
SOME = st.frozensets(st.integers(0, PEERS + CLIENTS - 1))
ANY_RELAYS = st.one_of(
    st.just(everybody()), st.just(ALL_DECRYPT), SOME.map(lambda some: without_net_raw(everybody(), keys(some)))
)


def keys(numbers: frozenset[int]) -> frozenset[NodeKey]:
    return frozenset([*peers(), *clients()][number] for number in numbers)


def view_of(own: NodeKey) -> View:
    return View(MESH.id, own, everybody(), NOBODY, (), 51820, 1420, 25)
