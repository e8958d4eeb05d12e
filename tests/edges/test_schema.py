"""The database of an earlier release is upgraded completely or not at all, and a copy of the old one stays beside
it."""

from __future__ import annotations

import subprocess
import tempfile
from pathlib import Path

import pytest

from smeg.edges.disk.document_table import DocumentTable
from smeg.edges.disk.schema import MIGRATIONS
from smeg.errors import LocalError
from tests.edges.state_programs import MEMORY, run
from tests.edges.stored_documents import DOCUMENTS, LATER, content


def keep(path: Path) -> None:
    table = DocumentTable(path)
    table.replace("a", (), DOCUMENTS)
    table.close()


def refused(path: Path) -> LocalError:
    with pytest.raises(LocalError) as caught:
        DocumentTable(path).read()
    return caught.value


def test_an_upgrade_takes_every_step_and_leaves_a_private_copy_of_what_was_there(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    keep(path)
    before = content(path)
    table = DocumentTable(path, LATER)
    assert not table.open()
    table.close()
    assert content(path) == (len(LATER), DOCUMENTS)
    copy = tmp_path / f"state.db.version-{len(MIGRATIONS)}"
    assert content(copy) == before == (len(MIGRATIONS), DOCUMENTS)
    assert copy.stat().st_mode & 0o777 == 0o600
    assert sorted(file.name for file in tmp_path.iterdir()) == ["state.db", copy.name]


def test_a_fresh_database_is_of_the_last_version_and_needs_no_copy(tmp_path: Path) -> None:
    table = DocumentTable(tmp_path / "state.db", LATER)
    assert table.open()
    table.close()
    assert content(tmp_path / "state.db") == (len(LATER), ())
    assert [file.name for file in tmp_path.iterdir()] == ["state.db"]


def test_the_hint_for_going_back_to_an_older_program_works(tmp_path: Path) -> None:
    path = tmp_path / "it's here" / "state.db"
    path.parent.mkdir()
    keep(path)
    table = DocumentTable(path, LATER)
    table.open()
    table.close()
    problem = refused(path).problem
    assert problem.code == "database-newer"
    assert str(path) in problem.message
    way, _, back = problem.hint.partition(": ")
    assert way.startswith("install the newer version again")
    subprocess.run(["sh", "-ec", back], check=True)
    table = DocumentTable(path)
    assert table.read() == {"a": DOCUMENTS}
    table.close()


def test_without_a_copy_the_newer_program_is_the_only_remedy(tmp_path: Path) -> None:
    table = DocumentTable(tmp_path / "state.db", LATER)
    table.open()
    table.close()
    assert refused(tmp_path / "state.db").problem.hint == "install the newer version again"


KILLED = """
import os, shutil, signal, sqlite3, sys
from itertools import count
from pathlib import Path
from smeg.edges.disk.document_table import DocumentTable
from tests.edges.stored_documents import DOCUMENTS, LATER, content

folder = Path(sys.argv[1])

def die_at(moment):
    "Each statement of SQL is one, and each event that Python tells its auditors: files opened, renamed, removed."
    passed = count()

    def pass_one(*_):
        if next(passed) == moment:
            os.kill(os.getpid(), signal.SIGKILL)

    def connect(*arguments, **how):
        made = sqlite3.Connection(*arguments, **how)
        made.set_trace_callback(pass_one)
        return made

    sqlite3.connect = connect
    sys.addaudithook(pass_one)

def upgrade(state, moment):
    child = os.fork()
    if child == 0:
        die_at(moment)
        DocumentTable(state / "state.db", LATER).open()
        os._exit(0)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])

found = set()
for moment in range(500):
    state = folder / str(moment)
    shutil.copytree(folder / "before", state)
    ended = upgrade(state, moment)
    assert ended in (0, -signal.SIGKILL), ended
    found.add(tuple(sorted(file.name.split(".")[-1] for file in state.iterdir())))
    table = DocumentTable(state / "state.db", LATER)
    assert table.read() == {"a": DOCUMENTS}, moment
    assert table.take_problems() == ()
    table.close()
    assert content(state / "state.db") == (len(LATER), DOCUMENTS), moment
    copy = DocumentTable(state / "state.db.version-1")
    assert copy.read() == {"a": DOCUMENTS}, moment
    copy.close()
    shutil.rmtree(state)
    if ended == 0:
        break
else:
    raise SystemExit("it never came to an end")
assert len(found) > 3, found
print(moment)
"""


@pytest.mark.slow
def test_an_upgrade_that_is_killed_at_any_moment_is_done_by_the_next_start() -> None:
    with tempfile.TemporaryDirectory(dir=MEMORY) as folder:
        (Path(folder) / "before").mkdir()
        keep(Path(folder) / "before/state.db")
        assert int(run(KILLED, folder)) > 20
