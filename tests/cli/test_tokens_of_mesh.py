"""The table of a mesh's tokens that `list-tokens` prints."""

from __future__ import annotations

from pathlib import Path

from click.testing import CliRunner

from smeg.cli.main import main
from tests.canned_daemon import canned_daemon

TOKEN = {"id": "abcd", "state": "valid", "made": 0, "expires": 2**31, "uses": 3, "used_by": ["web", "lab"]}


def listed(folder: Path, *tokens: dict[str, object], arguments: tuple[str, ...] = ()) -> tuple[list[str], str]:
    """The rows of the table without its header, and the text on standard error."""
    with canned_daemon(folder / "control.sock") as daemon:
        daemon.answers["list-tokens"] = {"tokens": list(tokens)}
        result = CliRunner().invoke(main, ["--socket", str(daemon.path), "list-tokens", "paris", *arguments])
    assert result.exit_code == 0
    return result.stdout.splitlines()[1:], result.stderr


def test_each_token_is_listed_with_its_uses_and_users(tmp_path: Path) -> None:
    (row,), said = listed(tmp_path, TOKEN)
    assert "2 of 3" in row
    assert row.endswith("web, lab")
    assert said == ""


def test_invalid_tokens_are_listed_only_with_all(tmp_path: Path) -> None:
    over = {**TOKEN, "state": "used up"}
    assert listed(tmp_path, over)[0] == []
    assert len(listed(tmp_path, over, arguments=("--all",))[0]) == 1


def test_an_empty_list_has_a_note_about_other_admins(tmp_path: Path) -> None:
    rows, said = listed(tmp_path)
    assert rows == []
    assert "admin that created" in said
