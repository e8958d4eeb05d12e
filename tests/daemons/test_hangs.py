"""A process that hangs is replaced, or its user is told how to replace it."""

import pytest

from tests.helpers.left_out import need
from tests.helpers.nodes import Node, start_mesh, wait_for

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("restarts", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_wireguard_go_that_hangs_is_replaced(world, restarts):
    need("wireguard-go", "pkill")
    server, other = (Node(world.host(f"{name}-{len(world.hosts)}"), "userspace") for name in ("server", "other"))
    start_mesh([server, other], "home")
    address = server.address("home")
    wait_for("the server answers", lambda: other.pings(address), 20)
    server.host.run(["sh", "-c", "pkill -STOP --ns $$ --nslist net wireguard"])
    assert not other.pings(address)
    if restarts:
        server.kill9()
        server.start()
    wait_for("the server answers again", lambda: other.pings(address), 90)
    assert "has stopped answering" in server.log()


def test_status_and_doctor_advise_a_restart_of_a_daemon_that_hangs(world):
    node = Node(world.host("hung"), "dry-run")
    node.start()
    node.daemon.stall()
    status, doctor = (node.host.run(["smeg-cli", "--timeout=1", each], check=False) for each in ("status", "doctor"))
    node.daemon.resume()
    assert "service restart" in status.stderr
    assert (doctor.returncode, "service restart" in doctor.stdout, "gossipPort" in doctor.stdout) == (3, True, False)
