"""Rules with real daemons, tunnels and packets: what they refuse gets an answer, and open connections end."""

import sys
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial

import pytest

from scenarios.real.hosts import HOME, Process
from scenarios.real.installed import path
from tests.helpers.holders import remove_all_tables
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

pytestmark = pytest.mark.slow

MESH = "home"
SERVER = """
import socket, threading, time
def push(connection):
    try:
        while True:
            connection.sendall(b"x")
            time.sleep(0.002)
    except OSError:
        pass
for port in (80, 7000):
    listening = socket.create_server(("::", port), family=socket.AF_INET6)
    def serve(listening=listening):
        while True:
            threading.Thread(target=push, args=(listening.accept()[0],), daemon=True).start()
    threading.Thread(target=serve, daemon=port == 80).start()
"""
READER = """
import socket, sys
connection = socket.create_connection((sys.argv[1], int(sys.argv[2])))
print("connected", flush=True)
while connection.recv(1):
    pass
"""
SLOW_NFT = f"""#!/bin/sh
PATH=${{PATH#*:}}
case "$*" in *smeg-{MESH}*)
  [ -e {HOME}/peers-without-table ] || {{ sleep 1; wg show all peers >{HOME}/peers-without-table; }}
esac
exec nft "$@"
"""
"""An `nft` that is slow when it is first asked about the table of the rules, and notes the tunnels by then."""
PYTHON = (sys.executable, "-IS", "-c")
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
        return self.ada.cli_in_process("rules", "apply", "-", *options, input=text).stdout

    def enforced(self) -> bool:
        return self.ada.cli_in_process("rules", "status", check=False).exit_code == 0

    def connect(self, node: Node, port: int) -> Process:
        """Open a connection to `web`. The program that reads from it ends with the connection."""
        log = node.host.folder / f"{port}.log"
        log.unlink(missing_ok=True)
        reader = node.host.start([*PYTHON, READER, self.address, str(port)], log=log)
        wait_for("it is connected", lambda: "connected" in reader.log.read_text(), 20)
        return reader


def outcome(node: Node, to: str, port: int) -> str:
    """Try to connect, and return the result: `connected`, `refused` or `silent`."""
    program = f"""
import socket
try:
    socket.create_connection(({to!r}, {port}), 10).recv(1)
    print("connected")
except ConnectionError:
    print("refused")
except OSError:
    print("silent")
"""
    return node.host.run([*PYTHON, program]).stdout.strip()


@pytest.fixture(scope="module")
def team() -> Iterator[Team]:
    with make_world() as world:
        backend = world.wireguard()
        nodes = [Node(world.host(name), backend) for name in ("ada", "cy", "web")]
        start_mesh(nodes, MESH)
        nodes[2].host.start([*PYTHON, SERVER])
        yield Team(*nodes, nodes[2].address(MESH))


def test_rules_decide_who_reaches_what(team: Team) -> None:
    wait_for("the server listens", lambda: outcome(team.cy, team.address, 7000) == "connected", 20)
    team.ada.cli_in_process("grant", "web", "--tag", "server")
    open_connection = team.connect(team.cy, 7000)
    assert "lose" in team.apply(RULES)
    wait_for("all members enforce the rules", team.enforced, 20)
    assert outcome(team.cy, team.address, 80) == "connected"
    assert outcome(team.cy, team.address, 7000) == "refused"
    assert outcome(team.ada, team.address, 7000) == "connected"
    self_test = f"from smeg.edges.underlay.pings import ping_once; assert ping_once({team.ada.address(MESH)!r}, 5)"
    echo = partial(team.cy.host.run, [sys.executable, "-c", self_test], check=False)
    wait_for("the daemon's own test of a tunnel passes the rules", lambda: echo().returncode == 0, 10)
    assert not team.cy.pings(team.ada.address(MESH))
    assert "line 5" in team.ada.cli_in_process("why", "ada", "web", "--port", "7000").stdout
    assert "no rule" in team.ada.cli_in_process("why", "cy", "web", "--port", "ssh").stdout
    wait_for("the open connection ends", lambda: not open_connection.running, 10)


def test_a_comment_in_another_encoding_is_no_mistake(team: Team) -> None:
    file = team.ada.host.folder / "rules.yaml"
    file.write_bytes(f"# Büro{RULES}".encode("cp1252"))
    assert "is valid" in team.ada.cli_in_process("rules", "check", str(file)).stderr


def test_rules_hold_while_the_daemon_is_restarted(team: Team) -> None:
    team.web.kill9()
    team.web.host.run(["nft", "flush", "ruleset"])
    assert outcome(team.cy, team.address, 7000) == "refused"
    remove_all_tables(team.web.host)
    team.web.start()
    wait_for("the rules are back", lambda: outcome(team.cy, team.address, 7000) == "refused", 20)
    team.web.host.run(["nft", "flush", "ruleset"])
    wait_for("they come back by themselves", lambda: outcome(team.cy, team.address, 7000) == "refused", 20)
    assert outcome(team.cy, team.address, 80) == "connected"


def test_after_a_boot_the_tunnels_wait_for_the_table_of_the_rules(team: Team) -> None:
    web = team.web
    web.stop()
    web.host.run(["nft", "flush", "ruleset"])
    assert web.interfaces() == []
    slow_nft = web.host.folder / "slow/nft"
    slow_nft.parent.mkdir()
    slow_nft.write_text(SLOW_NFT)
    slow_nft.chmod(0o755)
    web.start("env", f"PATH={HOME}/slow:{path()}")
    wait_for("allowed connections get in", lambda: outcome(team.cy, team.address, 80) == "connected", 20)
    assert (web.host.folder / "peers-without-table").read_text() == ""
    assert outcome(team.cy, team.address, 7000) == "refused"


def test_connections_from_a_time_without_tables_are_judged_as_if_their_beginning_had_been_seen(team: Team) -> None:
    """The server speaks first, and the clients only read."""
    team.web.kill9()
    remove_all_tables(team.web.host)
    allowed, refused = team.connect(team.cy, 80), team.connect(team.cy, 7000)
    team.web.start()
    wait_for("the refused connection ends", lambda: not refused.running, 20)

    def received() -> str:
        return team.cy.host.run(["sh", "-c", "ss -tiH dport = 80 | grep -o 'bytes_received:[0-9]*'"]).stdout

    for _ in range(3):
        wait_for("the allowed one goes on", partial(lambda before: received() != before, received()), 20)
    team.apply("allow: []", "--yes")
    wait_for("it ends with its rule", lambda: not allowed.running, 20)
    team.apply(RULES, "--yes")
    wait_for("all members enforce the rules", team.enforced, 20)


def test_the_former_rules_come_back_without_a_confirmation(team: Team) -> None:
    open_connection = team.connect(team.ada, 80)
    team.apply("allow: []", "--yes", "--confirm", "4s")
    # A new connection would show this only if it came before the former rules are back.
    wait_for("nothing is allowed", lambda: not open_connection.running, 20)
    wait_for("the former rules are back", lambda: outcome(team.ada, team.address, 80) == "connected", 20)
    team.ada.cli_in_process("rules", "remove")
    wait_for("everybody reaches everything", lambda: outcome(team.cy, team.address, 7000) == "connected", 20)
