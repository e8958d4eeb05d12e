"""The membership core of a node that has just joined: it reports the first other member at once, and all others
together."""

from __future__ import annotations

from random import Random

from smeg import messages as m
from smeg.membership.core import Membership
from smeg.membership.ledger import Ledger
from smeg.wire import Word, pack
from tests.builders import VERIFIER, WALL, MadeMesh

MESH = MadeMesh("first company")
OWN, *OTHERS = (MESH.founder(f"member {number}") for number in range(4))


def test_a_lone_node_announces_its_first_members_at_once_and_the_rest_later() -> None:
    ledger = Ledger(MESH.id, VERIFIER)
    made = Membership(
        MESH.id, OWN.key, OWN.identity, OWN.curve, ledger, Random(1), lambda: WALL, 1e6, tuple(OWN.documents())
    )
    made.begin(0.0)
    told = []
    for other in OTHERS:
        payload = pack(Word.DOCUMENTS, other.documents())
        out = made.handle(m.Received(MESH.id, m.Channel.MEMBERSHIP, None, b"", payload), 1.0)
        told.append([len(message.members) for message in out if isinstance(message, m.MembersChanged)])
    assert told == [[2], [], []]
    assert [len(message.members) for message in made.settle(1.0) if isinstance(message, m.MembersChanged)] == [4]
