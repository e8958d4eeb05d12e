"""An admin of release 9 keeps the service addresses that it does not know, and ends one by changing its record."""

from __future__ import annotations

import pytest

from scenarios.real.hosts import World
from tests.helpers.nodes import wait_for_value
from tests.released import programs
from tests.released.network import PATIENT, Node, side_by_side, until

pytestmark = pytest.mark.long


def test_release_9_keeps_a_service_until_it_changes_the_record(world: World, tmp_path_factory) -> None:
    old = Node(world.host("old"), world.wireguard(), programs.install(9, tmp_path_factory.mktemp("release")))
    new = Node(world.host("new"), world.wireguard())
    side_by_side(old.start, new.start)
    new.call("new-mesh", name="home")
    old.call("join-mesh", token=new.call("invite", mesh="home")["token"])
    until("the admin knows it", lambda: "old" in new.members("home"))
    new.call("admin-add", mesh="home", node="old")

    def providers() -> dict[str, list[str]]:
        return {row["name"].partition(".")[0]: row["served_by"] for row in new.call("list-names", mesh="home")["names"]}

    assert "older version" in new.cli("name", "add", "wiki", "--served-by", "old", "--port", "8080").stderr
    without_server = new.cli("name", "add", "wiki", "--served-by", "new", "--port", "8080")
    assert (without_server.returncode, "refused" in without_server.stderr) == (3, True), without_server.stderr
    new.host.start(["python3", "-m", "http.server", "--bind", "0.0.0.0", "8081"])
    with_server = new.cli("name", "add", "home", "wiki", "--served-by", "new", "--port", "8081", "--replace")
    assert (with_server.returncode, "new serves it" in with_server.stderr) == (0, True), with_server.stderr

    until("it is an admin", lambda: old.cli("name", "add", "git", "old").returncode == 0)
    wait_for_value("the providers", providers, {"git": [], "wiki": ["new"]}, PATIENT)
    assert (old.call("status")["problems"], old.call("list-names", mesh="home")["notes"]) == ([], [])
    assert old.cli("history").returncode == 0

    old.call("add-name", mesh="home", name="wiki", target="old", replace=True)
    wait_for_value("the providers", providers, {"git": [], "wiki": []}, PATIENT)
    wait_for_value("the shared subnets", lambda: old.call("shares")["shares"], [], PATIENT)
    side_by_side(old.stop, new.stop)
