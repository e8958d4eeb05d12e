"""Calls a function in a child process, such as one in the namespaces of a host, and returns its result.

The function, its arguments and its result are pickled. The child imports the function's module, so that module should
not import pytest, which is slow to load. If the function raises, the test fails with the child's traceback.
"""

import os
import pickle
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from scenarios.real.hosts import Host

ROOT = Path(__file__).parents[2]


def call_on[T](
    host: Host,
    function: Callable[..., T],
    *arguments: object,
    wrapper: Sequence[str] = (),
    env: Mapping[str, str] | None = None,
    timeout: float = 30.0,
) -> T:
    """Call `function` on `host`. `wrapper` is a command that runs the rest of its arguments, such as `setpriv`."""
    return _result(host.run([*wrapper, *_command(function, arguments)], env=env, timeout=timeout, check=False))


def call_in_child[T](
    function: Callable[..., T], *arguments: object, wrapper: Sequence[str] = (), timeout: float = 60.0
) -> T:
    """Like `call_on`, but in a child of the test's own process."""
    command = [*wrapper, *_command(function, arguments)]
    return _result(subprocess.run(command, capture_output=True, text=True, timeout=timeout, check=False))


def _command(function: Callable[..., object], arguments: tuple[object, ...]) -> list[str]:
    return ["env", f"PYTHONPATH={ROOT}", sys.executable, "-m", __name__, pickle.dumps((function, arguments)).hex()]


def _result(done: subprocess.CompletedProcess[str]):
    assert done.returncode == 0, done.stderr
    return pickle.loads(bytes.fromhex(done.stdout))


def _main() -> None:
    with os.fdopen(os.dup(1), "w") as result:
        # Whatever the function and its children print must not mix with the result.
        os.dup2(2, 1)
        function, arguments = pickle.loads(bytes.fromhex(sys.argv[1]))
        result.write(pickle.dumps(function(*arguments)).hex())


if __name__ == "__main__":
    _main()
