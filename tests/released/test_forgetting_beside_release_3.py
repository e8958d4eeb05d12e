"""An admin of today forgets a member while a peer runs release 3."""

from __future__ import annotations

import pytest

from scenarios.real.hosts import World
from tests.released import programs
from tests.released.network import Node, side_by_side, until

pytestmark = pytest.mark.long


def test_the_token_of_a_forgotten_member_works_through_release_3(
    world: World, tmp_path_factory: pytest.TempPathFactory
) -> None:
    release = programs.install(3, tmp_path_factory.mktemp("release"))
    old, late = (Node(world.host(name), "dry-run", release, restartGrace=0) for name in ("old", "late"))
    admin, worker = (Node(world.host(name), "dry-run", restartGrace=0) for name in ("admin", "worker"))
    side_by_side(old.start, late.start, admin.start, worker.start)

    def states(node: Node) -> dict[str, str]:
        return {name: row["state"] for name, row in node.members("home").items()}

    admin.ask("new-mesh", "home")
    old.join("home", admin)
    until("the admin knows old", lambda: "old" in admin.members("home"))
    token = admin.ask("invite", "--uses", "10", "--via", str(worker.host.address(4)))["token"]
    worker.call("join-mesh", token=token)
    until("all know it", lambda: all(states(node).get("worker") == "alive" for node in (old, admin)))
    worker.stop()
    until("it is dead", lambda: states(admin)["worker"] == "pruned")
    assert [row["name"] for row in admin.ask("forget", "worker")["older"]] == ["old"]
    until("the replicas are equal", lambda: admin.call("converge", mesh="home")["converged"])
    assert "evicted" not in {row["what"] for row in old.call("history", mesh="home")["entries"]}
    admin.stop()
    late.call("join-mesh", token=token)
    admin.start()
    living = dict.fromkeys(("admin", "old", "late"), "alive")
    until("they agree", lambda: admin.cli("members").returncode == 0 and states(admin) == living)
    until("old keeps it", lambda: states(old) == {**living, "worker": "pruned"})
    worker.start()
    until("it is back", lambda: all(states(node).get("worker") == "alive" for node in (old, admin)))
    side_by_side(old.stop, late.stop, admin.stop, worker.stop)
