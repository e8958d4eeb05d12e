"""Makes two meshes of five hosts with `smeg-cli`. The results for each release are in `release-N.json.xz`.

The hosts may have different versions.

`one` has made the mesh `home`, and `three` the mesh `work`. `two` bridges them, and `four` is a client. Two static
clients, `phone` and `tablet`, are connected to `three` in `home`, and `five` has been evicted from both.
"""

import json
import os
import re
import select
import signal
import time
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from subprocess import CompletedProcess
from typing import Any

from scenarios.hosts import Host, Process, World
from smeg.edges.control import call
from smeg.errors import LocalError

NAMES = ("one", "two", "three", "four", "five")
KEYS: Mapping[str, Mapping[str, object]] = {
    "one": {"dnsAddress": "::1", "postUp": "/bin/sh -c 'env | sort > /run/home/hook'"},
    "two": {"advertiseRoutes": True},
    "three": {"meshes": {"home": {"advertiseRoutes": False}}},
    "four": {"role": "client"},
}
"""The configuration keys of single hosts, in addition to those that all hosts have."""
PATIENCE = float(os.environ.get("SMEG_PATIENCE", "1"))
"""The factor by which deadlines are extended on a slow machine."""
PATIENT = 180.0 * PATIENCE
"""seconds after which a test gives up waiting. It is so long that only a fault, and no busy machine, uses it up."""
RUN_ALL = """
import json, sys
from click.testing import CliRunner
from smeg.cli.main import main
results = [CliRunner().invoke(main, ["--json", *argv], catch_exceptions=False) for argv in json.load(sys.stdin)]
json.dump([(result.exit_code, result.stdout) for result in results], sys.stdout)
"""
"""Runs several commands of `smeg-cli`, which it loads only once."""


def until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENT
    while not holds():
        assert time.monotonic() < deadline, f"not within {PATIENT:g} s: {what}"
        select.select([], [], [], 0.2)


def side_by_side(*work: Callable[[], object]) -> None:
    with ThreadPoolExecutor() as pool:
        for done in [pool.submit(each) for each in work]:
            done.result()


class Node:
    """A host with a daemon. `env` is the environment of its programs. Its `PATH` decides which version runs."""

    def __init__(self, host: Host, backend: str, env: Mapping[str, str] | None = None, **keys: object) -> None:
        self.host = host
        self.env = env
        usual = {"name": host.name, "stateDir": "/run/home/state", "publicEndpoint": str(host.address(4)),
                 "heartBeatInterval": 1, "backend": backend}  # fmt: skip
        text = "".join(f"{key}: {json.dumps(value)}\n" for key, value in {**usual, **keys}.items())
        (host.folder / "node.yaml").write_text(text)
        self.daemon: Process | None = None

    def start(self) -> None:
        self.daemon = self.host.start(["smeg-node", "--config", "node.yaml"], env=self.env)
        until(f"{self.host.name} answers", self._answers)

    def _answers(self) -> bool:
        assert self.daemon is not None
        assert self.daemon.running, (self.host.folder / "smeg-node.log").read_text()
        try:
            self.call("list-meshes")
        except LocalError:
            return False
        return True

    def stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        assert self.daemon is not None
        os.kill(self.daemon.pid, number)
        assert self.daemon.wait(PATIENT) == 0

    def cli(self, *argv: str, input: str | None = None) -> CompletedProcess[str]:
        command = ["smeg-cli", "--timeout", f"{PATIENT:g}", *argv]
        return self.host.run(command, env=self.env, input=input, timeout=PATIENT, check=False)

    def ask(self, *argv: str, input: str | None = None) -> Any:
        """The JSON that a successful command prints."""
        done = self.cli("--json", *argv, input=input)
        assert done.returncode in (0, 3), f"{self.host.name}: {argv[0]}: {done.stderr}"
        return json.loads(done.stdout) if done.stdout else None

    def run_all(self, *commands: tuple[str, ...]) -> list[tuple[int, str]]:
        """The exit status and the output of each command."""
        text = json.dumps([("--timeout", f"{PATIENT:g}", *argv) for argv in commands])
        done = self.host.run(["python", "-c", RUN_ALL], env=self.env, input=text, timeout=PATIENT)
        return json.loads(done.stdout)

    def do(self, *commands: tuple[str, ...]) -> None:
        """Run commands that have to succeed."""
        for argv, (status, stdout) in zip(commands, self.run_all(*commands), strict=True):
            assert status in (0, 3), f"{self.host.name}: {argv[0]}: {stdout}"

    def call(self, command: str, **arguments: object) -> Any:
        """Ask the daemon without `smeg-cli`. This is for polling, where a process for each question costs too much."""
        return call(self.host.folder.parent / "smegmesh/control.sock", command, arguments, PATIENT)

    def members(self, mesh: str) -> dict[str, dict[str, Any]]:
        return {row["name"]: row for row in self.call("members", mesh=mesh)["members"]}

    def wait_until_it_pings(self, address: str) -> None:
        argv = ["ping", "-c1", "-W1", address]
        until(f"{self.host.name} pings {address}", lambda: self.host.run(argv, check=False).returncode == 0)

    def join(self, mesh: str, admin: Node, *options: str) -> None:
        self.ask("join-mesh", "-", input=admin.ask("invite", mesh, *options)["token"])

    def interfaces(self) -> list[str]:
        return re.findall(r"smeg-[^:@]*", self.host.run(["ip", "-o", "link"]).stdout)


def make(world: World, programs: Mapping[str, Mapping[str, str]] | None = None) -> dict[str, Node]:
    """Make the hosts. `programs` has the environments of hosts that run another version, by name."""
    backend, programs = world.wireguard(), programs or {}
    return {name: Node(world.host(name), backend, programs.get(name), **KEYS.get(name, {})) for name in NAMES}


def play(nodes: Mapping[str, Node]) -> None:
    """Form both meshes with daemons that have just been started, and wait until nothing changes any more."""
    one, two, three, four, five = (nodes[name] for name in NAMES)
    side_by_side(lambda: one.ask("new-mesh", "home"), lambda: three.ask("new-mesh", "work"))
    side_by_side(
        lambda: three.join("home", one, "--prefix", "2001:db8:7::/48"),
        lambda: four.join("home", one, "--role", "client"),
        *(lambda node=node, mesh=mesh, admin=admin: node.join(mesh, admin)
          for node in (two, five) for mesh, admin in (("home", one), ("work", three))),
    )  # fmt: skip
    three.do(
        ("put-alias", "home", "web"),
        ("put-description", "home", "the shop's front end"),
        ("set-service", "home", "http", "--port", "80", "--text", "path=/"),
        ("set-service", "home", "dns", "--port", "53", "--protocol", "udp"),
        ("export", "home", "--static", "phone", "--expires", "3650d"),
        ("export", "home", "--static", "tablet", "--expires", "3650d"),
        ("evict", "work", "five", "--reason", "lost"),
    )
    one.ask("evict", "home", "five", "--reason", "lost")
    side_by_side(lambda: settle(one, "home", 4), lambda: settle(two, "work", 2))


def settle(node: Node, mesh: str, members: int) -> None:
    """Wait until a mesh has this many members, and all have the same documents."""
    until(f"{node.host.name} knows {mesh}", lambda: len(node.members(mesh)) == members)
    node.ask("converge", mesh, "--wait", "--timeout", f"{PATIENT:g}")


TOUR: tuple[tuple[str, ...], ...] = (
    ("status",), ("list-meshes",), ("members", "home"), ("plan", "home"), ("plan", "home", "--without", "two"),
    ("routes",), ("why", "four"), ("converge", "home"), ("metrics",), ("reload",),
    ("ping", "two", "--count", "1"), ("query-mesh", "home", "[].{name: name, alias: alias, key: publicKey}"),
    ("get-graph",), ("doctor", "--config", "node.yaml"), ("config", "check", "node.yaml"), ("export", "home"),
    ("watch", "--last", "3", "--count", "3"), ("invite", "home"), ("members", "nowhere"), ("evict", "home", "nobody"),
    ("admin", "list", "home"), ("list-tokens", "home", "--all"), ("history", "home"),
    ("cancel-token", "home", "none"), ("admin", "remove", "home", "nobody"), ("grant", "home", "nobody", "--exit"),
    ("root", "use", "nowhere"), ("rotate-key", "home", "--end-old"),
)  # fmt: skip
"""Commands that change nothing: they only show something, or are refused."""

INVITES = ((), ("--role", "client"), ("--uses", "3", "--expires", "3650d", "--exit", "--prefix", "2001:db8:7::/48"))
"""The options with which `one` makes tokens."""
DNS = (
    ("one.home.smeg", "AAAA"), ("web.home.smeg", "AAAA"), ("web.home.smeg", "TXT"), ("three.home.smeg", "AAAA"),
    ("four.home.smeg", "AAAA"), ("phone.home.smeg", "AAAA"), ("tablet.web.home.smeg", "AAAA"),
    ("_http._tcp.web.home.smeg", "SRV"), ("_http._tcp.home.smeg", "SRV"), ("_http._tcp.web.home.smeg", "TXT"),
    ("_dns._udp.three.home.smeg", "SRV"), ("five.home.smeg", "AAAA"),
)  # fmt: skip
"""DNS names and record types that `one` is asked for."""


def look_up(node: Node, name: str, type_: str) -> list[str]:
    done = node.host.run(["dig", "@::1", "-p", "51753", "+short", type_, name])
    return sorted(done.stdout.splitlines())


COUNTERS = frozenset({"dropped", "set"})
"""Fields whose value is an object with data as its keys."""


def answers(nodes: Iterable[Node], tour: tuple[tuple[str, ...], ...] = TOUR) -> dict[str, dict[str, Any]]:
    """For each command of the tour, how it ends (its exit status, and the code of an error), and the fields in the
    answers of all nodes with their types."""
    found: dict[str, dict[str, Any]] = {" ".join(argv): {"ends": set(), "fields": {}} for argv in tour}

    def ask(node: Node) -> None:
        # After a quiet restart a daemon has only two events, so `watch --count 3` would wait for ever.
        commands = [(*argv[:-1], "2") if argv[0] == "watch" else argv for argv in tour]
        for argv, (status, stdout) in zip(tour, node.run_all(*commands), strict=True):
            known = found[" ".join(argv)]
            # `watch` prints one JSON document on each line. All other commands print a single indented one.
            texts = stdout.splitlines() if stdout.startswith('{"') else [stdout]
            documents = [json.loads(text) for text in texts]
            assert status != 1 or "error" in documents[0], f"{' '.join(argv)} has failed: {stdout}"
            code = documents[0]["error"]["code"] if status == 1 else ""
            known["ends"].add(f"{status} {code}".strip())
            for path, type_ in shape(documents):
                known["fields"].setdefault(path, set()).add(type_)

    side_by_side(*(lambda node=node: ask(node) for node in nodes))
    return found


def shape(value: object, at: str = "") -> Iterable[tuple[str, str]]:
    """The path and the type of each field in an answer."""
    yield at, type(value).__name__
    if isinstance(value, dict) and at.rpartition(".")[2] not in COUNTERS:
        for name, inner in value.items():
            yield from shape(inner, f"{at}.{name}")
    elif isinstance(value, list):
        for inner in value:
            yield from shape(inner, f"{at}[]")


PASSPHRASE = "correct horse battery staple"
FILES = ("one.backup", "home.root", "home.history")
"""The files that `administer` writes: a backup, a root key and a history."""
KNOWN = (("admin", "list"), ("list-tokens", "--all"), ("history",))
"""Besides `members`, the commands with which each member is asked about its meshes."""


def administer(nodes: Mapping[str, Node]) -> None:
    """Continue after `play`: `two` becomes an admin of `home`, and `four` gets a new WireGuard key there."""
    one, two, four = (nodes[name] for name in ("one", "two", "four"))
    one.do(
        ("admin", "add", "home", "two"),
        ("admin", "add", "home", "three"),
        ("admin", "remove", "home", "three"),
        ("grant", "home", "four", "--exit", "--prefix", "2001:db8:9::/48"),
        ("revoke", "home", "four", "--exit"),
    )
    until("two can invite", lambda: two.cli("invite", "home", "--expires", "3650d").returncode == 0)
    cancelled = one.ask("invite", "home", "--uses", "7", "--expires", "3650d")
    (row,) = (row for row in one.ask("list-tokens", "home")["tokens"] if row["uses"] == 7)
    assert cancelled["token"]
    one.ask("cancel-token", "home", row["id"])
    four.ask("rotate-key", "home", "--overlap", "30d")
    (one.host.folder / "passphrase").write_text(PASSPHRASE)
    one.do(
        ("backup", "one.backup", "--config", "node.yaml", "--passphrase-file", "passphrase"),
        ("root", "export", "home", "home.root", "--passphrase-file", "passphrase"),
        ("history", "home", "--export", "home.history"),
    )


def files(node: Node) -> dict[str, str]:
    return {name: (node.host.folder / name).read_bytes().hex() for name in FILES}
