"""How long the table of the connection log lives, with real daemons and tunnels."""

import sys

import pytest

from scenarios.real.hosts import World
from smeg.acl.log_table import TABLE_PREFIX
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, start_mesh, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.long]

MESH = "home"
CONNECT = "import socket, sys; socket.socket(socket.AF_INET6).connect_ex((sys.argv[1], 5432))"


def table(node: Node) -> str:
    tables = node.host.run(["nft", "list", "ruleset"]).stdout.split("table inet ")
    return "".join(each for each in tables if each.startswith(TABLE_PREFIX))


def test_the_table_outlasts_the_daemon_and_a_flush_but_not_the_membership(world: World) -> None:
    need("nft")
    backend = world.wireguard()
    bo, db = (Node(world.host(name), backend) for name in ("bo", "db"))
    start_mesh([bo, db], MESH)
    wait_for("there is a tunnel", lambda: bo.pings(db.address(MESH)), 30)
    wait_for("db records", lambda: db.address(MESH) in table(db), 20)
    bo.host.run([sys.executable, "-IS", "-c", CONNECT, db.address(MESH)], timeout=30)
    assert ". 5432 " in table(db)

    db.kill9()
    db.host.run(["nft", f"flush table inet {table(db).split()[0]}"])  # This removes only the rules.
    db.start()
    wait_for("the next daemon has loaded its chains", lambda: "goto" in table(db), 20)
    assert ". 5432 " in table(db)

    db.reconfigure(connectionLog=False)
    wait_for("the table is gone", lambda: not table(db), 20)
    db.reconfigure(connectionLog=True)
    wait_for("db records again", lambda: table(db), 20)
    db.host.run(["nft", "flush ruleset"])
    wait_for("the table is back", lambda: table(db), 20)

    db.call("leave-mesh", mesh=MESH)
    wait_for("the table has gone with the mesh", lambda: not table(db), 30)
