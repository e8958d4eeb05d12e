"""Ephemeral members in a mesh in which a peer runs release 3."""

from __future__ import annotations

import signal

import pytest

from scenarios.real.hosts import World
from tests.released import programs
from tests.released.network import Node, side_by_side, until

pytestmark = pytest.mark.long


def test_release_3_admits_jobs_and_keeps_those_that_others_hide(
    world: World, tmp_path_factory: pytest.TempPathFactory
) -> None:
    release = programs.install(3, tmp_path_factory.mktemp("release"))
    old, old_job = (Node(world.host(name), "dry-run", release, restartGrace=0) for name in ("old", "old-job"))
    admin, dying, stopping = (
        Node(world.host(name), "dry-run", restartGrace=0, hideAfter=1) for name in ("admin", "dying", "stopping")
    )
    side_by_side(old.start, old_job.start, admin.start, dying.start, stopping.start)

    def states(node: Node) -> dict[str, str]:
        return {name: row["state"] for name, row in node.members("ci").items()}

    admin.ask("new-mesh", "ci")
    old.join("ci", admin)
    until("the admin knows old", lambda: states(admin).get("old") == "alive")
    token = admin.ask("invite", "--uses", "10", "--ephemeral")["token"]
    admin.stop()
    side_by_side(*(lambda job=job: job.call("join-mesh", token=token) for job in (dying, stopping, old_job)))
    admin.start()
    until("all know them", lambda: admin.cli("members").returncode == 0 and len(states(admin)) == len(states(old)) == 5)
    side_by_side(dying.stop, old_job.stop, lambda: stopping.stop(signal.SIGINT))
    living = {"admin": "alive", "old": "alive"}
    until("the admin hides them", lambda: states(admin) == living)
    until("old keeps the dead", lambda: states(old) == {**living, "dying": "pruned", "old-job": "pruned"})
    until("the replicas are equal", lambda: admin.call("converge", mesh="ci")["converged"])
    (note,) = (each for each in admin.call("status")["notes"] if each["code"] == "past-is-kept")
    assert "old-job" in note["message"]
    assert [row["name"] for row in admin.ask("forget", "old-job")["forgotten"]] == ["old-job"]
    assert "3 of 10" in admin.cli("list-tokens").stdout
    side_by_side(old.stop, admin.stop)
