"""Daemons of a release and of today work together with what `fleet.py` makes. Then the old ones are upgraded."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.nodes import make_world, wait_for_value
from tests.released import fleet, network, programs
from tests.released.comparing import lacking_in_answers
from tests.released.kept import RELEASES, since

pytestmark = pytest.mark.long


@pytest.mark.parametrize("release", since(4))
@pytest.mark.parametrize("old", [("one", "job"), ("two", "gone")], ids="-".join)
def test_an_upgrade_keeps_members_devices_and_answers(release: int, old: tuple[str, ...], tmp_path: Path) -> None:
    with make_world() as world:
        nodes = fleet.make(world, dict.fromkeys(old, programs.install(release, tmp_path)))
        fleet.play(nodes)

        def known() -> list[object]:
            return [fleet.lasting(fleet.settings(nodes[name])) for name in fleet.LIVING]

        before = known()
        for name in set(old).intersection(fleet.LIVING):
            nodes[name].stop()
            nodes[name].env = fleet.VARIABLES if name == "two" else None
            nodes[name].start()
        network.settle(nodes["one"], "home", len(fleet.LIVING))
        wait_for_value("all is as before", known, before, 60)
        answers = network.answers([nodes["one"]], fleet.TOUR)
        assert lacking_in_answers(answers, RELEASES[release]["fleet"]["answers"]) == []
