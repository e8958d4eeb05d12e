"""The worked examples of docs/internals/protocol.md are what the code computes."""

from itertools import permutations
from pathlib import Path

import pytest

from smeg.crdt.roster import Verdict
from smeg.documents.keys import NodeKey
from smeg.model.routes.load_balancing import DEFAULT_ROUTE, choose_exit
from tests.helpers.builders import WALL, MadeMesh, Node, NodeStore
from tests.membership.replicas import store_with

PAGE = Path(__file__).parents[1] / "docs/internals/protocol.md"
MESH = MadeMesh("conflict")
HUB = MESH.founder("hub")
NAS, LAPTOP, PI = (MESH.joined(name, MESH.invite(name), HUB) for name in ("nas", "laptop", "pi"))
PRINTER = MESH.joined("printer", MESH.invite("printer"), NAS)
NODES = (HUB, NAS, LAPTOP, PI, PRINTER)
WEST = ([HUB.record(2).raw], [MESH.evict(LAPTOP).raw])
EAST = ([LAPTOP.record(5).raw], [PI.leave(2).raw], PRINTER.documents())


def after(*messages: list[bytes]) -> NodeStore:
    store = store_with(HUB, NAS, LAPTOP, PI)
    for message in messages:
        assert store.take(message).changed
    return store


def row(title: str, store: NodeStore) -> str:
    clock, replica = store.replica.clock(), store.replica
    removes = [f"evict {node.label}" for node in NODES if replica.evictions(node.key)]
    removes += [f"{node.label} leaves at {leave.counter}" for node in NODES if (leave := replica.leaves.get(node.key))]
    counters = ", ".join(str(clock.get(node.key, 0)) for node in NODES)
    members = ", ".join(node.label for node in NODES if node.key in store.members)
    return f"| {title} | [{counters}] | {'; '.join(removes) or 'empty'} | {members} |"


@pytest.mark.slow
def test_the_conflict_merges_as_the_page_says_in_any_order() -> None:
    rows = {row("Before", after()), row("West", after(*WEST)), row("East", after(*EAST))}
    rows |= {row("Merged", after(*order)) for order in permutations((*WEST, *EAST))}
    assert rows - set(PAGE.read_text().splitlines()) == set()


def test_only_a_new_invitation_undoes_the_eviction_but_a_later_record_undoes_the_leave() -> None:
    def verdict(node: Node, counter: int) -> Verdict:
        return after(*WEST, *EAST, node.documents(counter)).roster.verdict(node.key, WALL)

    assert verdict(LAPTOP, 6) is Verdict.REMOVED
    assert verdict(MESH.joined("laptop", MESH.invite("laptop"), HUB, serial=2), 6) is Verdict.REMOVED
    assert verdict(MESH.joined("laptop", MESH.invite("new"), HUB, serial=2), 6) is Verdict.MEMBER
    assert verdict(PI, 3) is Verdict.MEMBER


def test_the_exits_share_the_nodes_as_the_page_says() -> None:
    nodes = [NodeKey(number.to_bytes(32)) for number in range(1000)]
    a, b, c = (NodeKey(name * 32) for name in (b"A", b"B", b"C"))
    before = {node: choose_exit(node, DEFAULT_ROUTE, {a: 1, b: 1, c: 2}) for node in nodes}
    without_a = {node: choose_exit(node, DEFAULT_ROUTE, {b: 1, c: 2}) for node in nodes}
    assert all(without_a[node] == exit_ for node, exit_ in before.items() if exit_ != a)
    rows = {
        f"| {title} | {' | '.join(str(list(chosen.values()).count(exit_)) for exit_ in (a, b, c))} |"
        for title, chosen in (("All up", before), ("A has failed", without_a))
    }
    assert rows - set(PAGE.read_text().splitlines()) == set()
