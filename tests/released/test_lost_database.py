"""A node gets its lost documents back from a member of the newest release."""

from pathlib import Path

import pytest

from tests.helpers.nodes import make_world
from tests.released import programs
from tests.released.kept import NEWEST
from tests.released.network import Node, side_by_side, until

pytestmark = pytest.mark.long


def test_an_older_member_ends_the_loss(tmp_path: Path) -> None:
    with make_world() as world:
        backend = world.wireguard()
        old = Node(world.host("old"), backend, programs.install(NEWEST, tmp_path))
        new = Node(world.host("new"), backend)
        side_by_side(old.start, new.start)
        old.ask("new-mesh", "home")
        new.ask("join-mesh", "-", input=old.ask("invite", "home")["token"])
        old.stop(), new.stop()
        new.host.run(["sh", "-c", "rm /run/home/state/state.db*"])
        new.start()

        def has_loss() -> bool:
            return any(each["code"] == "documents-lost" for each in new.call("status")["problems"])

        until("it reports the loss", has_loss)
        old.start()
        until("the loss is over", lambda: not has_loss())
