"""Inspects another machine over ssh, and runs the installer and `smeg-cli` there as root."""

import re
import shlex
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec import Struct

from smeg.client.remote.builds import TOP_FOLDER
from smeg.client.ssh.connection import COMMAND_SECONDS, MAX_REASON_CHARACTERS, UPLOAD_SECONDS, Connection, Output
from smeg.edges.system.installation import FROM_SOURCE, Manifest, installer_text
from smeg.errors import LocalError, Problem
from smeg.problems.interfaces import no_ipv6_problem
from smeg.util.notation import short_repr

AskPassword = Callable[[str], str | None]
"""Asks for the password of sudo at a destination. Returns None if there is no terminal."""
Progress = Callable[[str], None]
"""Called with a description of each step as it begins."""

_INSTALL_SECONDS = 900.0
_CHECK_SOURCES_SECONDS = 600.0
_TIMEOUT_STATUS = 124  # The exit status of timeout(1).
_PASSWORD_ATTEMPTS = 3
_ROOT_HINT = "log in as root, or as a user who may run all commands with sudo"
_SYSTEM_PATH = "PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin"
_STDIN_MARKER = "smegmesh-input-begins"
_MARKER_LINE = f"{_STDIN_MARKER}\n".encode()
_SKIP_TO_MARKER = f'until read -r line || exit; [ "$line" = {_STDIN_MARKER} ]; do :; done'
"""Discards standard input up to the marker. If sudo has not read the password, the command must not get it."""
_RUN_SCRIPT = f'{_SKIP_TO_MARKER}; {_SYSTEM_PATH}; umask 022; "$@"'
# /tmp is often in memory, and small.
_UNPACK_SCRIPT = (
    'folder=$(mktemp -d /var/tmp/smegmesh.XXXXXXXX) || exit; trap "" HUP PIPE; '
    'tar -xzmof - -C "$folder" && echo "$folder" || { rm -rf "$folder"; exit 1; }'
)
_UPLOAD_PATH = re.compile(r"/var/tmp/smegmesh\.[A-Za-z0-9]{8}")
# The last `echo` fails if the connection is lost. The upload is then deleted, because nobody would install it.
_BUILD_SCRIPT = (
    f'trap : HUP PIPE; timeout "$2" sh "$1/{FROM_SOURCE}" build "$1" && echo || '
    '{ status=$?; rm -rf "$1"; exit $status; }'
)
_PROGRESS_SUFFIX = " ..."
"""smegmesh's scripts end a line with this when a step begins."""
_MAX_CHECK_CHARACTERS = 16_000
"""Limits the untrusted output of a `check` script, whose values go into command arguments and messages."""
_DECODE_ERRORS = (msgspec.DecodeError, RecursionError)


class MachineInfo(Struct, frozen=True):
    """The result of the installer's `check` on one machine. `processor` is its CPU architecture."""

    processor: str
    has_systemd: bool
    installed: str
    """`no`, `folder` (by the installer or `make install`), `package` or `other`."""
    cli: str  # The path of smeg-cli.
    prefix: str  # The folder of the installation.
    manifest: Manifest | None
    """None unless `installed` is `folder`."""
    is_pending: bool
    """Whether an upgrade waits for its confirmation."""
    missing: tuple[str, ...]
    """The reasons why a build cannot be installed."""
    release_blockers: tuple[str, ...] = ()
    """The further reasons why a self-contained build (one with its own Python) cannot run."""
    ipv6: str = "on"
    """`on`, `off` or `absent`, for the interface of a mesh."""

    @classmethod
    def parse(cls, text: str) -> MachineInfo:
        """Raises `ValueError`."""
        lines = _values_by_key(text)
        first = defaultdict(str, {key: values[0] for key, values in lines.items()})
        if not first["processor"] or not first["installed"]:
            raise ValueError("its answer is incomplete")
        return cls(
            processor=first["processor"],
            has_systemd=first["systemd"] == "yes",
            installed=first["installed"],
            cli=first["cli"],
            prefix=first["prefix"],
            manifest=Manifest.parse(text) if first["installed"] == "folder" else None,
            is_pending=first["pending"] == "yes",
            missing=tuple(lines["missing"]),
            release_blockers=tuple(lines["unfit_for_release"]),
            ipv6=first["ipv6"] or "on",
        )

    def check_installable(self) -> None:
        if self.missing:
            message = f"smegmesh cannot be installed: {'; '.join(self.missing)}"
            raise LocalError("machine-unfit", message, "`smeg-cli manual install` says what a machine needs")

    def check_ipv6(self) -> None:
        if self.ipv6 != "on":
            problem = no_ipv6_problem(is_absent=self.ipv6 == "absent")
            raise LocalError(problem.code, problem.message, _on_that_machine(problem.hint))


class SourceBuildCheck(Struct, frozen=True):
    """The result of `from-source.sh check` on one machine."""

    compiles: bool
    """Whether some Python packages have no wheel for that machine."""
    missing: tuple[str, ...]
    """The reasons why smegmesh cannot be built."""


class RemoteMesh(Struct, frozen=True):
    id: str
    backend: str | None = None


class RemoteStatus(Struct, frozen=True):
    node: str
    uptime: float
    problems: list[Problem]
    meshes: list[RemoteMesh]
    overlooked: tuple[Problem, ...] = ()  # During an upgrade: problems that the previous version did not check for.


class _Failure(Struct):
    error: Problem


class RemoteMachine:
    """Runs commands on another machine, first the installer's read-only `check`. All methods raise `LocalError`."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self._sudo: list[str] = []
        self._password_line = b""
        self.refresh_info()

    def refresh_info(self) -> MachineInfo:
        output = self._run(["sh", "-s", "check"], installer_text().encode())
        try:
            self.info = MachineInfo.parse(output.text)
        except ValueError as error:
            reason = output.reason if output.status else error
            raise LocalError("remote-failed", f"the installer cannot check that machine: {reason}") from None
        return self.info

    def become_root(self, ask_password: AskPassword) -> None:
        """Find out how to run commands as root. All later commands except the upload run that way."""
        if self._run(["id", "-u"]).text.strip() == "0":
            return
        if self._run(["command", "-v", "sudo"]).status:
            raise LocalError("needs-root", "this user is not root, and sudo is not installed", _ROOT_HINT)
        # With `-k`, sudo does not rely on an earlier password, which could expire between two commands.
        self._sudo = ["sudo", "-k", "-n"]
        # sudo has the same exit status for every refusal, so only its untranslated message tells them apart.
        output = self.connection.run(shlex.join(["env", "LC_ALL=C", *self._sudo, "sh", "-c", "true"]))
        if output.status and "must have a tty" in output.errors:
            hint = "log in as root, or add `Defaults:USER !requiretty` for this user there, with visudo"
            raise LocalError("needs-root", "sudo has the setting requiretty, and so refuses commands by ssh", hint)
        if output.status:
            self._use_password(ask_password, output)

    def _use_password(self, ask_password: AskPassword, last_attempt: Output) -> None:
        for _ in range(_PASSWORD_ATTEMPTS):
            password = ask_password(self.connection.label)
            if password is None:
                hint = "run this at a terminal to type a password, or log in as root"
                raise LocalError("needs-root", f"sudo refuses: {last_attempt.reason}", hint)
            self._sudo = ["sudo", "-k", "-S", "-p", ""]  # Read the password from standard input, without a prompt.
            self._password_line = f"{password}\n".encode()
            # Send no marker here: after a wrong password, sudo would read it as a second attempt.
            last_attempt = self.connection.run(self._as_root("true"), self._password_line)
            if not last_attempt.status:
                return
        raise LocalError("needs-root", f"sudo refuses: {last_attempt.reason}", _ROOT_HINT)

    def _run(self, command: Sequence[str], stdin: bytes = b"", seconds: float = COMMAND_SECONDS) -> Output:
        stdin = self._password_line + _MARKER_LINE + stdin
        return self.connection.run(self._as_root(_RUN_SCRIPT, command), stdin, seconds)

    def _run_with_progress(self, command: Sequence[str], seconds: float, progress: Progress) -> Output:
        """Run one of smegmesh's scripts, and report its progress lines, such as a wait for apt."""

        def report_step(line: str) -> None:
            if line.endswith(_PROGRESS_SUFFIX):
                progress(line[0].lower() + line[1:].removesuffix(_PROGRESS_SUFFIX))

        shell_line = self._as_root(_RUN_SCRIPT, command)
        return self.connection.run_streaming(shell_line, self._password_line + _MARKER_LINE, seconds, report_step)

    def _as_root(self, script: str, arguments: Sequence[str] = ()) -> str:
        # sudo always gets `sh`, so that the same line of sudoers applies to every command.
        return shlex.join([*self._sudo, "sh", "-c", script, "sh", *arguments])

    def upload(self, tar_file: Path, *, paced: bool = False) -> str:
        """Unpack a build or the sources into a new private folder, and return it. `paced` limits the rate."""
        if paced:
            output = self.connection.run_paced(_UNPACK_SCRIPT, tar_file)
        else:
            with tar_file.open("rb") as content:
                output = self.connection.run(_UNPACK_SCRIPT, content, UPLOAD_SECONDS)
        if output.status:
            raise LocalError("remote-failed", f"cannot unpack smegmesh in /var/tmp: {output.reason}")
        # Validate the path, because root will run and delete its contents.
        folder = output.text.strip()
        if not _UPLOAD_PATH.fullmatch(folder):
            message = f"expected the upload folder from that machine, but got {short_repr(folder)}"
            raise LocalError("remote-failed", message)
        return folder

    def delete(self, upload: str) -> None:
        output = self._run(["rm", "-rf", upload])
        if output.status:
            raise LocalError("remote-failed", f"cannot delete {upload}: {output.reason}")

    def check_sources(self, upload: str) -> SourceBuildCheck:
        """Find out whether the uploaded sources can be built. This changes nothing."""
        output = self._run(["sh", f"{upload}/{FROM_SOURCE}", "check"], seconds=_CHECK_SOURCES_SECONDS)
        if output.status:
            raise _script_error("remote-failed", "cannot check whether smegmesh can be built there", output)
        try:
            lines = _values_by_key(output.text)
        except ValueError as error:
            raise LocalError("remote-failed", f"cannot check whether smegmesh can be built there: {error}") from None
        return SourceBuildCheck(lines["compiles"] == ["yes"], tuple(lines["missing"]))

    def build(self, upload: str, minutes: int, progress: Progress) -> None:
        """Turn uploaded sources into a build for `install`. After a failure the upload is deleted."""
        # The timeout runs on the remote machine, so that it also stops the compiler.
        seconds = minutes * 60
        command = ["sh", "-c", _BUILD_SCRIPT, "sh", upload, str(seconds)]
        output = self._run_with_progress(command, seconds + COMMAND_SECONDS, progress)
        if output.status == _TIMEOUT_STATUS:
            raise LocalError("build-failed", f"building smegmesh timed out after {minutes} minutes")
        if output.status:
            raise _script_error("build-failed", "building smegmesh has failed", output)

    def install(self, upload: str, command: str, progress: Progress) -> None:
        """Run the installer of an upload. The upload is deleted afterwards, also if the connection is lost."""
        script = f'sh "$1/{TOP_FOLDER}/install" "$2"; status=$?; rm -rf "$1"; exit $status'
        output = self._run_with_progress(["sh", "-c", script, "sh", upload, command], _INSTALL_SECONDS, progress)
        self._after_installer(output)

    def run_installer(self, command: str) -> None:
        self._after_installer(self._run(["sh", f"{self.info.prefix}/install", command], seconds=_INSTALL_SECONDS))

    def _after_installer(self, output: Output) -> None:
        if output.status:
            raise _script_error("install-failed", "the installer has failed", output)
        self.refresh_info()

    def cli[T](self, result_type: type[T], *arguments: str, stdin: str = "", seconds: float = COMMAND_SECONDS) -> T:
        """Run `smeg-cli --json`, and decode its output. An error of the command is raised with the same code."""
        output = self._run([self.info.cli, "--json", *arguments], stdin.encode(), seconds)
        with suppress(*_DECODE_ERRORS):  # Output that is no `_Failure` is decoded as a result below.
            problem = msgspec.json.decode(output.text, type=_Failure).error
            fields = problem.code, problem.message, problem.hint
            code, message, hint = (each[:MAX_REASON_CHARACTERS] for each in fields)
            raise LocalError(code, message, _on_that_machine(hint))
        try:
            return msgspec.json.decode(output.text, type=result_type)
        except _DECODE_ERRORS as error:
            reason = output.reason if output.status else error
            raise LocalError("remote-failed", f"`smeg-cli {arguments[0]}` has failed there: {reason}") from None

    def status(self) -> RemoteStatus:
        return self.cli(RemoteStatus, "status")


def _values_by_key(text: str) -> defaultdict[str, list[str]]:
    """Read lines of the form `key=value`. A key may be repeated. Raises `ValueError`."""
    if len(text) > _MAX_CHECK_CHARACTERS or "\0" in text:
        raise ValueError("its answer is too long, or is not text")
    values: defaultdict[str, list[str]] = defaultdict(list)
    for line in text.splitlines():
        key, _, value = line.partition("=")
        values[key].append(value)
    return values


def _script_error(code: str, summary: str, output: Output) -> LocalError:
    """The failure of one of smegmesh's scripts, with the script's own reason and hints."""
    hints = []
    reasons = []
    for line in output.reason.splitlines():
        if line.startswith("hint: "):
            hints.append(line.removeprefix("hint: "))
        elif not line.startswith("done: "):
            reasons.append(line.removeprefix("error: "))

    hint = "; ".join(dict.fromkeys(hints))
    reason = "\n".join(reasons)
    return LocalError(code, f"{summary}: {reason}", _on_that_machine(hint))


def _on_that_machine(hint: str) -> str:
    return f"on that machine: {hint}" if hint else ""
