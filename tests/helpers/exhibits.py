"""Collects the state of daemons and hosts for the report of a failed test (`evidence.py`).

A daemon may be dead or stopped by now. Then its exhibit is the error that the question has caused.
"""

import subprocess
from collections.abc import Iterator
from pathlib import Path

from click.testing import CliRunner

from actors.control.edges.server import call
from scenarios.real.hosts import Host, World
from smeg.cli.main import main
from smeg.errors import LocalError
from tests.helpers.evidence import Exhibit

ANSWER_SECONDS = 10
LOG_LINES = 25
STATE_LINES = 150
_NETWORK = {
    "addresses": "ip -brief address",
    "tunnels": "wg show",
    "routes": "for f in -4 -6; do ip $f rule; ip $f route show table all; done"
    " | grep -vE '^(local|broadcast|multicast|anycast|fe80::/64) '",
    "tables": "nft list ruleset | expand --tabs=2 | grep .",
}


def of_world(world: World) -> Iterator[Exhibit]:
    """The report shows only the hosts that have run a daemon. Routers and servers are in the kept folder."""
    for host in world.hosts.values():
        root = host.folder.parents[1]
        logs = [log for log in (host.folder / "smeg-node.log", root / "var/log/smeg-node.log") if log.exists()]
        socket = root / "run/smegmesh/control.sock"
        has_daemon = bool(logs) or socket.exists()
        if has_daemon:
            yield from of_daemon(host.name, logs, socket)
        for title, script in _NETWORK.items():
            yield Exhibit(host.name, title, _output(host, script), STATE_LINES if has_daemon else 0)
        for log in sorted({*host.folder.glob("*.log")} - {*logs}):
            yield Exhibit(host.name, log.name, log.read_text(errors="replace"), 0)


def of_daemon(name: str, logs: list[Path], socket: Path) -> Iterator[Exhibit]:
    yield Exhibit(name, "log", "".join(log.read_text(errors="replace") for log in logs if log.exists()), LOG_LINES)
    try:
        meshes = call(socket, "list-meshes", {}, ANSWER_SECONDS)["meshes"]
    except LocalError as error:
        yield Exhibit(name, "status", error.problem.message, STATE_LINES)
        return
    yield Exhibit(name, "status", _printed(socket, "status"), STATE_LINES)
    for mesh in meshes:
        yield Exhibit(
            name, f"members and paths in {mesh['name']}", _printed(socket, "members", mesh["id"]), STATE_LINES
        )


def _printed(socket: Path, *command: str) -> str:
    options = ["--socket", str(socket), "--timeout", str(ANSWER_SECONDS)]
    done = CliRunner(env={"COLUMNS": "200"}).invoke(main, [*options, *command])
    return done.output or repr(done.exception)


def _output(host: Host, script: str) -> str:
    try:
        done = host.run(["sh", "-c", script], check=False, timeout=ANSWER_SECONDS)
    except subprocess.TimeoutExpired:
        return f"no answer within {ANSWER_SECONDS} s"
    return done.stdout + done.stderr
