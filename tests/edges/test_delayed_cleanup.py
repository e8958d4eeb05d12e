"""After SIGTERM a shell waits, and then starts `smeg-node --clean-up`, unless the next daemon holds the lock or is
about to take it."""

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from smeg.edges.disk.lock import StateLock
from tests.helpers.child_calls import call_in_child
from tests.helpers.left_out import need_namespaces
from tests.helpers.nodes import GENEROUS, wait_for

pytestmark = pytest.mark.slow

FOR_EVER = 10_000
"""Pauses that take longer than a test waits."""
PROGRAM = """
import os, sys
from contextlib import suppress
from pathlib import Path
folder = Path(sys.argv[1])
if "--clean-up" in sys.argv:
    sys.exit((folder / "cleaned").touch())
from smeg.edges.system import delayed_cleanup
delayed_cleanup.GRACE_SECONDS = delayed_cleanup.MAX_STARTUP_SECONDS = 0
{}
# If the shell is quick, `subprocess` has reaped it already.
with suppress(ChildProcessError):
    os.wait()
"""
ENDINGS = {
    "daemon": "delayed_cleanup.remove_later(folder / 'lock')",
    "root helper": """
from actors.root_helper.request_handler import RequestHandler
from smeg.edges.system.config_source import ConfigSource, ConfigText
from smeg.edges.system.root_requests import RemoveLater
source = ConfigSource(None, folder, {"HOME": str(folder)})
duties = RequestHandler(source, source.parse(ConfigText()), None)
duties.handle(RemoveLater(), None)
duties.on_daemon_exit()
""",
}


def cleans_up(folder: Path, ending: str = "daemon") -> bool:
    subprocess.run([sys.executable, "-c", PROGRAM.format(ENDINGS[ending]), folder], check=True, timeout=60)
    return (folder / "cleaned").exists()


@pytest.mark.parametrize("ending", ENDINGS)
def test_python_starts_only_if_no_daemon_holds_the_lock(tmp_path: Path, ending: str) -> None:
    with closing(StateLock(tmp_path)):
        assert not cleans_up(tmp_path, ending)
    assert cleans_up(tmp_path, ending)


@pytest.mark.parametrize("text", ["", "\n", "4194305\n"])
def test_the_lock_file_of_a_crashed_daemon_does_not_prevent_the_clean_up(tmp_path: Path, text: str) -> None:
    (tmp_path / "lock").write_text(text)
    assert cleans_up(tmp_path)


@contextmanager
def waiting_for_successor(
    folder: Path, longest: int, before_successor: Callable[[], object] = lambda: None
) -> Iterator[tuple[int, subprocess.Popen[bytes]]]:
    """Yields the pid of the shell in its second pause, and a successor that is slow to take the lock. The shell's
    `sleep` reads a line from a pipe, so that the successor starts within the first pause."""
    os.mkfifo(folder / "time")
    sleep = folder / "sleep"
    sleep.write_text(
        f"""#!/bin/sh
echo $PPID >>{folder}/pauses
[ "$1" != 0 ] || read -r _ <{folder}/time
PATH=${{PATH#*:}} exec sleep 0.02
"""
    )
    sleep.chmod(0o755)
    (pauses := folder / "pauses").touch()
    program = PROGRAM.format(f"delayed_cleanup.MAX_STARTUP_SECONDS = {longest}\n{ENDINGS['daemon']}")
    environment = {**os.environ, "PATH": f"{folder}:{os.environ['PATH']}"}
    with subprocess.Popen([sys.executable, "-c", program, folder], env=environment) as daemon:
        wait_for("the shell waits", pauses.read_text, 1)
        before_successor()
        with subprocess.Popen(["sh", "-c", "read -r _", "/bin/smeg-node"], stdin=subprocess.PIPE) as successor:
            (folder / "time").write_text("\n")
            wait_for("the shell pauses again", lambda: pauses.read_text().count("\n") > 1 or daemon.poll() == 0, 1)
            assert pauses.read_text().count("\n") > 1
            yield int(pauses.read_text().split()[0]), successor
            daemon.wait(GENEROUS)


def test_python_does_not_start_if_a_slow_successor_takes_the_lock(tmp_path: Path) -> None:
    with waiting_for_successor(tmp_path, FOR_EVER) as (_, successor):
        (tmp_path / "lock").write_text(f"{successor.pid}\n")
    assert not (tmp_path / "cleaned").exists()


def test_the_clean_up_follows_a_successor_that_fails(tmp_path: Path) -> None:
    with waiting_for_successor(tmp_path, FOR_EVER) as (_, successor):
        successor.kill()
    assert (tmp_path / "cleaned").exists()


def test_sigterm_ends_the_wait_for_a_successor(tmp_path: Path) -> None:
    with waiting_for_successor(tmp_path, FOR_EVER) as (shell, _):
        os.kill(shell, signal.SIGTERM)
    assert (tmp_path / "cleaned").exists()


def test_the_wait_for_a_successor_that_hangs_is_bounded(tmp_path: Path) -> None:
    with waiting_for_successor(tmp_path, 3):
        pass
    assert (tmp_path / "cleaned").exists()


def adopt_with_a_lower_pid(folder: Path) -> None:
    assert os.getpid() == 1, "needs a PID namespace of its own"
    last_pid = Path("/proc/sys/kernel/ns_last_pid")
    last_pid.write_text("1000")
    with waiting_for_successor(folder, FOR_EVER, lambda: last_pid.write_text("100")) as (shell, successor):
        assert successor.pid < shell
        (folder / "lock").write_text(f"{successor.pid}\n")


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root, for a PID namespace")
def test_a_successor_is_awaited_after_the_pids_have_wrapped(tmp_path: Path) -> None:
    need_namespaces("--pid", "--fork", "--mount-proc")
    call_in_child(adopt_with_a_lower_pid, tmp_path, wrapper=["unshare", "--pid", "--kill-child", "--mount-proc"])
    assert not (tmp_path / "cleaned").exists()
