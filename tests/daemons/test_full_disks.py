"""Hosts whose disks are full: a command that has to write fails, names the cause, and can be repeated later."""

import re

import pytest

from scenarios.real import hosts
from smeg.errors import LocalError
from tests.daemons.refusals import refuse
from tests.daemons.simulated import world as simulated_world
from tests.helpers.nodes import Node, start_mesh, wait_for

pytestmark = pytest.mark.slow

NEED_THE_HOST = ("rotate-key", "new-mesh")
WRITING = [
    ("grant", "home", "two", "--exit"),
    ("grant", "home", "two", "--prefix", "2001:db8::/48"),
    ("put-alias", "home", "desk"),
    ("invite", "home"),
    ("export", "home", "--static", "phone"),
    ("admin", "add", "home", "two"),
    ("rotate-key", "home"),
    ("new-mesh", "second"),
    ("evict", "home", "two"),
]


def test_a_disk_that_refuses_at_the_join_leaves_nothing_half_joined() -> None:
    made = simulated_world(2, form=False)
    first, joiner = made.hosts
    first.ask("new-mesh", name="demo")
    token = first.ask("invite", mesh="demo")["token"]
    made.hosts[1].disk.is_full = True
    assert refuse(joiner, token) == "disk-full"
    made.run(5.0)
    assert set(first.members("demo")) == {"host1"}, "nothing was published that is not on the joiner's disk"


def test_a_disk_that_refuses_a_new_mesh_leaves_none() -> None:
    made = simulated_world(1, form=False)
    made.hosts[0].disk.is_full = True
    with pytest.raises(LocalError) as refused:
        made.hosts[0].ask("new-mesh", name="demo")
    assert refused.value.problem.code == "disk-full"
    made.run(3.0)
    assert made.hosts[0].dashboard.list_meshes() == {"meshes": []}
    made.hosts[0].disk.is_full = False
    assert made.hosts[0].ask("new-mesh", name="demo")


def test_a_disk_that_is_full_at_a_restart_does_not_cost_the_mesh() -> None:
    made = simulated_world(3)
    made.run(5.0)
    victim = made.hosts[1]
    victim.crash()
    made.hosts[1].disk.is_full = True
    victim.start()
    assert made.run(10.0, lambda: [row["state"] for row in victim.dashboard.list_meshes()["meshes"]] == ["active"])
    made.run(20.0)
    assert len(victim.members("demo")) == 3
    assert victim.disk.load().meshes


def test_a_leave_that_the_disk_refuses_is_answered_and_can_be_tried_again() -> None:
    made = simulated_world(3)
    made.run(5.0)
    leaver = made.hosts[1]
    made.hosts[1].disk.is_full = True
    with pytest.raises(LocalError) as refused:
        leaver.ask("leave-mesh", mesh="demo")
    assert refused.value.problem.code == "disk-full"
    made.run(5.0)
    assert len(leaver.members("demo")) == 3
    made.hosts[1].disk.is_full = False
    leaver.ask("leave-mesh", mesh="demo")
    assert leaver.dashboard.list_meshes() == {"meshes": []}
    assert made.run(5.0, lambda: set(made.hosts[0].members("demo")) == {"host1", "host3"})


def test_an_evict_that_the_disk_refuses_is_answered_and_evicts_nobody() -> None:
    made = simulated_world(3)
    made.run(5.0)
    made.hosts[0].disk.is_full = True
    with pytest.raises(LocalError) as refused:
        made.hosts[0].ask("evict", mesh="demo", node="host3")
    assert refused.value.problem.code == "disk-full"
    made.run(12.0)
    assert {len(host.members("demo")) for host in made.hosts} == {3}


def test_on_a_full_disk_every_command_names_the_cause(world: hosts.World) -> None:
    one, two = (Node(world.host(name), "dry-run") for name in ("one", "two"))
    one.host.run(["sh", "-ec", "mkdir state; mount -t tmpfs -o size=3m,mode=700 tmpfs state"])
    start_mesh([one, two], "home")
    wait_for("all is well", lambda: one.call("status", mesh=None)["healthy"], 20)
    one.host.run(["sh", "-c", "dd if=/dev/zero of=state/fill bs=4k; dd if=/dev/zero of=state/rest bs=1"], check=False)
    refused = []
    for command in WRITING:
        try:
            (one.ask if command[0] in NEED_THE_HOST else one.ask_in_process)(*command)
        except LocalError as error:
            refused.append((command, error.problem.hint))
    # The database may still have had room for one or two of them.
    assert len(refused) > len(WRITING) - 3, refused
    assert [each for each in refused if not re.search("free some .*space", each[1])] == []
    assert "store-failed" in [problem["code"] for problem in one.ask_in_process("status")["problems"]]
    one.host.run(["sh", "-c", "rm state/fill state/rest"])
    wait_for("all is well again", lambda: one.call("status", mesh=None)["healthy"], 15)
    one.ask_in_process("grant", "home", "two", "--prefix", "2001:db8::/48")
    one.ask_in_process("put-alias", "home", "desk")


def test_a_backup_needs_no_room_on_the_disk_of_the_state(world: hosts.World) -> None:
    node = Node(world.host("full"), "dry-run")
    node.host.run(["sh", "-ec", "mkdir state; mount -t tmpfs -o size=3m,mode=700 tmpfs state; echo secret >secret"])
    node.start()
    node.call("new-mesh", name="home")
    fill = ["sh", "-c", "cat /dev/zero >>state/fill"]
    options = ("--passphrase-file", "secret", "--config", "node.yaml")
    node.host.run(fill, check=False)
    node.cli("backup", "running.backup", *options)
    node.stop()
    node.host.run(fill, check=False)
    node.cli("backup", "stopped.backup", *options)

    node.host.run(["rm", "state/fill"])
    for file in ("running.backup", "stopped.backup"):
        assert node.ask("restore", "--replace", file, *options)["meshes"] == ["home"]
