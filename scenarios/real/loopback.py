"""Hosts without namespaces, for a machine that allows none: each host is only a folder, and its daemon uses loopback.

Such hosts need no rights, and cannot have tunnels. They offer those methods of `hosts.py` that the demonstration uses.
"""

from __future__ import annotations

import os
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from types import TracebackType
from typing import Self

from scenarios.real.namespaces import environment

COMMAND_TIMEOUT = 30.0
"""In seconds."""

# The shell becomes the program. Its child waits until the pipe from the creator is closed, which `kill -9` also does,
# and then kills the process group.
_ENDS_WITH_CREATOR = 'exec 3<&0; { read -r _ <&3; kill -KILL 0; } & exec "$@" </dev/null 3<&-'


class LoopbackProcess:
    """A program that runs until it is killed, or until the process that has started it ends."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self._process = process
        self.inside_pid = process.pid

    @property
    def running(self) -> bool:
        return self._process.poll() is None

    def kill9(self) -> None:
        """Kill the program. Returns when it is gone."""
        self._process.kill()
        self._process.communicate()


class LoopbackHost:
    """A folder in which a daemon and its commands run. Made by `LoopbackWorld.host`."""

    def __init__(self, name: str, folder: Path, ending: ExitStack) -> None:
        self.name = name
        self.folder = folder
        self._ending = ending
        # By these variables, `smeg-cli` finds this host's daemon, and not a daemon that is installed on the machine.
        self._environment = environment(
            {
                "HOME": str(folder),
                "SMEG_NAME": name,
                "SMEG_STATE_DIR": str(folder / "state"),
                "SMEG_RUNTIME_DIR": str(folder / "run"),
            }
        )

    def run(
        self, argv: Sequence[str], *, input: str | None = None, check: bool = True
    ) -> subprocess.CompletedProcess[str]:
        """Like `Host.run`."""
        return subprocess.run(
            argv,
            input=input or "",
            capture_output=True,
            text=True,
            cwd=self.folder,
            env=self._environment,
            timeout=COMMAND_TIMEOUT,
            check=check,
        )

    def start(self, argv: Sequence[str]) -> LoopbackProcess:
        """Like `Host.start`."""
        with (self.folder / f"{argv[0]}.log").open("ab") as log:
            started = subprocess.Popen(
                ["sh", "-c", _ENDS_WITH_CREATOR, "sh", *argv],
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=subprocess.STDOUT,
                cwd=self.folder,
                env=self._environment,
                start_new_session=True,
            )
        process = LoopbackProcess(started)
        self._ending.callback(process.kill9)
        return process

    def spawn_shell(self) -> int:
        """Like `Host.spawn_shell`."""
        shell = os.environ.get("SHELL", "/bin/sh")
        return subprocess.call([shell], cwd=self.folder, env=self._environment | {"PS1": f"{self.name}$ "})


class LoopbackWorld:
    """Hosts whose programs and folders are gone at the end of the block `with LoopbackWorld() as world`."""

    def __init__(self) -> None:
        self._ending = ExitStack()
        self._folder = Path(self._ending.enter_context(tempfile.TemporaryDirectory(prefix="smeg-")))

    def host(self, name: str) -> LoopbackHost:
        (self._folder / name).mkdir()
        return LoopbackHost(name, self._folder / name, self._ending)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self._ending.close()
