"""Real daemons on hosts with networks of their own: tests start them, ask them, and wait for something to happen."""

import json
import os
import re
import select
import signal
import time
from base64 import b32decode
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial
from pathlib import Path
from typing import Any, Literal

import pytest
from click.testing import CliRunner, Result

from actors.control.edges.server import call
from scenarios.real.hosts import Host, Process, World
from smeg.cli.main import main
from smeg.errors import LocalError
from smeg.model.host_setup.kernel_routing import PROTOCOL
from tests.helpers import evidence, exhibits
from tests.helpers.left_out import need
from tests.kernel.interfaces import OPEN_WORLDS, look_at

PATIENCE = float(os.environ.get("SMEG_PATIENCE", "1"))
"""The factor by which deadlines are extended on a slow machine. An emulated processor is ten times slower."""
BUSY = 3
"""Everything may take this many times as long as usual, because the machine also runs other tests."""
GENEROUS = 60.0 * PATIENCE
"""Seconds that a test waits for something that usually takes a moment. Only a fault lets such a limit run out."""


def wait_for(what: str, holds: Callable[[], bool], seconds: float) -> float:
    """Wait until `holds()` is true, and return how many seconds that took. `seconds` is the most that it takes on an
    idle machine. It asserts no speed: the test fails only after a multiple of that, and never before `GENEROUS`.
    The longer it takes, the less often it polls."""
    started, longest = time.monotonic(), max(GENEROUS, seconds * PATIENCE * BUSY)
    while not holds():
        waited = time.monotonic() - started
        if waited > longest:
            pytest.fail(f"not within {longest:g} s: {what}")
        select.select([], [], [], min(0.05 + waited / 10, 0.25))
    return time.monotonic() - started


def wait_for_value(what: str, read: Callable[[], object], expected: object, seconds: float) -> float:
    """Like `wait_for`, until `read()` returns the expected value. A failure shows the last value."""
    last: object = None

    def is_expected() -> bool:
        nonlocal last
        last = read()
        return last == expected

    try:
        return wait_for(what, is_expected, seconds)
    except pytest.fail.Exception as failure:
        pytest.fail(f"{failure.msg}: expected {expected!r}, last saw {last!r}")


why_no_world = cache(World.check)


class _WorldOfTests(World):
    """A world whose hosts are in the report of a failed test."""

    is_judged_later = False

    def __init__(self) -> None:
        super().__init__()
        self._evidence_source = partial(exhibits.of_world, self)
        evidence.opened(self._evidence_source)
        OPEN_WORLDS.append(self)

    def close(self) -> None:
        try:
            if self in OPEN_WORLDS:
                OPEN_WORLDS.remove(self)
                evidence.closing(self._evidence_source, is_judged_later=self.is_judged_later)
                look_at(self.hosts.values())
        finally:
            super().close()

    def wireguard(self) -> Literal["kernel", "userspace"]:
        """Skips the test if this machine cannot have tunnels, or lacks the programs with which tests look at them."""
        need("wg", "nft")
        try:
            return super().wireguard()
        except LocalError as error:
            pytest.skip(str(error.problem))


class WorldOfScenario(_WorldOfTests):
    """A scenario closes its world before a test sees the verdicts. So the evidence is always collected."""

    is_judged_later = True


def make_world() -> World:
    """Makes a `World`. If that is impossible on this machine, the test is skipped with the reason."""
    problem = why_no_world()
    if problem is not None:
        pytest.skip(str(problem))
    need("ping", "ps", "sysctl")
    return _WorldOfTests()


def need_rewriting(host: Host) -> None:
    """Skip the test if nftables may not change the addresses of packets on this host."""
    need("nft")
    rule = "table ip probe { chain probe { ip daddr set 192.0.2.1; }; }"
    if "Operation not" in host.run(["nft", "--check", rule], check=False, timeout=GENEROUS).stderr:
        pytest.skip("this kernel lets only root rewrite packets")


def control_socket(host: Host) -> Path:
    return host.folder.parent / "smegmesh/control.sock"


def ask_daemon(host: Host, command: str, **arguments: object) -> Any:
    """Send a command to the daemon of a host as `smeg-cli` does. Raises `LocalError`.

    Tests ask again and again while they wait, and a process for each question would keep a processor busy."""
    return call(control_socket(host), command, arguments, GENEROUS)


def daemon_answers(host: Host) -> bool:
    """The file of the control socket proves nothing: it exists a moment before the daemon listens."""
    try:
        ask_daemon(host, "status", mesh=None)
    except LocalError:
        return False
    return True


class Node:
    """A host with a daemon. Its role is set to `peer`, so it stays a peer whatever a test does to its network."""

    def __init__(self, host: Host, backend: str, family: int = 4, **keys: object) -> None:
        """`keys` are added to the configuration. A key whose value is None is left out."""
        self.host = host
        self.name = host.name
        endpoint = host.address(4 if family == 4 else 6)
        self._settings: dict[str, object] = {
            "name": host.name,
            "stateDir": "/run/home/state",
            "role": "peer",
            "publicEndpoint": str(endpoint),
            "heartBeatInterval": 1,
            "backend": backend,
            **keys,
        }
        self._write_configuration()
        self.daemon: Process | None = None
        self._log = host.folder / "smeg-node.log"

    def start(self, *launcher: str) -> None:
        """`launcher` is a command that runs the daemon, such as `env NAME=value`."""
        self.launch(*launcher)
        wait_for(f"{self.name} answers", self.answers, 30)

    def launch(self, *launcher: str) -> None:
        """Like `start`, but returns at once."""
        self.daemon = self.host.start([*launcher, "smeg-node", "--config", "node.yaml"], log=self._log)

    def reconfigure(self, **keys: object) -> Any:
        """Set these keys in the configuration file, and let the daemon read it again. Returns its answer."""
        self._settings |= keys
        self._write_configuration()
        return self.call("reload")

    def _write_configuration(self) -> None:
        lines = (f"{key}: {json.dumps(value)}\n" for key, value in self._settings.items() if value is not None)
        (self.host.folder / "node.yaml").write_text("".join(lines))

    def kill9(self) -> None:
        assert self.daemon is not None
        self.daemon.kill9()

    def stop(self, number: signal.Signals = signal.SIGINT) -> None:
        """End the daemon, and check its exit status. After SIGTERM its tunnels stay for a while."""
        assert self.daemon is not None
        look_at([self.host])
        os.kill(self.daemon.pid, number)
        assert self.daemon.wait(GENEROUS) == 0

    def answers(self) -> bool:
        assert self.daemon is not None
        assert self.daemon.running, f"the daemon of {self.name} ended:\n{self.log()}"
        return daemon_answers(self.host)

    def log(self) -> str:
        return self._log.read_text()

    def cli(self, *argv: str, check: bool = True, input: str | None = None) -> Any:
        argv = ("smeg-cli", "--timeout", f"{GENEROUS:g}", *argv)
        return self.host.run(argv, check=check, input=input, timeout=2 * GENEROUS)

    def ask(self, *argv: str, input: str | None = None) -> Any:
        """The JSON that a `smeg-cli` command prints. Raises `LocalError` if the command fails."""
        done = self.cli("--json", *argv, check=False, input=input)
        return _answer(done.returncode, done.stdout)

    def cli_in_process(self, *argv: str, check: bool = True, input: str | None = None) -> Result:
        """Like `cli`, but a tenth as expensive, because no program starts. The command runs outside the host, so it may
        only talk to a running daemon and use absolute paths. `rotate-key`, for example, also pings. Two threads must
        not do this at the same time."""
        options = ["--socket", str(control_socket(self.host)), "--timeout", f"{GENEROUS:g}"]
        done = CliRunner().invoke(main, [*options, *argv], input=input, catch_exceptions=False)
        assert not check or done.exit_code == 0, done.output
        return done

    def ask_in_process(self, *argv: str, input: str | None = None) -> Any:
        """Like `ask`, with the limits of `cli_in_process`."""
        done = self.cli_in_process("--json", *argv, check=False, input=input)
        return _answer(done.exit_code, done.stdout)

    def call(self, command: str, **arguments: object) -> Any:
        return ask_daemon(self.host, command, **arguments)

    def members(self, mesh: str) -> dict[str, dict[str, Any]]:
        return {row["name"]: row for row in self.call("members", mesh=mesh)["members"]}

    def ipv4_of(self, mesh: str, name: str) -> str:
        """Waits for the address, because a member publishes it some time after it has joined."""
        wait_for(
            f"{self.name} knows the IPv4 address of {name}", lambda: "ipv4" in self.members(mesh).get(name, {}), 20
        )
        return str(self.members(mesh)[name]["ipv4"])

    def states(self, mesh: str) -> dict[str, str]:
        return {name: row["state"] for name, row in self.members(mesh).items()}

    def problems(self) -> list[str]:
        """The codes of the problems that `status` shows."""
        return [problem["code"] for problem in self.call("status")["problems"]]

    def key(self) -> bytes:
        """The public key by which members are ordered. Where that order decides, test both orders."""
        return b32decode(self.call("status")["node"].upper() + "====")

    def address(self, mesh: str) -> str:
        return str(next(row["address"] for row in self.members(mesh).values() if row["self"]))

    def pings(self, address: str) -> bool:
        """Whether one of the pings of a second is answered. An answer may be late, so wait for this to be true."""
        argv = ["ping", "-c1", "-i0.2", f"-w{max(1, round(PATIENCE))}", address]
        return self.host.run(argv, check=False, timeout=GENEROUS).returncode == 0

    def interfaces(self) -> list[str]:
        return re.findall(r"smeg-[^:@]*", self.host.run(["ip", "-o", "link"]).stdout)

    def wireguard_peers(self) -> set[str]:
        """The public keys of the peers of all WireGuard interfaces, as `wg show` lists them."""
        lines = self.host.run(["wg", "show", "all", "peers"], check=False).stdout.split()
        return {word for word in lines if word.endswith("=")}


def _answer(status: int, stdout: str) -> Any:
    answer = json.loads(stdout)
    if status not in (0, 3):
        error = answer.get("error", answer)
        raise LocalError(error["code"], error["message"], error["hint"])
    return answer


def showconf(text: str) -> dict[str, dict[str, str]]:
    """The peers in the output of `wg showconf`, by public key. Each has its fields as text."""
    peers: dict[str, dict[str, str]] = {}
    for section in text.split("[Peer]")[1:]:
        fields = dict(line.split(" = ", 1) for line in section.strip().splitlines() if " = " in line)
        peers[fields.pop("PublicKey")] = fields
    return peers


def all_at_once(work: Iterable[Callable[[], object]], most: int = 8) -> None:
    """Call these functions in parallel, at most `most` at a time. Raises the first exception."""
    with ThreadPoolExecutor(most) as pool:
        for done in [pool.submit(each) for each in work]:
            done.result()


def form_mesh(nodes: list[Node], mesh: str) -> None:
    """The first node makes a mesh. The others join it one after another with the same token."""
    first, *others = nodes
    first.call("new-mesh", name=mesh)
    token = first.call("invite", mesh=mesh, uses=max(1, len(others)))["token"]
    for node in others:
        node.call("join-mesh", token=token)


def start_mesh(nodes: list[Node], mesh: str) -> None:
    all_at_once(node.start for node in nodes)
    form_mesh(nodes, mesh)


def wait_until_all_alive(nodes: list[Node], mesh: str) -> None:
    """Wait until each of these nodes knows exactly these members, and all of them as alive."""
    alive = {node.name: "alive" for node in nodes}
    wait_for("all are alive", lambda: all(node.states(mesh) == alive for node in nodes), 20)


def left_over(node: Node) -> list[str]:
    """Everything that an ended daemon has left on its host, except its state."""
    found = [f"interface {name}" for name in node.interfaces()]
    routes = node.host.run(["ip", "route", "show", "table", "all"]).stdout
    found += [f"route {line}" for line in routes.splitlines() if "smeg" in line or f"proto {PROTOCOL}" in line]
    rules = node.host.run(["sh", "-c", "ip -4 rule; ip -6 rule"]).stdout
    found += [f"rule {line}" for line in rules.splitlines() if f"proto {PROTOCOL}" in line]
    tables = node.host.run(["sh", "-c", "nft list tables 2>/dev/null || true"]).stdout
    found += [line for line in tables.splitlines() if "smeg-" in line]
    run = Path(node.host.folder).parent
    found += [f"file {path}" for path in (run / "smegmesh").glob("*")] if (run / "smegmesh").exists() else []
    found += [f"socket {path}" for path in (run / "wireguard").glob("*")] if (run / "wireguard").exists() else []
    found += [f"lock {path}" for path in (node.host.folder / "state").glob("lock")]
    # All hosts share one list of processes, so only those in this host's network namespace count. Zombies do not count:
    # their parent has to reap them.
    processes = node.host.run(["ps", "-ewwo", "netns,stat,args"]).stdout
    own = node.host.run(["readlink", "/proc/self/ns/net"]).stdout.strip("net:[]\n")
    lines = [line.split(None, 2) for line in processes.splitlines()]
    running = [command for namespace, state, command in lines if namespace == own and "Z" not in state]
    return found + [f"process {command}" for command in running if is_of_daemon(command)]


def is_of_daemon(command: str) -> bool:
    """Whether a daemon may have started this command line. The folder of the sources may have "smeg" in its path."""
    return re.search(r"\bsmeg(-[^/ ]+|\.[a-z_.]+)( |$)", command) is not None
