"""Provides hosts for the demo on a machine that forbids namespaces: each is only a folder, and its daemon uses
loopback.

Such hosts need no privileges, and have no interfaces. They implement the part of `hosts.py` that the demo uses.
"""

import os
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from types import TracebackType
from typing import Self

from scenarios.real.namespaces import environment

COMMAND_TIMEOUT_SECONDS = 30.0

# The shell execs the command. A background subshell kills the process group when the pipe from the parent is closed,
# which also happens if the parent gets SIGKILL.
_EXIT_WITH_PARENT = 'exec 3<&0; { read -r _ <&3; kill -KILL 0; } & exec "$@" </dev/null 3<&-'


class LoopbackProcess:
    """A process that runs until it is killed, or until its parent exits."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self._process = process
        self.inside_pid = process.pid

    @property
    def running(self) -> bool:
        return self._process.poll() is None

    def kill9(self) -> None:
        """Send SIGKILL, and wait until the process is gone."""
        self._process.kill()
        self._process.communicate()


class LoopbackHost:
    """A folder in which a daemon and its commands run. Made by `LoopbackWorld.host`."""

    def __init__(self, name: str, folder: Path, cleanup: ExitStack) -> None:
        self.name = name
        self.folder = folder
        self._cleanup = cleanup
        # These variables point `smeg-cli` at this host's daemon instead of one installed on the machine.
        self._environment = environment(
            {
                "HOME": str(folder),
                "SMEG_NAME": name,
                "SMEG_STATE_DIR": str(folder / "state"),
                "SMEG_RUNTIME_DIR": str(folder / "run"),
            }
        )

    def run(
        self,
        argv: Sequence[str],
        *,
        input: str | None = None,
        check: bool = True,
        timeout: float = COMMAND_TIMEOUT_SECONDS,
    ) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            argv,
            input=input or "",
            capture_output=True,
            text=True,
            cwd=self.folder,
            env=self._environment,
            timeout=timeout,
            check=check,
        )

    def start(self, argv: Sequence[str]) -> LoopbackProcess:
        with (self.folder / f"{argv[0]}.log").open("ab") as log:
            started = subprocess.Popen(
                ["sh", "-c", _EXIT_WITH_PARENT, "sh", *argv],
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=subprocess.STDOUT,
                cwd=self.folder,
                env=self._environment,
                start_new_session=True,
            )
        process = LoopbackProcess(started)
        self._cleanup.callback(process.kill9)
        return process

    def spawn_shell(self) -> int:
        shell = os.environ.get("SHELL", "/bin/sh")
        return subprocess.call([shell], cwd=self.folder, env=self._environment | {"PS1": f"{self.name}$ "})


class LoopbackWorld:
    """A context manager that kills its hosts' processes and deletes their folders on exit."""

    def __init__(self) -> None:
        self._cleanup = ExitStack()
        self._folder = Path(self._cleanup.enter_context(tempfile.TemporaryDirectory(prefix="smeg-")))

    def host(self, name: str) -> LoopbackHost:
        (self._folder / name).mkdir()
        return LoopbackHost(name, self._folder / name, self._cleanup)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self._cleanup.close()
