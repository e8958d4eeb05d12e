"""Multiplexes remote commands over one ssh login (`ControlMaster` in ssh_config(5)).

ssh prompts for passphrases and host keys at the terminal, as usual. The master runs `cat` on a pipe from this process,
so it exits when this process does, even after SIGKILL.
"""

import math
import os
import re
import shlex
import subprocess
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from ipaddress import ip_address
from itertools import dropwhile, islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import IO

from smeg.client.ssh.accounts import Account
from smeg.client.ssh.destinations import MAX_PORT, Destination
from smeg.client.ssh.pipes import BLOCK_BYTES, MAX_OUTPUT_BYTES, Pipes
from smeg.documents.endpoints import Endpoint
from smeg.edges.system.install_hints import install_hint
from smeg.errors import LocalError

COMMAND_SECONDS = 60.0
UPLOAD_SECONDS = 3600.0
_SSH_FAILED = 255
"""The exit status of ssh for its own errors."""
_MAX_BANNER_LINES = 1000
_MAX_BANNER_LINE_BYTES = 4096
"""A longer line counts as several."""
_MAX_ERROR_LINES = 12
MAX_REASON_CHARACTERS = 4000
"""The limit on remote output quoted in an error message."""
_OUTPUT_MARK = "smegmesh-output-begins"
"""Printed before each command, because the start-up files of a shell may print something too."""
_AUTHENTICATED = re.compile(r"^Authenticated to \S+ \(\[(?P<host>[0-9a-f.:]+)\]:(?P<port>\d+)\)", re.MULTILINE)
_HOST_KEY = re.compile(r"^debug1: Server host (?:key|certificate): \S+ (SHA256:[A-Za-z0-9+/]+)", re.MULTILINE)
_INFO_PREFIXES = ("debug1: ", "Authenticated ", "Allocated port ", "Transferred: ", "Bytes per second: ")
_SESSION_REFUSED = "Session open refused by peer"
_LOGIN_OPTIONS = (
    "-oControlMaster=yes", "-oControlPersist=no", "-oClearAllForwardings=yes", "-oRemoteCommand=none",
    "-oForwardAgent=no", "-oForwardX11=no", "-oRequestTTY=no", "-oLogLevel=DEBUG1", "-oServerAliveInterval=15",
)  # fmt: skip
_SESSION_OPTIONS = ("-F", "/dev/null", "-T", "-oProxyCommand=false")
"""With this `ProxyCommand`, a session fails if the master has exited, instead of logging in again. Sessions use the
placeholder destination `host`, because the control socket determines the real one."""


@dataclass(frozen=True, slots=True)
class Output:
    status: int
    text: str
    errors: str

    @property
    def reason(self) -> str:
        """The end of the command's standard error, or else its exit status."""
        return _last_lines(self.errors) or f"exit status {self.status}"


class Connection:
    """An ssh control master. Create one with `open`, and `close` it afterwards."""

    # Set by `_log_in`.
    _socket: str
    _log: IO[str]
    _master: subprocess.Popen[bytes]
    _resources: ExitStack

    def __init__(self, account: Account, destination: str, options: Sequence[str], label: str | None) -> None:
        self.account = account
        self.destination = destination
        self.options = tuple(options)
        self.label = label or destination
        """The name of the machine in a password prompt."""
        self.fingerprint: str | None = None
        """The fingerprint of the host key that ssh has verified."""
        self.dialled: Endpoint | None = None
        """The address and port to which ssh has connected. None with a jump host or another proxy."""
        self.accepted_at: Endpoint | None = None
        """The server's own view of its address and port, from `SSH_CONNECTION`."""

    @classmethod
    def open(
        cls, account: Account, destination: str, options: Sequence[str] = (), label: str | None = None
    ) -> Connection:
        """Log in. Raises `LocalError`: `no-ssh`, `ssh-denied`, `ssh-failed`."""
        connection = cls(account, destination, options, label)
        connection._log_in()
        return connection

    def _log_in(self) -> None:
        with ExitStack() as resources:
            # The path of a socket must be short, and the account may have no access to root's TMPDIR.
            folder = Path(resources.enter_context(TemporaryDirectory(prefix="smeg-ssh-", dir="/tmp")))
            self._socket = str(folder / "socket")
            # Open the log before the chown, so that root never follows another user's symlink.
            # ssh ends each entry with CR LF, and an entry may have several lines.
            self._log = resources.enter_context((folder / "log").open("w+", errors="replace", newline="\r\n"))
            for path in (folder / "log", folder):
                os.chown(path, self.account.user.pw_uid, -1)
            self._master = resources.enter_context(self._start([*self.options, "-E", self._log.name]))
            resources.callback(self._master.terminate)
            self._await_login()
            self._resources = resources.pop_all()

    def _start(self, options: Sequence[str]) -> subprocess.Popen[bytes]:
        script = _in_shell(f"echo {_OUTPUT_MARK} $SSH_CONNECTION; exec cat")
        destination = Destination.parse(self.destination).arguments()
        command = ["ssh", *_LOGIN_OPTIONS, "-S", self._socket, *options, *destination, script]
        try:
            return subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, **self.account.process_options()
            )
        except FileNotFoundError:
            hint = install_hint("openssh-client")
            raise LocalError("no-ssh", "the program ssh is not installed", hint) from None

    def _await_login(self) -> None:
        """Read the master's output up to `_OUTPUT_MARK`, which shows that a shell runs. Raises `LocalError`."""
        assert self._master.stdout is not None
        banner = ""
        lines = iter(partial(self._master.stdout.readline, _MAX_BANNER_LINE_BYTES), b"")
        for line in islice(lines, _MAX_BANNER_LINES):
            before, mark, addresses = line.decode(errors="replace").partition(_OUTPUT_MARK)
            if mark:
                # `SSH_CONNECTION` has the client's address and port, and then the server's.
                self.accepted_at = _endpoint(addresses.split()[2:])
                log = self._log.read(MAX_OUTPUT_BYTES)
                if found := _AUTHENTICATED.search(log):
                    self.dialled = _endpoint(found.groups())
                if found := _HOST_KEY.search(log):
                    self.fingerprint = found[1]
                return
            banner += before
        # The banner matters: some cloud images reject root with a message that names the right user.
        details = _last_lines(banner + self._read_log_errors())
        user = self.account.user.pw_name
        arguments = " ".join(Destination.parse(self.destination).arguments())
        raise LocalError(
            "ssh-denied" if "Permission denied (" in details else "ssh-failed",
            f"ssh, run by {user}, got no shell" + (f": {details}" if details else ""),
            f"check that `ssh {arguments}` works for {user}",
        )

    def _read_log_errors(self) -> str:
        errors = (line for line in self._log if not line.startswith(_INFO_PREFIXES))
        last_errors = deque(errors, maxlen=_MAX_ERROR_LINES)
        return "".join(last_errors)

    def run(self, script: str, stdin: bytes | IO[bytes] = b"", seconds: float = COMMAND_SECONDS) -> Output:
        """Run one line of POSIX shell remotely. Raises `LocalError`: `ssh-lost`, `ssh-failed`, and those of `Pipes`."""
        with self._session(_marked_command(script), stdin, seconds) as pipes:
            return self._result(pipes)

    def run_streaming(self, script: str, stdin: bytes, seconds: float, on_line: Callable[[str], None]) -> Output:
        """Like `run`. `on_line` gets each line of the output as soon as the line arrives."""
        with self._session(_marked_command(script), stdin, seconds) as pipes:
            pipes.end_input()
            from_mark = dropwhile(lambda line: not line.endswith(_OUTPUT_MARK), pipes.lines())
            for line in islice(from_mark, 1, None):
                on_line(line)
            return self._result(pipes)

    def run_paced(self, script: str, file: Path) -> Output:
        """Like `run`, but upload `file` as the input of a script that prints nothing before its input ends.

        It uses stop-and-wait, one block per round trip, so that the upload does not fill any queue on the path.
        """
        blocks = math.ceil(file.stat().st_size / BLOCK_BYTES)
        # Each mark requests a block. It goes to descriptor 3, the session's output, to bypass the pipe to the script.
        receive = f"echo {_OUTPUT_MARK} >&3; dd bs={BLOCK_BYTES} count=1 iflag=fullblock status=none || exit"
        paced = f"exec 3>&1; for block in $(seq {blocks}); do {receive}; done | ({script})"
        with file.open("rb") as content, self._session(["--", "host", _in_shell(paced)], b"", UPLOAD_SECONDS) as pipes:
            requests = (line for line in pipes.lines() if _OUTPUT_MARK in line)
            for _ in islice(requests, blocks):
                pipes.write(content.read(BLOCK_BYTES))
            status, text, errors = pipes.finish()
        _, _, after_last_mark = text.rpartition(f"{_OUTPUT_MARK}\n")
        return self._check_ssh_status(Output(status, after_last_mark, errors))

    def _result(self, pipes: Pipes) -> Output:
        status, text, errors = pipes.finish()
        _, _, after_mark = text.partition(f"{_OUTPUT_MARK}\n")
        return self._check_ssh_status(Output(status, after_mark, errors))

    def _check_ssh_status(self, output: Output) -> Output:
        """Returns `output`, or raises `LocalError` if ssh itself failed rather than the remote command."""
        if output.status == _SSH_FAILED and _SESSION_REFUSED in output.errors:
            message = "its sshd refuses a second session on one connection, as it does with `MaxSessions 1`"
            hint = "on that machine: set `MaxSessions` to 2 or more in /etc/ssh/sshd_config, and reload sshd"
            raise LocalError("ssh-failed", message, hint)
        if output.status == _SSH_FAILED or output.status < 0:
            details = _last_lines(self._read_log_errors() or output.errors)
            raise LocalError("ssh-lost", "the ssh session has ended early" + (f": {details}" if details else ""))
        return output

    def forward_to(self, target: Endpoint) -> Endpoint | None:
        """Forward a remote loopback port to the local `target` (`ssh -R`). Returns it, or None if sshd refuses."""
        with self._session(["-O", "forward", "-R", f"127.0.0.1:0:{target}", "host"], b"", COMMAND_SECONDS) as pipes:
            status, port, _ = pipes.finish()
        return None if status else _endpoint(["127.0.0.1", port.strip()])

    @contextmanager
    def _session(self, arguments: Sequence[str], stdin: bytes | IO[bytes], seconds: float) -> Iterator[Pipes]:
        """Run one multiplexed session, killing it when the block exits. If `stdin` is bytes, the pipe stays open."""
        with subprocess.Popen(
            ["ssh", *_SESSION_OPTIONS, "-S", self._socket, *arguments],
            stdin=subprocess.PIPE if isinstance(stdin, bytes) else stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            bufsize=0,
            text=False,
            **self.account.process_options(),
        ) as process:
            try:
                pipes = Pipes(process, seconds)
                if isinstance(stdin, bytes):
                    pipes.write(stdin)
                yield pipes
            finally:
                process.kill()

    def interrupt(self) -> None:
        """Make running and later commands fail. Any thread may call this."""
        self._master.terminate()

    def close(self) -> None:
        """Stop the master and its port forwardings, and wait for it to exit."""
        self._resources.close()


def log_in(accounts: Sequence[Account], destination: str, options: Sequence[str] = ()) -> Connection:
    """Log in with the first account whose keys the server accepts. Raises `LocalError`."""
    return first_accepted(accounts, lambda account: Connection.open(account, destination, options))


def first_accepted(accounts: Sequence[Account], connect: Callable[[Account], Connection]) -> Connection:
    """Try each local account until the server accepts its keys. Any other failure, such as a wrong host key, stops the
    search and determines the error's code and hint. `accounts` must not be empty. Raises `LocalError`."""
    problems = []
    for account in accounts:
        try:
            return connect(account)
        except LocalError as error:
            problems.append(error.problem)
            if error.problem.code != "ssh-denied":
                break
    cause = problems[0] if problems[-1].code == "ssh-denied" else problems[-1]
    raise LocalError(cause.code, "\n".join(problem.message for problem in problems), cause.hint)


def _marked_command(script: str) -> list[str]:
    """The arguments of ssh for a script whose output follows `_OUTPUT_MARK`."""
    return ["--", "host", _in_shell(f"echo {_OUTPUT_MARK}; {script}")]


def _in_shell(script: str) -> str:
    """sshd gives a command to the user's login shell, which need not be a POSIX shell."""
    return shlex.join(["sh", "-c", script])


def _endpoint(address_and_port: Sequence[str]) -> Endpoint | None:
    try:
        address, port = address_and_port
        endpoint = Endpoint(str(ip_address(address.removeprefix("::ffff:"))), int(port))
    except ValueError:
        return None
    return endpoint if 0 < endpoint.port <= MAX_PORT else None


def _last_lines(text: str) -> str:
    return "\n".join(text.strip().splitlines()[-_MAX_ERROR_LINES:])[-MAX_REASON_CHARACTERS:]
