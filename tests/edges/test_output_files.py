"""Other programs may move, empty or remove a log file. Nothing that is written after that gets lost."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.helpers.loopback import daemon_factory
from tests.helpers.nodes import wait_for

SCRIPT = """
import sys
from smeg.edges.system.standard_streams import OutputFiles

output = OutputFiles()
for line in sys.stdin:
    if line == "reopen\\n":
        output.reopen()
    print(line.strip(), flush=True)
    print("also", line.strip(), file=sys.stderr, flush=True)
"""


class Writer:
    """A program whose output is redirected to a file, as a shell does it with `>`."""

    def __init__(self, file: Path) -> None:
        with file.open("w") as output:
            self._process = subprocess.Popen(
                [sys.executable, "-c", SCRIPT], stdin=subprocess.PIPE, stdout=output, stderr=output, text=True
            )
        self._lines = 0

    def say(self, line: str, file: Path) -> None:
        """Make the program write a line, and wait until the line is at the end of `file`."""
        assert self._process.stdin is not None
        self._process.stdin.write(f"{line}\n")
        self._process.stdin.flush()
        wait_for(f"{line} is in {file}", lambda: file.exists() and file.read_text().endswith(f"also {line}\n"), 10)

    def end(self) -> None:
        self._process.communicate()


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "log"


@pytest.fixture
def writer(file: Path) -> Iterator[Writer]:
    made = Writer(file)
    made.say("one", file)
    yield made
    made.end()


def test_after_the_file_was_moved_there_is_a_new_one_for_the_same_people(writer: Writer, file: Path) -> None:
    file.chmod(0o640)
    old = file.rename(file.with_suffix(".1"))
    writer.say("two", old)
    writer.say("reopen", file)
    assert file.read_text() == "reopen\nalso reopen\n"
    assert file.stat().st_mode & 0o777 == 0o640
    assert old.read_text() == "one\nalso one\ntwo\nalso two\n"


def test_a_new_file_that_is_there_already_is_used_as_it_is(writer: Writer, file: Path) -> None:
    file.rename(file.with_suffix(".1"))
    file.write_text("first\n")
    file.chmod(0o604)
    writer.say("reopen", file)
    assert file.read_text() == "first\nreopen\nalso reopen\n"
    assert file.stat().st_mode & 0o777 == 0o604


def test_where_the_file_is_emptied_the_next_line_is_its_first(writer: Writer, file: Path) -> None:
    os.truncate(file, 0)
    writer.say("two", file)
    assert file.read_text() == "two\nalso two\n"


@pytest.mark.slow
def test_a_daemon_writes_to_the_new_file_after_sighup_and_to_the_old_one_where_it_cannot(tmp_path: Path) -> None:
    with daemon_factory() as make:
        daemon = make(tmp_path / "n1")
        daemon.start()
        assert daemon.process is not None
        old = daemon.log_file.rename(tmp_path / "old")
        daemon.log_file.symlink_to(tmp_path / "elsewhere")
        os.kill(daemon.process.pid, signal.SIGHUP)
        wait_for("it says so", lambda: "log not reopened" in old.read_text(), 10)
        daemon.log_file.unlink()
        os.kill(daemon.process.pid, signal.SIGHUP)
        wait_for("it goes on there", lambda: "reloaded" in daemon.log(), 10)
