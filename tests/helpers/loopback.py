"""Real daemons on loopback addresses of this machine, without WireGuard.

Tests of users' mistakes start them and ask them, and check the error message and what a refused command has left
behind.
"""

import json
import os
import re
import signal
import subprocess
import sys
from base64 import b64decode, b64encode, urlsafe_b64encode
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from itertools import cycle
from pathlib import Path
from typing import Any

from click.testing import CliRunner

from actors.control.edges.server import call
from smeg.cli.main import main
from smeg.errors import LocalError
from tests.helpers import evidence, exhibits
from tests.helpers.nodes import PATIENCE, wait_for

PROGRAMS = Path(sys.executable).parent
TRACEBACK = "Traceback (most recent call last)"
GOSSIP_PORT = 21800
"""Not the default port, on which a developer's own daemon listens at all addresses."""
_numbers = cycle(range(1, 255))


def fresh_address() -> str:
    """A loopback address that no other running test uses. All of 127.0.0.0/8 belongs to this machine."""
    return f"127.{os.getpid() >> 8 & 0x7F | 0x80}.{os.getpid() & 0xFF}.{next(_numbers)}"


@dataclass(frozen=True)
class Refusal:
    """The error of a failed command."""

    code: str
    message: str
    hint: str

    def __str__(self) -> str:
        return f"{self.code}: {self.message} ({self.hint})"


def check_refusal(status: int, stdout: str, stderr: str) -> Refusal:
    """The error that a failed `smeg-cli --json` printed. The test fails if the message or the hint is missing, or if
    standard error says anything else."""
    assert status == 1, (status, stdout, stderr)
    assert TRACEBACK not in stdout + stderr
    error = json.loads(stdout)["error"]
    refusal = Refusal(error["code"], error["message"], error["hint"])
    assert refusal.message, "it says what is wrong"
    assert refusal.hint, f"it says what to do next: {refusal}"
    assert refusal.code != "internal"
    assert _without_additions(stderr) == _without_additions(f"error: {refusal.message}\nhint: {refusal.hint}\n")
    return refusal


def _without_additions(text: str) -> str:
    """For people, commands get `sudo` and MESH where they need them. So this keeps only the first word of each."""
    return re.sub(r"(`smeg-cli [\w-]+)[^`]*", r"\1", text.replace("sudo ", ""))


def check_start_error(status: int, stderr: str) -> tuple[str, str]:
    """The message and the hint of a daemon that did not start. They are its last lines, after its log."""
    assert status == 1, (status, stderr)
    assert TRACEBACK not in stderr
    assert stderr.count("error: ") == 1
    before, _, error = stderr.partition("error: ")
    assert not before or before.endswith("\n")
    message, separator, hint = error.partition("\nhint: ")
    assert separator, f"it says what to do next: {error}"
    return message, hint.strip()


class Daemon:
    """A `smeg-node` with a folder of its own, and methods that send it requests or run `smeg-cli`."""

    def __init__(self, folder: Path, **keys: object) -> None:
        folder.mkdir(exist_ok=True)
        self.folder = folder
        self.name = folder.name
        self.address = fresh_address()
        self.state = folder / "state"
        self.config = folder / "node.yaml"
        self.log_file = folder / "log"
        self.process: subprocess.Popen[bytes] | None = None
        self.configure(**keys)

    def configure(self, **keys: object) -> None:
        settings = {
            "name": self.name,
            "stateDir": str(self.state),
            "runtimeDir": str(self.folder / "run"),
            "gossipAddress": self.address,
            "gossipPort": GOSSIP_PORT,
            "publicEndpoint": self.address,
            "backend": "dry-run",
            "heartBeatInterval": 0.5,
            "repairInterval": 0.5,
            **keys,
        }
        self.socket = Path(str(settings["runtimeDir"])) / "control.sock"
        self.config.write_text("".join(f"{key}: {json.dumps(value)}\n" for key, value in settings.items()))

    # The daemon.

    def launch(self) -> None:
        """Start the daemon, and do not wait until it answers."""
        with self.log_file.open("ab") as log:
            self.process = subprocess.Popen(
                [PROGRAMS / "smeg-node", "--config", self.config],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def start(self) -> None:
        self.launch()
        wait_for(f"{self.name} answers", self.answers, 20)

    def answers(self) -> bool:
        assert self.process is not None
        assert self.process.poll() is None, f"the daemon {self.name} ended:\n{self.log()}"
        try:
            self.ask("status")
        except LocalError:
            return False
        return True

    def run(self, *argv: str) -> tuple[str, str]:
        """Start a daemon that is expected to fail at once. Returns the message and the hint of its error."""
        done = subprocess.run(
            [PROGRAMS / "smeg-node", "--config", self.config, *argv],
            capture_output=True,
            text=True,
            timeout=30 * PATIENCE,
            check=False,
        )
        assert done.stdout == ""
        return check_start_error(done.returncode, done.stderr)

    def kill9(self) -> None:
        assert self.process is not None
        self.process.kill()
        self.process.wait()

    def stop(self) -> int:
        """Terminate the daemon, and return its exit status."""
        assert self.process is not None
        self.process.terminate()
        return self.process.wait(25 * PATIENCE)

    def log(self) -> str:
        return self.log_file.read_text() if self.log_file.exists() else ""

    # Requests.

    def ask(self, command: str, **arguments: object) -> dict[str, Any]:
        """Send a request to the control socket without `smeg-cli`, and return the answer. Raises `LocalError`."""
        return call(self.socket, command, arguments, 30 * PATIENCE)

    def popen(self, *argv: str) -> subprocess.Popen[str]:
        """Start `smeg-cli`, and do not wait until it ends. Its standard input is a pipe."""
        return subprocess.Popen(
            [PROGRAMS / "smeg-cli", "--json", "--socket", self.socket, *argv],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )

    def cli(self, *argv: str, input: str = "") -> tuple[int, str, str]:
        """Exit status, standard output and standard error of a `smeg-cli` command, with `--json`. It runs in this
        process, which is much faster."""
        done = CliRunner().invoke(main, ["--json", "--socket", str(self.socket), *argv], input=input)
        return done.exit_code, done.stdout, done.stderr

    def refuses(self, *argv: str, input: str = "") -> Refusal:
        return check_refusal(*self.cli(*argv, input=input))

    def does(self, *argv: str, input: str = "") -> dict[str, Any]:
        status, stdout, stderr = self.cli(*argv, input=input)
        assert status == 0, stdout + stderr
        answer: dict[str, Any] = json.loads(stdout)
        return answer

    def invite(self, mesh: str, **arguments: object) -> str:
        # When a daemon has just started, its meshes may still be starting.
        wait_for(f"{mesh} works", lambda: self.meshes().get(mesh, {}).get("state") != "starting", 15)
        return str(self.ask("invite", mesh=mesh, **arguments)["token"])

    # State.

    def meshes(self) -> dict[str, dict[str, Any]]:
        return {row["name"]: row for row in self.ask("list-meshes")["meshes"]}

    def members(self, mesh: str) -> dict[str, dict[str, Any]]:
        return {row["name"]: row for row in self.ask("members", mesh=mesh)["members"]}

    def problems(self) -> list[str]:
        return [problem["code"] for problem in self.ask("status")["problems"]]

    def mesh_folders(self) -> set[str]:
        folder = self.state / "meshes"
        return {path.name for path in folder.iterdir()} if folder.exists() else set()

    def is_healthy_in(self, *meshes: str) -> bool:
        """Whether the daemon is healthy and in exactly these meshes, in memory and on disk, and no mesh is left half
        joined."""
        known = self.meshes()
        return (
            self.problems() == []
            and {name: row["state"] for name, row in known.items()} == dict.fromkeys(meshes, "active")
            and self.mesh_folders() == {row["id"] for row in known.values()}
            and TRACEBACK not in self.log()
        )


@contextmanager
def daemon_factory() -> Iterator[Callable[..., Daemon]]:
    """Makes daemons, and kills them when the block ends, even after an exception. None may have logged a traceback."""
    made: list[Daemon] = []

    def make(folder: Path, **keys: object) -> Daemon:
        made.append(Daemon(folder, **keys))
        return made[-1]

    def source() -> Iterator[evidence.Exhibit]:
        for daemon in made:
            yield from exhibits.of_daemon(daemon.name, [daemon.log_file], daemon.socket)

    def kill_all() -> None:
        for daemon in made:
            if daemon.process is not None and daemon.process.poll() is None:
                os.killpg(daemon.process.pid, signal.SIGKILL)
                daemon.process.wait()

    with ExitStack() as ending:
        ending.callback(kill_all)
        evidence.opened(source)
        ending.callback(evidence.closing, source)
        yield make
        for daemon in made:
            assert TRACEBACK not in daemon.log(), daemon.log()


def form_mesh(mesh: str, first: Daemon, *others: Daemon) -> str:
    """The first daemon makes a mesh, and the others join it. Returns the id of the mesh."""
    made = first.ask("new-mesh", name=mesh)
    if others:
        token = first.invite(mesh, uses=len(others))
        for other in others:
            other.ask("join-mesh", token=token)
    return str(made["mesh"]["id"])


def secrets_of(*folders: Path) -> set[bytes]:
    """The keys in the key files of these state folders, as bytes and in every encoding in which a program may print
    them."""
    keys = [b64decode(path.read_text()) for folder in folders for path in folder.rglob("*.key")]
    assert all(len(key) == 32 for key in keys)
    return {spelling for key in keys for spelling in spellings(key)}


def spellings(key: bytes) -> set[bytes]:
    text = {b64encode(key).rstrip(b"="), urlsafe_b64encode(key).rstrip(b"="), key.hex().encode()}
    return {key, *text, repr(key).encode()[2:-1]}


def arguments_and_environment(pid: int) -> bytes:
    """The arguments and the environment of a process and of its children. They must contain no secret."""
    seen = b""
    for name in ("cmdline", "environ"):
        with suppress(OSError):
            seen += Path(f"/proc/{pid}/{name}").read_bytes()
    with suppress(OSError):
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            seen += b"".join(arguments_and_environment(int(child)) for child in children.read_text().split())
    return seen
