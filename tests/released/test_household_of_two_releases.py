"""Daemons of the newest release and of today work together with what `household.py` makes. Then the
old daemon is upgraded."""

from pathlib import Path

import pytest

from tests.helpers.left_out import need
from tests.helpers.nodes import make_world, wait_for_value
from tests.released import household, network, programs
from tests.released.comparing import lacking_in_answers
from tests.released.kept import NEWEST, RELEASES, since

pytestmark = pytest.mark.long


@pytest.mark.parametrize("old", household.NAMES)
def test_both_know_names_and_devices_and_an_upgrade_keeps_all(old: str, tmp_path: Path) -> None:
    need("dig")
    with make_world() as world:
        nodes = household.make(world, {old: programs.install(NEWEST, tmp_path)})
        household.play(nodes)
        address = nodes["one"].members("home")["two"]["address"]

        def known() -> list[object]:
            return [household.lasting(household.settings(node)) for node in nodes.values()]

        def wiki() -> list[list[str]]:
            return [network.look_up(node, "wiki.home.smeg", "AAAA") for node in nodes.values()]

        wait_for_value("both find the given name", wiki, [[address]] * 2, 20)
        before = known()
        nodes[old].stop()
        nodes[old].env = None
        nodes[old].start()
        network.settle(nodes["one"], "home", len(nodes))
        wait_for_value("all is as before", known, before, 60)
        answers = network.answers([nodes["one"]], household.TOUR)
        for release in since(5):
            assert lacking_in_answers(answers, RELEASES[release]["household"]["answers"]) == []
