"""The table of members: everything derived from it is the same, whatever changes led to it."""

from functools import cache

from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.membership.members import Members, Ranks
from smeg.util.replacing import replace
from tests.helpers.builders import QUICK, MadeMesh, NodeStore, grant

KEYS = st.sets(st.integers(0, 60).map(lambda number: NodeKey(bytes([number]) * 32)), max_size=30)


def ranks(keys: set[NodeKey]) -> Ranks:
    return Ranks.of(tuple(sorted(keys)))


def bits(of: set[NodeKey], among: Ranks) -> int:
    return sum(1 << rank for rank, key in enumerate(among.keys) if key in of)


@QUICK
@given(KEYS, KEYS, KEYS)
def test_a_set_of_ranks_means_the_same_members_in_another_list(
    before: set[NodeKey], after: set[NodeKey], chosen: set[NodeKey]
) -> None:
    old, new = ranks(before), ranks(after)
    assert new.since(old).translate(bits(chosen & before, old)) == bits(chosen & before & after, new)


@QUICK
@given(KEYS, KEYS)
def test_a_list_that_was_changed_step_by_step_is_the_list_of_the_same_keys(
    before: set[NodeKey], after: set[NodeKey]
) -> None:
    assert ranks(before).change(sorted(after - before), before - after) is ranks(after)


@cache
def everybody() -> tuple[Member, ...]:
    """Four members that may be peers, and one whose certificate says that it is a client."""
    mesh, store = MadeMesh("roles"), NodeStore(MadeMesh("roles").id)
    for number in range(5):
        store.take(mesh.founder(f"n{number}", given=grant(Role.CLIENT if number == 4 else Role.PEER)).documents())
    return tuple(sorted(store.members.values(), key=lambda member: member.certified.role))


WORDS = st.one_of(st.none(), st.tuples(st.sampled_from(["", "", "udp"]), st.sampled_from([1, 2, 2, 2])))
"""The fields of a member's record: why it is a client, and its version of gossip. None if it is no member."""


@QUICK
@given(st.lists(st.dictionaries(st.integers(0, 4), WORDS, min_size=1), max_size=8))
def test_a_member_that_steps_back_is_a_client_unless_no_peer_would_be_left(
    steps: list[dict[int, object]],
) -> None:
    members, now = Members(), dict[int, Member]()
    for step in steps:
        changed: dict[NodeKey, Member | None] = {}
        for number, words in step.items():
            before = everybody()[number]
            now.pop(number, None)
            changed[before.key] = None
            if words is not None:
                record = replace(before.record, client=words[0], protocol=words[1])  # type: ignore[index]
                changed[before.key] = now[number] = replace(before, record=record)
        members = members.change(changed)
        able = [member for member in now.values() if member.certified.role is Role.PEER]
        clients = {member.key for member in able if member.record.client}
        if len(clients) == len(able):
            clients = set()
        peers = {member.key for member in able} - clients
        assert {key for key, member in members.items() if member.role is Role.PEER} == peers
        assert set(members.rings.peers) == peers
        assert all(member.direct_endpoints == () for member in members.values() if member.key in clients)


@QUICK
@given(KEYS, KEYS)
def test_a_key_that_is_named_twice_sets_only_its_own_bit(listed: set[NodeKey], named: set[NodeKey]) -> None:
    assert ranks(listed).bits([*named, *named]) == bits(named, ranks(listed))
