"""If its standard streams are closed or full, a program reports the error where it can, and never prints a
traceback."""

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

BIN = Path(sys.executable).parent
FULL = "error: cannot write the output: No space left on device"


def run(script: str) -> subprocess.CompletedProcess[str]:
    environment = {"PATH": f"{BIN}:/usr/bin:/bin", "HOME": "/nonexistent"}
    return subprocess.run(["sh", "-c", script], env=environment, capture_output=True, text=True)


@pytest.mark.parametrize(
    ("script", "status", "message"),
    [
        ("smeg-cli config init >&-", 0, ""),
        ("smeg-cli config init >/dev/full", 1, FULL),
        ("smeg-cli --json config check /dev/null >/dev/full", 1, FULL),
        ("smeg-cli --json no-such-command >/dev/full", 2, "error: No such command"),
        ("smeg-cli no-such-command 2>/dev/full", 2, ""),
        ("smeg-cli join-mesh - <&-", 1, "error: the input contains no token"),
        ("smeg-node --help >/dev/full", 1, FULL),
        ("smeg-scenario list >/dev/full", 1, FULL),
        ("smeg-node --check --config /dev/null >&- 2>&-", 0, ""),
    ],
)
def test_a_stream_that_is_closed_or_full_causes_no_traceback(script: str, status: int, message: str) -> None:
    done = run(script)
    assert done.returncode == status, done.stderr
    assert done.stderr.startswith(message)
    assert "Traceback" not in done.stderr
    assert "itself failed" not in done.stderr
