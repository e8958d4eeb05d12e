"""A member with 1.9.0 is reported as unsupported, prevents new guests while it runs, and can be upgraded."""

import signal

import pytest

from smeg import __version__
from tests.helpers.nodes import Node, form_mesh, make_world, wait_for, wait_for_value, wait_until_all_alive
from tests.released import programs

pytestmark = pytest.mark.long
UNSUPPORTED = 10
INVITE_GUEST = "invite", "--member", "--owner=priya", "--reach=server:ssh"
MESH = "home"


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return programs.launcher(programs.install(UNSUPPORTED, tmp_path_factory.mktemp("release")))


@pytest.fixture
def world():
    """Each test has hosts of its own."""
    with make_world() as made:
        yield made


@pytest.fixture
def nodes(world, release):
    """An admin and a server of today, and the member `attic` with 1.9.0."""
    made = [Node(world.host(name), world.wireguard(), restartGrace=1) for name in ("admin", "server", "attic")]
    admin, server, attic = made
    admin.start()
    server.start()
    attic.start(*release)
    form_mesh(made, MESH)
    wait_until_all_alive(made, MESH)
    return made


def reports(node):
    """What `status` says about unsupported members, by the code."""
    status = node.call("status")
    return {
        (part, each["code"]): each
        for part in ("problems", "notes")
        for each in status[part]
        if each["code"].startswith("unsupported-")
    }


def wait_until_upgraded(nodes):
    admin, _, attic = nodes
    wait_until_all_alive(nodes, MESH)
    wait_for_value("its version", lambda: admin.members(MESH)["attic"]["version"], __version__, 30)
    wait_for_value("the reports", lambda: [reports(node) for node in nodes], [{}] * len(nodes), 30)
    wait_for("it is reachable", lambda: admin.pings(attic.address(MESH)), 30)


def test_a_running_one_is_a_problem_until_it_is_upgraded(nodes):
    admin, _, attic = nodes
    wait_for("it is reachable", lambda: admin.pings(attic.address(MESH)), 30)
    assert list(reports(admin)) == [("problems", "unsupported-version")]
    status = admin.cli("status", check=False)
    assert status.returncode == 3
    assert "attic" in reports(admin)["problems", "unsupported-version"]["message"]
    refusal = admin.cli(*INVITE_GUEST, check=False)
    assert (refusal.returncode, "attic" in refusal.stderr) == (1, True)

    attic.stop(signal.SIGUSR1)  # `service restart` sends this signal.
    attic.start()
    wait_until_upgraded(nodes)
    admin.cli(*INVITE_GUEST)


def test_an_offline_one_is_a_note_holds_nothing_back_and_returns_upgraded(nodes):
    admin, server, attic = nodes
    attic.stop()
    wait_for_value("the reports", lambda: list(reports(admin)), [("notes", "unsupported-offline")], 30)
    note = reports(admin)["notes", "unsupported-offline"]
    assert "attic" in note["message"]
    assert "forget" in note["hint"]
    assert admin.cli("status", check=False).returncode == 0

    admin.cli(*INVITE_GUEST)
    admin.cli("rules", "apply", "-", "--yes", input="allow: [{from: non-guests}]")
    wait_for("the server has the rules", lambda: "non-guests" in (server.call("rules", mesh=MESH)["text"] or ""), 30)

    attic.start()
    wait_until_upgraded(nodes)
    wait_for("it has the rules", lambda: "non-guests" in (attic.call("rules", mesh=MESH)["text"] or ""), 30)
