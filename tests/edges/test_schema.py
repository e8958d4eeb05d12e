"""The database of an earlier release is upgraded completely or not at all, and a copy of the old one stays beside
it."""

import sqlite3
import subprocess
import tempfile
from contextlib import closing
from pathlib import Path

import pytest

from smeg.edges.disk.document_table import DocumentTable
from smeg.edges.disk.schema import MIGRATIONS
from smeg.errors import LocalError
from tests.edges.disk_faults import MEMORY, kill_upgrades
from tests.edges.stored_documents import DOCUMENTS, LATER, content
from tests.helpers.child_calls import call_in_child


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


@pytest.mark.slow
def test_an_upgrade_that_is_killed_at_any_moment_is_done_by_the_next_start() -> None:
    with tempfile.TemporaryDirectory(dir=MEMORY) as folder:
        (Path(folder) / "before").mkdir()
        keep(Path(folder) / "before/state.db")
        assert call_in_child(kill_upgrades, Path(folder)) > 20


def test_sql_that_this_sqlite_does_not_know_is_not_called_damage(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    with closing(DocumentTable(path)) as table:
        table.replace_all("mesh", [b"document"])
    with pytest.raises(LocalError, match=f"SQLite {sqlite3.sqlite_version} cannot"):
        DocumentTable(path, [*MIGRATIONS, "SELECT * FROM sqlite_of_tomorrow"]).open()
    with closing(DocumentTable(path)) as table:
        assert (table.read(), table.take_problems()) == ({"mesh": (b"document",)}, ())
