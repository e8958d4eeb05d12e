"""An admin of release 3 and one of today change rules and tags without knowing of each other, and come to one result.

Only one of the two daemons runs while it signs. The tests build on each other.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

import pytest

from scenarios.real.hosts import World
from tests.local.admins_world import port_in, text_for
from tests.released import programs
from tests.released.network import Node, side_by_side, until

pytestmark = pytest.mark.long
Pair = tuple[Node, Node]


@pytest.fixture(scope="module")
def admins(world: World, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    release = programs.install(3, tmp_path_factory.mktemp("release"))
    old, new = Node(world.host("old"), "dry-run", release), Node(world.host("new"), "dry-run")
    side_by_side(old.start, new.start)
    old.ask("new-mesh", "home")
    new.join("home", old)
    old.do(("admin", "add", "home", "new"), ("grant", "home", "new", "--tag", "ops"))
    apply(old, 1)
    until("new has the rules", lambda: port(new) == 1)
    yield old, new
    side_by_side(old.stop, new.stop)


def apply(node: Node, number: int, **more: object) -> None:
    node.call("rules-apply", mesh="home", text=text_for(number), replace=True, **more)


def port(node: Node) -> int:
    return port_in(node.call("rules", mesh="home")["text"])


def tag(node: Node, name: str, revoke: bool = False) -> None:
    node.call("grant", mesh="home", node="new", tags=[name], revoke=revoke)


def one_after_the_other(first: Node, early: Callable[[], None], second: Node, late: Callable[[], None]) -> None:
    second.stop()
    early()
    signed_at = int(time.time())
    first.stop()
    second.start()
    until(
        "the second admin is ready",
        lambda: second.cli("admin", "list", "home").returncode == 0 and time.time() > signed_at + 1,
    )
    late()
    first.start()


def test_the_later_change_wins_against_the_higher_number_of_release_3(admins: Pair) -> None:
    old, new = admins

    def early() -> None:
        for number in (2, 3, 4):
            apply(old, number)
        tag(old, "one")
        tag(old, "two")

    def late() -> None:
        apply(new, 5)
        tag(new, "ops", revoke=True)

    one_after_the_other(old, early, new, late)
    until("both have the later rules", lambda: port(old) == port(new) == 5)
    until("the tags are merged", lambda: all(each.members("home")["new"]["tags"] == ["one", "two"] for each in admins))
    assert "rules show home --lost" in new.cli("status").stdout
    assert port_in(new.cli("rules", "show", "home", "--lost").stdout) == 4
    assert new.cli("rules", "apply", "home", "-", input=new.cli("rules", "show", "--lost").stdout).returncode == 1


def test_release_3_settles_the_conflict_by_applying_rules(admins: Pair) -> None:
    old, new = admins
    apply(old, 6)
    until("the conflict is over", lambda: port(new) == 6 and "rules-conflict" not in str(new.call("status")))


def test_a_trial_that_release_3_lets_lapse_changes_nothing(admins: Pair) -> None:
    old, new = admins

    def late() -> None:
        apply(old, 8, trial=1)
        until("the trial is over", lambda: port(old) == 6)

    one_after_the_other(new, lambda: apply(new, 7), old, late)
    until("both have the rules that were no trial", lambda: port(old) == port(new) == 7)
    assert new.call("rules", mesh="home")["lost"] == []


def test_a_later_change_of_release_3_wins_against_higher_numbers(admins: Pair) -> None:
    old, new = admins

    def early() -> None:
        for number in (9, 10, 11):
            apply(new, number)

    one_after_the_other(new, early, old, lambda: apply(old, 12))
    until("both have the later rules", lambda: port(old) == port(new) == 12 and "conflict" in str(new.call("status")))


def test_each_release_confirms_and_ends_the_trials_of_the_other(admins: Pair) -> None:
    for number, (one, other) in enumerate((admins, admins[::-1]), start=13):
        for tried, command in ((number, "rules-confirm"), (50, "rules-undo")):
            apply(one, tried, trial=600)
            until("the trial has arrived", lambda: port(other) == tried)  # noqa: B023
            other.call(command, mesh="home")
            until(
                "the trial is over", lambda: not any(each.call("rules", mesh="home")["trial_until"] for each in admins)
            )
            assert port(one) == port(other) == number
