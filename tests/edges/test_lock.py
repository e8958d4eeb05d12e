"""Only one daemon can use a state folder. A second one is told which process holds the lock. If that process dies, the
lock is released."""

import os
import stat
import subprocess
import sys
from pathlib import Path
from threading import Timer

import pytest

from actors.daemon import production_environment
from actors.runtime.virtual import VirtualRuntime
from smeg.config.configuration import defaults, parse
from smeg.edges.disk.lock import StateLock, wait_until_unlocked
from smeg.errors import LocalError

ROOT = Path(__file__).parents[2]

HOLD = """
import sys
from pathlib import Path
from smeg.edges.disk.lock import StateLock
lock = StateLock(Path(sys.argv[1]))
print("held", flush=True)
sys.stdin.readline()
"""

EXITING = (
    HOLD
    + """
import os
for descriptor in range(3, 10):
    if os.path.exists(f"/proc/self/fd/{descriptor}"):
        os.set_inheritable(descriptor, True)
os.execvp("cat", ["cat"])
"""
)
"""A holder that loses its command line before its lock, as every process does for a moment when it exits."""
CONTEND = """
import os, sys
from pathlib import Path
from smeg.edges.disk.lock import StateLock
from smeg.errors import LocalError
folder = Path(sys.argv[1])
held = refused = 0
print("ready", flush=True)
sys.stdin.readline()
while held < 150:
    try:
        lock = StateLock(folder)
    except LocalError as error:
        assert error.problem.code == "already-running", error
        refused += 1
        continue
    os.close(os.open(folder / "marker", os.O_CREAT | os.O_EXCL))
    os.unlink(folder / "marker")
    lock.close()
    held += 1
print(held, refused)
"""


def start(script: str, folder: Path, *more: str) -> subprocess.Popen[str]:
    command = [sys.executable, "-c", script, str(folder), *more]
    return subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def refusal(folder: Path) -> LocalError:
    with pytest.raises(LocalError) as caught:
        StateLock(folder)
    return caught.value


def test_the_second_holder_is_told_the_pid_of_the_first_and_harms_nothing(tmp_path: Path) -> None:
    with start(HOLD, tmp_path) as holder:
        assert holder.stdout is not None
        assert holder.stdout.readline() == "held\n"
        for _ in range(2):
            problem = refusal(tmp_path).problem
            assert problem.code == "already-running"
            assert str(holder.pid) in problem.message
            assert str(holder.pid) in problem.hint
        assert (tmp_path / "lock").read_text() == f"{holder.pid}\n"
        holder.kill()


def test_the_same_process_cannot_hold_it_twice(tmp_path: Path) -> None:
    lock = StateLock(tmp_path)
    assert str(os.getpid()) in refusal(tmp_path).problem.message
    lock.close()


def test_death_releases_the_lock_and_the_file_left_behind_locks_nobody_out(tmp_path: Path) -> None:
    with start(HOLD, tmp_path) as holder:
        assert holder.stdout is not None
        assert holder.stdout.readline() == "held\n"
        holder.kill()
    assert (tmp_path / "lock").exists()
    lock = StateLock(tmp_path)
    assert (tmp_path / "lock").read_text() == f"{os.getpid()}\n"
    lock.close()


def test_a_program_started_by_the_holder_does_not_inherit_the_lock(tmp_path: Path) -> None:
    lock = StateLock(tmp_path)
    command = [sys.executable, "-c", "import sys; sys.stdin.readline()"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, close_fds=False) as child:
        lock.close()
        StateLock(tmp_path).close()
        assert child.poll() is None
        child.kill()


def test_close_removes_the_file_and_may_be_done_twice(tmp_path: Path) -> None:
    lock = StateLock(tmp_path)
    assert stat.S_IMODE((tmp_path / "lock").stat().st_mode) & 0o077 == 0
    lock.close()
    assert os.listdir(tmp_path) == []
    other = StateLock(tmp_path)
    lock.close()
    assert refusal(tmp_path).problem.code == "already-running"
    other.close()


def test_close_leaves_the_lock_file_of_somebody_else_alone(tmp_path: Path) -> None:
    lock = StateLock(tmp_path)
    (tmp_path / "lock").unlink()
    other = StateLock(tmp_path)
    lock.close()
    assert refusal(tmp_path).problem.code == "already-running"
    other.close()


def test_a_link_in_place_of_the_lock_is_not_followed(tmp_path: Path) -> None:
    (tmp_path / "victim").write_text("precious")
    (tmp_path / "lock").symlink_to(tmp_path / "victim")
    assert refusal(tmp_path).problem.code == "store-failed"
    assert (tmp_path / "victim").read_text() == "precious"


@pytest.mark.slow
def test_never_do_two_hold_it_however_they_race_to_take_and_remove_it(tmp_path: Path) -> None:
    contenders = [start(CONTEND, tmp_path) for _ in range(3)]
    try:
        for contender in contenders:
            assert contender.stdout is not None
            assert contender.stdout.readline() == "ready\n"
        for contender in contenders:
            assert contender.stdin is not None
            contender.stdin.write("go\n")
            contender.stdin.flush()
        outputs = [contender.communicate(timeout=30)[0] for contender in contenders]
    finally:
        for contender in contenders:
            contender.kill()
            contender.wait()
    assert [contender.returncode for contender in contenders] == [0, 0, 0]
    assert [int(output.split()[0]) for output in outputs] == [150, 150, 150]
    assert not (tmp_path / "marker").exists()


@pytest.mark.slow
def test_only_a_holder_that_removes_what_was_left_is_waited_for_to_its_end(tmp_path: Path) -> None:
    with start(HOLD, tmp_path) as daemon:
        assert daemon.stdout.readline() == "held\n"
        wait_until_unlocked(tmp_path, 0.0, 60.0)
        assert daemon.poll() is None
        refusal(tmp_path)
        daemon.communicate("end\n")
    with start(EXITING, tmp_path, "--clean-up") as removes:
        assert removes.stdout.readline() == "held\n"
        Timer(0.25, print, ["exit"], {"file": removes.stdin, "flush": True}).start()
        Timer(0.5, removes.stdin.close).start()
        wait_until_unlocked(tmp_path, 0.0, 60.0)
        StateLock(tmp_path).close()


@pytest.mark.slow
def test_a_daemon_opens_its_folder_after_a_clean_up_that_took_the_lock_during_the_start(tmp_path: Path) -> None:
    config = parse(f"{{backend: dry-run, stateDir: {tmp_path}}}", "node.yaml", defaults("node", True, {}))
    environment = production_environment(config, VirtualRuntime(1).host("node"))
    with start(HOLD, tmp_path) as daemon:
        assert daemon.stdout.readline() == "held\n"
        with pytest.raises(LocalError, match=f"pid {daemon.pid}"):
            environment.open_disk()
    with start(HOLD, tmp_path, "--clean-up") as removes:
        assert removes.stdout.readline() == "held\n"
        Timer(0.25, removes.stdin.close).start()
        environment.open_disk().close()
