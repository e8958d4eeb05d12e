"""The documents that the journal returns for a time, on real databases."""

import sqlite3
from contextlib import closing
from random import Random

import pytest

from smeg.commands.argument_limits import JOURNAL_SECONDS
from smeg.documents.signing import document_hash
from smeg.edges.disk import journal_table
from smeg.edges.disk.document_table import DocumentTable
from smeg.model.storage.journal import Contact, ContactMark, JournalEntry

MESH, DAY = "mesh", 24 * 3600


class Node:
    def __init__(self, path):
        self.path = path
        self.table = DocumentTable(path)

    def write(self, at, add=(), drop=(), mark=None):
        marks = () if mark is None else (ContactMark(at, mark),)
        entry = JournalEntry(at, tuple(map(document_hash, add)), marks)
        self.table.replace(MESH, map(document_hash, drop), add, entry)

    def start(self, at, *documents):
        self.write(at, documents, mark=Contact.STARTED)
        self.write(at + 10, mark=Contact.CONNECTED)

    def past(self, time):
        return self.table.read_journal(MESH, time)

    def had(self, time):
        then = self.past(time).then
        return None if then is None else set(then)


@pytest.fixture
def node(tmp_path):
    made = Node(tmp_path / "state.db")
    with closing(made.table):
        yield made


@pytest.mark.parametrize("seed", range(6))
def test_every_covered_time_has_its_documents_and_the_size_is_bounded(node, seed, monkeypatch):
    monkeypatch.setattr(journal_table, "MAX_BYTES", limit := 2000 if seed % 2 else 10**6)
    random = Random(seed)
    pool = [b"%03d" % number * 30 for number in range(20)]
    present, states = set(), {}
    node.start(now := 0)
    for _ in range(60):
        now += random.choice([20, 20, 3 * DAY])
        dropped = {each for each in sorted(present) if random.random() < 0.3}
        added = set(random.sample(pool, 2)) - dropped
        node.write(now, sorted(added), dropped, mark=random.choice([None, Contact.CONNECTED]))
        states[now] = present = (present - dropped) | added
        assert sum(map(len, node.past(now).replaced)) <= limit + 2 * sum(map(len, pool))

    for time, documents in states.items():
        past = node.past(time + 1)
        is_recent = time >= now - JOURNAL_SECONDS
        assert past.then is None or set(past.then) == documents
        assert past.then is not None or past.full_since is not None or not is_recent
    assert node.had(min(states)) is None
    assert any(node.past(time).full_since for time in states) == (limit == 2000)


def test_a_flood_keeps_the_state_before_it_and_the_journal_resumes_when_that_is_forgotten(node, monkeypatch):
    monkeypatch.setattr(journal_table, "MAX_BYTES", 1000)
    node.start(0, b"rules")
    for number in range(100):
        node.write(100 + number, [b"%0100d" % (number + 1)], [b"%0100d" % number])
    node.write(300, [b"his rules"], [b"rules"])
    assert (node.had(99), node.had(301), node.past(301).full_since) == ({b"rules"}, None, 111)

    node.write(later := 32 * DAY, mark=Contact.CONNECTED)
    assert (node.had(99), node.had(later - 1), node.had(later)) == (None, None, {b"his rules", b"%0100d" % 100})


def test_a_start_keeps_the_times_and_dates_what_is_new(node):
    node.start(0, b"old")
    node.table.replace(MESH, (), [b"saved by 2.0.0"])
    node.table.close()
    node.start(500, b"old", b"saved by 2.0.0")
    assert (node.had(499), node.had(500)) == ({b"old"}, {b"old", b"saved by 2.0.0"})


def test_the_journal_begins_anew_if_a_document_was_deleted_behind_its_back(node):
    node.start(0, b"old", b"staying")
    node.table.replace(MESH, [document_hash(b"old")], [b"new"])
    assert node.had(100) is None
    node.start(500, b"new", b"staying")
    assert (node.had(100), node.past(100).begins, node.had(500)) == (None, 500, {b"new", b"staying"})


@pytest.mark.parametrize(("arrives_at", "was_cut_off"), [(None, False), (505, True), (600, False)])
def test_a_time_before_a_start_is_in_doubt_only_if_the_node_had_to_catch_up(node, arrives_at, was_cut_off):
    node.start(0, b"old")
    node.write(200, [b"proof of life"])
    node.write(500, mark=Contact.STARTED)
    if arrives_at == 505:
        node.write(arrives_at, [b"missed"])
    node.write(510, mark=Contact.CONNECTED)
    if arrives_at == 600:
        node.write(arrives_at, [b"later"])
    assert [node.past(time).was_cut_off for time in (5, 100, 300, 505, 520)] == [True, False, was_cut_off, True, False]


def test_a_clock_that_is_behind_at_the_boot_dates_nothing_back(node):
    node.start(1000, b"old")
    node.write(2000, [b"newer"])
    node.write(5, [b"the thief's"], mark=Contact.STARTED)
    assert node.had(1999) == {b"old"}


def test_a_clock_that_was_ahead_does_not_pin_the_journal_to_the_future(node):
    node.start(1000, b"old")
    node.write(10**9, [b"meanwhile"], mark=Contact.CUT_OFF)
    node.write(2000, mark=Contact.CONNECTED)
    node.write(3000, [b"new"])
    assert (node.had(1500), node.had(2500), node.had(3000)) == (
        {b"old"},
        {b"old", b"meanwhile"},
        {b"old", b"meanwhile", b"new"},
    )


def test_a_mesh_takes_its_journal_along_and_the_schema_version_stays(node):
    node.start(0, b"old")
    node.write(100, drop=[b"old"])
    node.table.replace_all(MESH, ())
    assert (node.past(50).then, node.past(50).replaced) == (None, ())
    node.table.close()
    with closing(sqlite3.connect(node.path)) as database:
        assert database.execute("PRAGMA user_version").fetchone() == (1,)
