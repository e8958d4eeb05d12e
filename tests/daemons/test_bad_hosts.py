"""Hosts on which something is missing: rights, or a free port. Errors name the cause, and nothing half made is left
behind."""

import sys
from functools import partial

import pytest

from scenarios.real.hosts import Process, World
from smeg.errors import LocalError
from tests.helpers.loopback import TRACEBACK, arguments_and_environment, check_refusal, secrets_of
from tests.helpers.nodes import Node, all_at_once, wait_for

NO_RIGHTS = ["setpriv", "--bounding-set", "-net_admin", "--inh-caps", "-net_admin"]
HOLD = """
import signal, socket, sys
with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as held:
    held.bind(("::", int(sys.argv[1])))
    signal.pause()
"""


@pytest.fixture(scope="module")
def backend(world: World) -> str:
    try:
        return world.wireguard()
    except LocalError as error:
        pytest.skip(str(error))


@pytest.fixture(scope="module")
def founder(world: World, backend: str) -> Node:
    node = Node(world.host("founder"), backend)
    node.start()
    node.call("new-mesh", name="paris")
    return node


def refuses(node: Node, *argv: str, input: str | None = None) -> tuple[str, str]:
    done = node.cli_in_process("--json", *argv, check=False, input=input)
    error = check_refusal(done.exit_code, done.stdout, done.stderr)
    return error.code, str(error)


def mesh_folders(node: Node) -> list[str]:
    return sorted(path.name for path in (node.host.folder / "state" / "meshes").iterdir())


def check_unharmed(node: Node) -> None:
    """Check that the node is healthy and in no mesh, and that nothing is left on its host."""
    assert node.call("status")["healthy"] is True
    assert node.call("list-meshes") == {"meshes": []}
    assert node.interfaces() == []
    assert mesh_folders(node) == []
    assert TRACEBACK not in node.log()


@pytest.fixture(scope="module")
def node(world: World, backend: str) -> Node:
    """Its daemon does not run."""
    return Node(world.host("other"), backend)


@pytest.fixture(scope="module")
def token(founder: Node) -> str:
    """It has one use, which a refused join does not take from the same node."""
    return str(founder.call("invite", mesh="paris")["token"])


@pytest.mark.slow
def test_a_daemon_that_may_not_make_interfaces(node: Node, token: str) -> None:
    node.start(*NO_RIGHTS)
    for argv, input in ((("new-mesh", "mine"), None), (("join-mesh", "-"), token)):
        code, message = refuses(node, *argv, input=input)
        assert code == "no-permission"
        assert "smeg-" in message
        assert "CAP_NET_ADMIN" in message or "root" in message
        check_unharmed(node)
    node.kill9()


def listen_port(node: Node, mesh: str) -> int:
    """The port of a mesh, or 0 while its interface is not set up."""
    try:
        return int(node.call("plan", mesh=mesh)["listen_port"])
    except LocalError:
        return 0


def occupy(node: Node, port: int) -> Process:
    """Start a program that holds this UDP port."""
    process = node.host.start([sys.executable, "-IS", "-c", HOLD, str(port)])
    wait_for("the port is held", lambda: f":{port}" in node.host.run(["ss", "-uln"]).stdout, 10)
    return process


@pytest.mark.long
def test_a_new_mesh_takes_the_next_port_when_one_is_in_use(founder: Node, node: Node, token: str) -> None:
    occupy(node, 51820)
    node.start()
    node.call("join-mesh", token=token)
    node.call("new-mesh", name="second")
    ports = [51821, 51822]
    wait_for("each has a port", lambda: [listen_port(node, mesh) for mesh in ("paris", "second")] == ports, 10)
    wait_for("it is healthy", lambda: node.call("status")["healthy"], 10)
    notes = [each for each in node.call("status")["notes"] if each["code"] == "port-taken"]
    assert notes[0]["message"] == "another process uses UDP port 51820, so paris uses port 51821"

    # Each mesh keeps its port. While another program uses that port, the mesh takes another one and publishes it.
    # Later it returns to its own port.
    node.stop()
    taken = occupy(node, 51821)
    node.start()
    wait_for("they reach each other", lambda: founder.pings(node.address("paris")), 30)
    wait_for("it is healthy", lambda: node.call("status")["healthy"], 10)
    port = listen_port(node, "paris")
    assert port not in (51820, 51821, 51822)
    (note,) = [each for each in node.call("status")["notes"] if each["code"] == "port-taken"]
    assert "UDP port 51821" in note["message"]
    assert str(port) in note["hint"]
    taken.kill9()
    node.stop()
    node.start()
    wait_for("it has its port again", lambda: listen_port(node, "paris") == 51821, 30)
    wait_for("they reach each other", lambda: founder.pings(node.address("paris")), 30)
    assert TRACEBACK not in node.log()


def test_the_ports_of_a_nodes_own_meshes_do_not_count_as_taken(founder: Node) -> None:
    all_at_once(partial(founder.call, "new-mesh", name=name) for name in ("red", "green", "blue"))
    founder.call("leave-mesh", mesh="red")
    founder.call("new-mesh", name="white")
    ports, meshes = {51820, 51821, 51822, 51823}, ("paris", "green", "blue", "white")
    wait_for("they have the first ports", lambda: {listen_port(founder, mesh) for mesh in meshes} == ports, 10)
    assert "port-taken" not in [note["code"] for note in founder.call("status")["notes"]]


def test_no_secret_is_seen_of_the_processes_of_a_real_mesh(founder: Node) -> None:
    assert founder.daemon is not None
    seen = arguments_and_environment(founder.daemon.pid)
    assert b"smeg-node" in seen
    assert [secret for secret in secrets_of(founder.host.folder / "state") if secret in seen] == []
