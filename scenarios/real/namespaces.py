"""Keeps a set of Linux namespaces alive with a holder process, and runs commands in them with `nsenter`."""

import os
import re
import select
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress

from scenarios.real.installed import path
from scenarios.real.processes import child_of, children, read_proc, wait_for_all
from smeg.errors import LocalError

HOME = "/run/home"
"""The state folder of every host, as seen inside it."""
START_TIMEOUT = 20.0
"""Seconds allowed for creating the namespaces, on a slow machine."""

_FORBIDDEN = {
    "/proc/sys/kernel/unprivileged_userns_clone": "0",
    "/proc/sys/user/max_user_namespaces": "0",
    "/proc/sys/kernel/apparmor_restrict_unprivileged_userns": "1",
}
"""The sysctl values that forbid unprivileged user namespaces."""
_REFUSAL = re.compile("not permitted|permission denied|superuser|read-only|no space left", re.IGNORECASE)
"""How the tools report a missing privilege, or a limit on namespaces."""


class Namespaces:
    """Namespaces that a holder process keeps alive until its standard input is closed."""

    def __init__(self, argv: Sequence[str], flags: Sequence[str]) -> None:
        """`argv` forks the holder and waits for it. `flags` are additional options for `nsenter`."""
        self._flags = tuple(flags)
        self._nsenters: list[subprocess.Popen[bytes]] = []
        self._process = subprocess.Popen(
            list(argv),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=environment({"LC_ALL": "C"}),
            start_new_session=True,
        )
        assert self._process.stdout is not None
        assert self._process.stderr is not None
        with self._process.stdout as output, self._process.stderr as errors:
            ready, _, _ = select.select([output], [], [], START_TIMEOUT)
            if not ready or output.readline() != b"ready\n":
                self._process.kill()
                self.close()
                if not ready:
                    raise _creation_error("it takes too long")
                raise _creation_error(errors.read().decode(errors="replace").strip())
        pid = child_of(self._process)
        if pid is None:
            self.close()
            raise _creation_error("their first process has ended")
        self.pid = pid

    def enter(self, argv: Sequence[str], folder: str) -> list[str]:
        """The command that runs `argv` in these namespaces, in a folder there."""
        # `--root` is needed because entering a mount namespace would leave a chroot that the caller is in.
        namespaces = [f"--target={self.pid}", "--root", "--net", "--mount", "--uts", "--pid", *self._flags]
        # nsenter has `--wdns` only since util-linux 2.38.
        return ["nsenter", *namespaces, "--", "/usr/bin/env", f"--chdir={folder}", "--", *argv]

    def run(
        self,
        argv: Sequence[str],
        folder: str,
        timeout: float,
        input: str | None = None,
        env: Mapping[str, str] | None = None,
    ) -> subprocess.CompletedProcess[str]:
        """Run a command to completion, without checking its status. It is killed on a timeout or an interrupt."""
        process = subprocess.Popen(
            self.enter(argv, folder),
            stdin=subprocess.DEVNULL if input is None else subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=environment(env),
            text=True,
            start_new_session=True,
        )
        try:
            out, err = process.communicate(input, timeout)
        except BaseException:
            # Kill the command, not `nsenter`, which reaps it. Otherwise the command would be reparented to the
            # machine's PID 1, and the PID namespace could not be destroyed until that process reaps the zombie.
            for pid in children(process.pid) or [process.pid]:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            process.wait()
            # The command's own children would keep its output open.
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.communicate()
            raise
        return subprocess.CompletedProcess(list(argv), process.returncode, out, err)

    def converse(self, argv: Sequence[str], folder: str) -> subprocess.Popen[bytes]:
        """Start a process with pipes for stdin and stdout."""
        nsenter = subprocess.Popen(
            self.enter(argv, folder),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=environment(None),
            start_new_session=True,
        )
        self.track(nsenter)
        return nsenter

    def track(self, nsenter: subprocess.Popen[bytes]) -> None:
        """Add a process to those that `close` waits for."""
        self._nsenters = [process for process in self._nsenters if process.poll() is None] + [nsenter]

    def release(self) -> None:
        """Make the holder exit, without waiting for it. If it is PID 1, the kernel kills all processes inside."""
        assert self._process.stdin is not None
        self._process.stdin.close()

    def processes(self) -> list[subprocess.Popen[bytes]]:
        return [self._process, *self._nsenters]

    def close(self) -> None:
        self.release()
        wait_for_all(self.processes())


def _creation_error(message: str) -> LocalError:
    reason = next((f"{path} is {bad}" for path, bad in _FORBIDDEN.items() if read_proc(path) == bad), "")
    if not _REFUSAL.search(message):
        hint = "remove the cause of that error"
    elif os.geteuid() == 0:
        hint = "start the container with --privileged, if this is a container"
    elif reason:
        hint = f"run this as root, or ask root to allow user namespaces: {reason}"
    else:
        hint = "run this as root, or where users may make user namespaces"
    return LocalError("no-namespaces", f"private network namespaces cannot be made here: {message}", hint)


def environment(extra: Mapping[str, str] | None) -> dict[str, str]:
    """The caller's environment with the hosts' HOME and PATH, and without proxy and XDG variables."""
    own = {name: value for name, value in os.environ.items() if not re.fullmatch(r"XDG_.*|(?i:.*_proxy)", name)}
    # Let Python cache bytecode, because daemons are started often.
    own.pop("PYTHONDONTWRITEBYTECODE", None)
    return own | {"PATH": path(), "HOME": HOME} | dict(extra or {})
