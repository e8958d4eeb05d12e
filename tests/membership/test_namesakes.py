"""A new member does not take over a name: the member that had it first keeps it, on every node."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.crdt.name_conflicts import NameConflictCheck, name_keepers
from smeg.dns.index import MeshNames
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.documents.records import OwnRecord, Restriction
from smeg.model.membership.members import Members
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from smeg.wire.versions import VERSION
from tests.helpers.builders import QUICK, MadeMesh, NodeStore

HOME = MadeMesh("home")
NODES = [HOME.founder(f"n{number}") for number in range(5)]


def members(before: list[set[int]], name: str = "web") -> Members:
    """Members that share one name. `before`: for each of them, the members that had the name earlier, according to its
    record."""
    store = NodeStore(HOME.id)
    for node, earlier in zip(NODES, before, strict=False):
        own = OwnRecord(name, earlier_holders=tuple(sorted(NODES[one].key for one in earlier)))
        store.take([*node.certificates, node.record(1, own).raw])
    return Members.of(dict(store.members.items()))


def leads_to(everybody: Members, *dead: int) -> list[int]:
    names = MeshNames()
    names.set_members(everybody)
    names.set_pruned(frozenset(NODES[one].key for one in dead))
    return sorted([node.key for node in NODES].index(key) for key in names.members_named("web"))


def test_the_first_keeps_the_name_while_it_is_offline() -> None:
    everybody = members([set(), {0}, {0}])
    assert leads_to(everybody) == [0]
    assert leads_to(everybody, 1) == [0]
    assert leads_to(everybody, 0) == [0]


def with_first(everybody: Members, protocol: int = VERSION, ends: int | None = None) -> Members:
    first = everybody[NODES[0].key]
    record = replace(first.record, protocol=protocol)
    return everybody.change({first.key: replace(first, record=record, restriction=Restriction(ends=ends))})


@pytest.mark.parametrize("change", [{"protocol": 12}, {"protocol": 6}, {"ends": 2**32}])
def test_a_temporary_member_or_one_from_before_2_0_yields_while_it_is_offline(change: dict[str, int]) -> None:
    everybody = with_first(members([set(), {0}]), **change)
    assert leads_to(everybody) == [0]
    assert leads_to(everybody, 0) == [1]


def test_a_newcomer_also_lists_the_successor_of_a_holder_that_yields() -> None:
    everybody = with_first(members([set(), {0}, set()]), protocol=12)
    listed = NameConflictCheck(NODES[2].key).poll("web", everybody, Schedule(60))
    assert set(listed or ()) == {NODES[0].key, NODES[1].key}


def test_members_share_a_name_if_no_record_orders_them() -> None:
    assert leads_to(members([{1}, {0}, {0, 1}])) == [0, 1]
    assert leads_to(members([set(), set()])) == [0, 1]


def test_the_address_of_the_first_has_its_name_and_that_of_another_its_id() -> None:
    names = MeshNames()
    names.set_members(members([set(), {0}]))
    first, second = NODES[0].key, NODES[1].key
    assert (names.canonical(first), names.canonical(second)) == ("web", node_id(second))


def test_a_renamed_node_lists_an_earlier_namesake_at_once_and_never_a_namesake_that_joins_afterwards() -> None:
    check = NameConflictCheck(NODES[1].key)
    check.resume("db", 0.0)
    before, after = members([set(), set()]), members([set(), {0}, set()])
    listed = [check.poll("web", known, Schedule(now)) for now, known in ((60, before), (61, after), (65, after))]
    assert listed == [(NODES[0].key,)] * 3


@QUICK
@given(st.lists(st.sets(st.integers(0, 4), max_size=4), min_size=1, max_size=5), st.randoms())
def test_a_name_leads_to_somebody_whatever_records_say_and_in_whatever_order(before: list[set[int]], random) -> None:  # type: ignore[no-untyped-def]
    everybody = members(before)
    keys: list[NodeKey] = list(everybody)
    found = name_keepers(everybody, keys)
    assert found
    random.shuffle(keys)
    assert sorted(name_keepers(everybody, keys)) == sorted(found)
