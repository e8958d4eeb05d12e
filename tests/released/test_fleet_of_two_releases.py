"""Daemons of the newest release and of today work together with what `fleet.py` makes. Then the
old ones are upgraded."""

import signal
from pathlib import Path

import pytest

from tests.helpers.nodes import make_world, wait_for_value
from tests.released import fleet, network, programs
from tests.released.comparing import lacking_in_answers
from tests.released.kept import NEWEST, RELEASES, since

pytestmark = pytest.mark.long


def has_ipv4(node: network.Node, member: str) -> bool:
    return node.cli("members").returncode == 0 and "ipv4" in node.members("home").get(member, {})


@pytest.mark.parametrize("old", [("one", "job"), ("two", "gone")], ids="-".join)
def test_a_place_admits_and_an_upgrade_keeps_all(old: tuple[str, ...], tmp_path: Path) -> None:
    with make_world() as world:
        nodes = fleet.make(world, dict.fromkeys(old, programs.install(NEWEST, tmp_path)))
        token = fleet.play(nodes)
        # The token names only the key of `one`, so now `two` has to answer at the place.
        # SIGINT leaves no clean-up behind. A release cannot start at the moment in which its clean-up begins.
        nodes["one"].stop(signal.SIGINT)
        late = network.Node(world.host("late"), "dry-run", role="client")
        late.start()
        late.call("join-mesh", token=token)
        nodes["one"].start()
        network.until("all know late", lambda: all(has_ipv4(nodes[name], "late") for name in fleet.LIVING))

        def known() -> list[object]:
            return [fleet.lasting(fleet.settings(nodes[name])) for name in fleet.LIVING]

        before = known()
        for name in set(old).intersection(fleet.LIVING):
            nodes[name].stop()
            nodes[name].env = fleet.VARIABLES if name == "two" else None
            nodes[name].start()
        network.settle(nodes["one"], "home", len(fleet.LIVING) + 1)
        wait_for_value("all is as before", known, before, 60)
        answers = network.answers([nodes["one"]], fleet.TOUR)
        for release in since(4):
            assert lacking_in_answers(answers, RELEASES[release]["fleet"]["answers"]) == []
