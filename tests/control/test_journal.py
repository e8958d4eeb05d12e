"""Events: everything that happens to a member is reported once, in order. Events have numbers, so a reader notices if
it has missed some."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import orjson
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from actors.control.reports.events.journal import MAX_PER_CHANGE, Journal
from actors.control.reports.shared.mesh_view import MeshView
from scenarios.simulated.simulation import World
from smeg import messages as m
from smeg.commands.node import MAX_EVENTS
from smeg.documents.addresses import node_id
from smeg.errors import Problem
from tests.helpers.builders import MadeMesh, Node, NodeStore
from tests.helpers.canned_daemon import CannedDaemon, canned_daemon
from tests.helpers.typed import typed


@pytest.fixture(scope="module")
def all_events() -> list[tuple[str, str]]:
    """Kind and name of all events that the last of four hosts reports. The second host restarts, the third crashes for
    good and is evicted, and the first leaves, whether it leads or not."""
    world = World(5, 4, heartbeat_interval=1.0)
    world.runtime.tracing = False
    world.start()
    world.form()
    first, second, third, last = world.hosts
    assert world.run(30.0, lambda: all(set(host.members("demo").values()) == {"alive"} for host in world.hosts))
    second.kill()
    assert world.run(20.0, lambda: last.members("demo")["host2"] == "daemon-down")
    second.start()
    assert world.run(20.0, lambda: last.members("demo")["host2"] == "alive")
    third.crash()
    assert world.run(30.0, lambda: last.members("demo")["host3"] == "pruned")
    first.ask("evict", mesh="demo", node="host3", reason="lost")
    assert world.run(20.0, lambda: "host3" not in last.members("demo"))
    first.ask("leave-mesh", mesh="demo")
    assert world.run(20.0, lambda: "host1" not in last.members("demo"))
    return [(row["kind"], row["name"]) for row in last.dashboard.events("demo", "", None, MAX_EVENTS)["events"]]


@pytest.mark.slow
def test_the_events_of_each_member_are_in_order(all_events: list[tuple[str, str]]) -> None:
    hosts = ("host1", "host2", "host3")
    kinds = {name: [kind for kind, of in all_events if of == name and kind not in ("leader", "path")] for name in hosts}
    assert kinds["host2"][-2:] == ["daemon-down", "back"]
    assert kinds["host3"][-2:] == ["pruned", "evicted"]
    assert kinds["host1"][-1:] == ["left"]
    assert ("mesh-works", "") in all_events


@pytest.mark.slow
def test_no_event_is_reported_twice(all_events: list[tuple[str, str]]) -> None:
    assert all_events.count(("evicted", "host3")) == 1
    assert all_events.count(("left", "host1")) == 1
    assert all_events.count(("daemon-down", "host2")) == 1


def alarm(number: int) -> m.ProblemsChanged:
    return m.ProblemsChanged("", "dns", (Problem("code", f"problem {number}", ""),))


@settings(deadline=None)
@given(st.lists(st.integers(0, 300), max_size=8), st.integers(0, 20))
def test_a_reader_that_passes_its_cursor_gets_each_event_once(amounts: list[int], last: int) -> None:
    journal, number, asked = Journal("run"), 0, None
    seen: list[str] = []
    for amount in amounts:
        for _ in range(amount):
            number += 1
            journal.update(alarm(number), None, 0)
        answer = journal.since("run" if asked else "", asked, last, "")
        if asked is not None:
            seen += [row["text"] for row in answer["events"]]
        else:
            begun = number
            assert len(answer["events"]) == min(last, number)
        asked = answer["next"]
    if asked is not None:
        assert seen == [f"problem {number}" for number in range(begun + 1, number + 1)]


def test_dropped_events_are_counted_and_a_new_run_is_read_from_its_start() -> None:
    journal = Journal("run")
    for number in range(MAX_EVENTS + 10):
        journal.update(alarm(number), None, 0)
    answer = journal.since("run", 1, 0, "")
    assert (answer["missed"], len(answer["events"])) == (10, MAX_EVENTS)
    assert len(Journal("other").since("run", 5, 0, "")["events"]) == 0
    other = Journal("other")
    other.update(alarm(1), None, 0)
    assert [row["number"] for row in other.since("run", 5, 0, "")["events"]] == [1]


def test_a_problem_of_an_actor_has_an_event_when_it_begins_and_when_it_is_solved() -> None:
    journal, problem = Journal("run"), Problem("port-in-use", "no port")
    for problems in ((problem,), (problem,), ()):
        journal.update(m.ProblemsChanged("", "dns", problems), None, 0)
    assert [row["kind"] for row in journal.since("", None, 9, "")["events"]] == ["problem", "solved"]


def test_a_problem_with_a_new_message_is_reported_again_but_not_solved() -> None:
    journal = Journal("run")
    for words in (["2 packets lost"], ["3 packets lost"], ["3 packets lost"], []):
        problems = tuple(Problem("lossy", text, "") for text in words)
        journal.update(m.ProblemsChanged("", "gossip", problems), None, 0)
        assert journal.problems.of(["mesh"]) == list(problems)
    rows = journal.since("", None, 9, "")["events"]
    expected = [("problem", "2 packets lost"), ("problem", "3 packets lost"), ("solved", "3 packets lost")]
    assert [(row["kind"], row["text"]) for row in rows] == expected


@pytest.mark.parametrize(("joining", "counted"), [(MAX_PER_CHANGE, []), (MAX_PER_CHANGE + 9, ["9 more members"])])
def test_if_many_members_join_at_once_some_are_named_and_the_rest_are_counted(joining: int, counted: list[str]) -> None:
    mesh, journal = MadeMesh("home"), Journal("run")
    nodes = [mesh.founder(f"node{number}", number + 1) for number in range(joining + 1)]
    view = MeshView(mesh.id, "home")
    view.update(members_of(mesh, nodes[:1]), nodes[0].key)
    journal.update(members_of(mesh, nodes), view, 0)
    rows = journal.since("", None, MAX_EVENTS, "")["events"]
    assert {row["kind"] for row in rows} == {"joined"}
    named = {row["node"] for row in rows if row["node"]}
    assert len(named) == MAX_PER_CHANGE
    assert named <= {node_id(node.key) for node in nodes[1:]}
    assert [row["text"] for row in rows if not row["node"]] == counted


def members_of(mesh: MadeMesh, nodes: list[Node]) -> m.MembersChanged:
    store = NodeStore(mesh.id)
    store.take([document for node in nodes for document in node.documents()])
    return m.MembersChanged(mesh.id, store.members)


EVENT = {"number": 7, "time": 0, "kind": "pruned", "mesh": "paris", "node": "n", "name": "ly\x1bon", "text": ""}


@pytest.fixture
def daemon(tmp_path: Path) -> Iterator[CannedDaemon]:
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon:
        yield daemon


def test_watch_polls_for_new_events_and_prints_a_line_for_each(daemon: CannedDaemon) -> None:
    def events(arguments: Mapping[str, Any]) -> dict[str, Any]:
        number = arguments.get("since") or 7
        return {"run": "a", "next": number + 1, "missed": 3, "events": [{**EVENT, "number": number}]}

    daemon.answers["events"] = events
    result = typed(daemon, "watch", "paris", "--count", "3", "--every", "0.01", "--last", "1", "--json")
    assert result.exit_code == 0
    assert [orjson.loads(line)["number"] for line in result.stdout.splitlines()] == [7, 8, 9]
    assert daemon.asked[0].arguments == {"mesh": "paris", "last": 1}
    assert daemon.last() == {"mesh": "paris", "run": "a", "since": 9}
    assert "missed: 3 older events" in result.stderr
    (line,) = typed(daemon, "watch", "--count", "1").stdout.splitlines()
    assert line.split()[1:] == ["pruned", "paris", "ly\\x1bon"]


def test_watch_waits_only_for_a_daemon_that_has_answered_before(daemon: CannedDaemon) -> None:
    answers: Iterator[Any] = iter(
        [{"run": "a", "next": 1, "missed": 0, "events": []}, Problem("daemon-stopping", "it ends", ""),
         {"run": "b", "next": 2, "missed": 0, "events": [EVENT]}]
    )  # fmt: skip
    daemon.answers["events"] = lambda _: next(answers)
    result = typed(daemon, "watch", "--count", "1", "--every", "0.01")
    assert (result.exit_code, len(result.stdout.splitlines())) == (0, 1)
    assert "waiting" in result.stderr
    daemon.answers["events"] = Problem("daemon-stopping", "it ends", "")
    assert typed(daemon, "watch").exit_code == 1


def test_the_last_events_of_a_mesh_are_found_behind_those_of_a_busier_one() -> None:
    journal = Journal("run")
    for name in ("quiet", "quiet", "quiet", "busy", "busy"):
        journal.update(m.MeshStarted(name, name, "", "smeg0"), None, 0)
    for last, numbers in ((0, []), (2, [2, 3]), (4, [1, 2, 3])):
        assert [row["number"] for row in journal.since("", None, last, "quiet")["events"]] == numbers
