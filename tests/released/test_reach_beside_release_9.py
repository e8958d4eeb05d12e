"""Release 9 would refuse everybody under `non-guests`, so `--reach` changes nothing while it is a member."""

import pytest

from tests.released import programs
from tests.released.network import Node, side_by_side, until


@pytest.mark.long
def test_nothing_changes_and_the_command_says_why(world, tmp_path_factory):
    release = programs.install(9, tmp_path_factory.mktemp("release"))
    admin = Node(world.host("admin"), "dry-run")
    old = Node(world.host("attic"), "dry-run", release)
    side_by_side(admin.start, old.start)
    admin.call("new-mesh", name="home")
    old.join("home", admin)
    until("it is known", lambda: "attic" in admin.members("home"))
    tokens = admin.call("list-tokens", mesh="home")["tokens"]

    done = admin.cli("invite", "--owner", "priya", "--reach", "admin:ssh")
    said = " ".join(done.stderr.split())
    assert (done.returncode, done.stdout) == (1, "")
    assert all(words in said for words in ("nothing was changed", "attic", "smeg-cli upgrade", "smeg-cli forget")), said
    assert admin.call("rules", mesh="home")["highest"] == 0
    assert len(admin.call("list-tokens", mesh="home")["tokens"]) == len(tokens)
    side_by_side(admin.stop, old.stop)
