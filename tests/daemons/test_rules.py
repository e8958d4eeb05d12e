"""Rules with real daemons, tunnels and packets: what they refuse gets an answer, and open connections end."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from tests.nodes import Node, all_at_once, form_mesh, make_world, wait_for

MESH = "home"
SERVER = """
import socket, threading, time
def push(connection):
    try:
        while True:
            connection.sendall(b"x")
            time.sleep(0.05)
    except OSError:
        pass
for port in (80, 7000):
    listening = socket.create_server(("::", port), family=socket.AF_INET6)
    def serve(listening=listening):
        while True:
            threading.Thread(target=push, args=(listening.accept()[0],), daemon=True).start()
    threading.Thread(target=serve, daemon=port == 80).start()
"""
RULES = """
groups:
  servers: tag:server
allow:
  - {from: ada, to: all}
  - {from: all, to: servers, ports: [http, icmp]}
tests:
  - {from: cy, to: web, port: 7000, reach: no}
"""


@dataclass
class Team:
    ada: Node
    """The admin."""
    cy: Node
    web: Node
    address: str
    """That of `web`."""

    def apply(self, text: str, *options: str) -> str:
        return self.ada.host.run(["smeg-cli", "rules", "apply", "-", *options], input=text).stdout

    def enforced(self) -> bool:
        return self.ada.cli("rules", "status", check=False).returncode == 0


def outcome(node: Node, to: str, port: int) -> str:
    """Try to connect, and return the result: `connected`, `refused` or `silent`."""
    program = f"""
import socket
try:
    socket.create_connection(({to!r}, {port}), 2).recv(1)
    print("connected")
except ConnectionError:
    print("refused")
except OSError:
    print("silent")
"""
    return node.host.run([sys.executable, "-c", program]).stdout.strip()


@pytest.fixture(scope="module")
def team() -> Iterator[Team]:
    with make_world() as world:
        backend = world.wireguard()
        nodes = [Node(world.host(name), backend) for name in ("ada", "cy", "web")]
        nodes.append(Node(world.host("dry"), "dry-run"))
        all_at_once(node.start for node in nodes)
        form_mesh(nodes, MESH)
        nodes[2].host.start([sys.executable, "-c", SERVER])
        yield Team(*nodes[:3], nodes[2].address(MESH))


def test_rules_decide_who_reaches_what(team: Team) -> None:
    wait_for("the server listens", lambda: outcome(team.cy, team.address, 7000) == "connected", 20)
    team.ada.cli("grant", "web", "--tag", "server")
    reading = f"import socket; s = socket.create_connection(({team.address!r}, 7000))\nwhile s.recv(1): pass"
    open_connection = team.cy.host.start([sys.executable, "-c", reading])
    assert "lose" in team.apply(RULES)
    wait_for("all members enforce the rules", team.enforced, 20)
    assert outcome(team.cy, team.address, 80) == "connected"
    assert outcome(team.cy, team.address, 7000) == "refused"
    assert outcome(team.ada, team.address, 7000) == "connected"
    self_test = f"from smeg.edges.system.echo import echoes; assert echoes({team.ada.address(MESH)!r}, 5)"
    team.cy.host.run([sys.executable, "-c", self_test])
    assert not team.cy.pings(team.ada.address(MESH))
    assert "line 5" in team.ada.cli("why", "ada", "web", "--port", "7000").stdout
    assert "no rule" in team.ada.cli("why", "cy", "web", "--port", "ssh").stdout
    wait_for("the open connection ends", lambda: not open_connection.running, 10)


def test_a_comment_in_another_encoding_is_no_mistake(team: Team) -> None:
    (team.ada.host.folder / "rules.yaml").write_bytes(f"# Büro{RULES}".encode("cp1252"))
    assert "has no mistakes" in team.ada.cli("rules", "check", "rules.yaml").stderr


def test_rules_hold_while_the_daemon_is_restarted(team: Team) -> None:
    assert team.web.daemon is not None
    team.web.daemon.kill9()
    assert outcome(team.cy, team.address, 7000) == "refused"
    team.web.host.run(["nft", "flush", "ruleset"])
    team.web.start()
    wait_for("the rules are back", lambda: outcome(team.cy, team.address, 7000) == "refused", 20)
    team.web.host.run(["nft", "flush", "ruleset"])
    wait_for("they come back by themselves", lambda: outcome(team.cy, team.address, 7000) == "refused", 20)
    assert outcome(team.cy, team.address, 80) == "connected"


def test_the_former_rules_come_back_without_a_confirmation(team: Team) -> None:
    team.apply("allow: []", "--yes", "--confirm", "3s")
    wait_for("nothing is allowed", lambda: outcome(team.ada, team.address, 80) == "refused", 20)
    wait_for("the former rules are back", lambda: outcome(team.ada, team.address, 80) == "connected", 20)
    team.ada.cli("rules", "remove")
    wait_for("everybody reaches everything", lambda: outcome(team.cy, team.address, 7000) == "connected", 20)
