"""A state folder on a read-only file system is called that."""

import pytest

from scenarios.real.hosts import World
from tests.helpers.nodes import GENEROUS, Node


@pytest.mark.slow
def test_the_daemon_and_doctor_name_the_cause_and_the_remedy(world: World) -> None:
    host = Node(world.host("appliance"), "dry-run").host
    host.run(["sh", "-ec", "mkdir state; mount -t tmpfs -o ro,mode=700 tmpfs state"])
    for command in (["smeg-node"], ["smeg-cli", "doctor"]):
        done = host.run([*command, "--config", "node.yaml"], check=False, timeout=GENEROUS)
        assert done.returncode != 0
        assert "remount its file system read-write" in " ".join((done.stdout + done.stderr).split())
