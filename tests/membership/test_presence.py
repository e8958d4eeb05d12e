"""Which members stay in a mesh without an admin. No single clock or member decides this, nor the order of the
records."""

from random import Random

from hypothesis import given
from hypothesis import strategies as st

from smeg.crdt.presence import YEAR
from smeg.documents.keys import NodeKey
from smeg.documents.presence_reports import KEY_PREFIX_BYTES, MAX_REPORT_ENTRIES, PresenceReport, read_presence_report
from smeg.documents.records import OwnRecord
from tests.helpers.builders import DAY, QUICK, WALL, MadeMesh, Node, NodeStore, grant

MESH = MadeMesh("presence")
TODAY = WALL // DAY
ENDED = grant(expires=WALL - 30 * DAY)
MEMBERS = sorted((MESH.founder(f"node {number}", 3 + number, ENDED) for number in range(6)), key=lambda node: node.key)
"""Their certificates ended a month ago. None of them is an admin."""


ALL = {node.key for node in MEMBERS}


def reporting(node: Node, day: int, seen: dict[NodeKey, int]) -> list[bytes]:
    """The documents of a node that was always there. Its record says which members it has seen, and on which day."""
    report = PresenceReport(day, TODAY - 900, {key[:KEY_PREFIX_BYTES]: at for key, at in seen.items()})
    return [*node.certificates, node.record(1, OwnRecord(node.label, presence_report=report.packed())).raw]


def all_report(
    away: Node, since: int, odd: Node | None = None, ahead: int = 0, lies: bool = False
) -> list[list[bytes]]:
    """The documents of all members when `away` has been off for `since` days. The clock of `odd` is ahead by some days,
    or it lies: it reports the opposite about which members are there."""
    reports = []
    for index, node in enumerate(MEMBERS):
        today = TODAY + (ahead if node is odd else 0)
        others = (*MEMBERS[index + 1 :], *MEMBERS[: index + 1])
        there = {other.key: today for other in others if (other is not away) != (lies and node is odd) or other is node}
        if not lies or node is not odd:
            there = {other.key: there.get(other.key, TODAY - since) for other in others}
        reports.append(reporting(node, TODAY - since if node is away else today, {} if node is away else there))
    return reports


def staying(reports: list[list[bytes]]) -> set[NodeKey]:
    store = NodeStore(MESH.id)
    for documents in reports:
        store.take(documents)
    store.roster.expire(WALL)
    anew = NodeStore(MESH.id)
    anew.take(store.everything())
    anew.roster.expire(WALL)
    assert anew.members == store.members
    return set(store.members)


@QUICK
@given(
    st.integers(0, 5),
    st.integers(0, 1000),
    st.sampled_from([None, *range(6)]),
    st.sampled_from([0, -20_000, -400, 400, 4000]),
    st.booleans(),
    st.randoms(use_true_random=False),
)
def test_a_member_ends_a_year_after_the_others_saw_it_whatever_one_of_them_says(
    which: int, since: int, odd: int | None, ahead: int, lies: bool, random: Random
) -> None:
    away = MEMBERS[which]
    reports = all_report(away, since, MEMBERS[odd] if odd is not None else None, ahead, lies)
    random.shuffle(reports)
    assert staying(reports) == (ALL if since < YEAR else ALL - {away.key})


def test_all_members_stay_if_all_were_off() -> None:
    off = [reporting(node, TODAY - 800, {}) for node in MEMBERS]
    assert staying(off) == ALL


def test_a_time_limited_member_ends_with_its_certificate() -> None:
    """It was admitted for a week only."""
    temporary = MESH.founder("temporary", WALL - 8 * DAY, grant(expires=WALL - DAY))
    assert staying([*all_report(MEMBERS[0], 0), reporting(temporary, TODAY, {})]) == ALL


@given(st.binary(max_size=4 + 13 * 10))
def test_a_malformed_report_is_ignored(packed: bytes) -> None:
    found = read_presence_report(packed)
    fits = len(packed) >= 4 and (len(packed) - 4) % 10 == 0 and len(packed) <= 4 + 10 * MAX_REPORT_ENTRIES
    assert (found is not None) == fits


def test_a_member_without_a_presence_report_stays_as_long_as_others_see_it() -> None:
    old = MEMBERS[2]
    for since, stays in ((0, True), (YEAR - 1, True), (YEAR, False)):
        reports = all_report(old, since)
        reports[2] = old.documents()
        assert (old.key in staying(reports)) == stays
    # If no record says which members are there, all memberships have ended.
    assert staying([node.documents() for node in MEMBERS]) == set()


def test_members_that_were_forgotten_while_an_admin_was_there_cannot_vouch_for_each_other() -> None:
    """They are malicious: they come back, and claim that they were always there."""
    one, other = MEMBERS[1], MEMBERS[2]
    admin = MESH.founder("admin", 1)
    honest = [node for node in MEMBERS if node not in (one, other)]
    ring, today = sorted((*MEMBERS, admin), key=lambda node: node.key), TODAY + 40

    def seen_by(node: Node, there: list[Node]) -> dict[NodeKey, int]:
        index = ring.index(node)
        return {each.key: today for each in (*ring[index + 1 :], *ring[: index + 1]) if each in there}

    reports = [reporting(node, today, seen_by(node, [*honest, admin])) for node in (*honest, admin)]
    reports += [reporting(node, today, seen_by(node, ring)) for node in (one, other)]
    store = NodeStore(MESH.id)
    for documents in reports:
        store.take(documents, today * DAY)
    store.roster.expire(today * DAY)
    assert set(store.members) == {node.key for node in (*honest, admin)}


def test_a_member_that_nobody_saw_ends_on_the_day_on_which_its_certificate_expires() -> None:
    away = MESH.founder("away", 3, grant(expires=WALL - 1))
    others = [reporting(node, TODAY, dict.fromkeys([*ALL - {node.key}, node.key], TODAY)) for node in MEMBERS]
    assert staying([*others, reporting(away, TODAY - 900, {})]) == ALL
