"""The table of a mesh's tokens that `list-tokens` prints."""

from tests.cli.commands import run
from tests.helpers.canned_daemon import CannedDaemon

TOKEN = {"id": "abcd", "state": "valid", "made": 0, "expires": 2**31, "uses": 3, "used": 2, "used_by": ["web", "lab"]}


def listed(daemon: CannedDaemon, *tokens: dict[str, object], arguments: tuple[str, ...] = ()) -> tuple[list[str], str]:
    """The rows of the table without its header, and the text on standard error."""
    daemon.answers["list-tokens"] = {"tokens": list(tokens)}
    result = run(daemon, "list-tokens", "paris", *arguments)
    assert result.exit_code == 0
    return result.stdout.splitlines()[1:], result.stderr


def test_each_token_is_listed_with_its_uses_and_users(daemon: CannedDaemon) -> None:
    (row,), note = listed(daemon, TOKEN)
    assert "2 of 3" in row
    assert row.endswith("web, lab")
    assert note == ""


def test_invalid_tokens_are_listed_only_with_all(daemon: CannedDaemon) -> None:
    over = {**TOKEN, "state": "used up"}
    assert listed(daemon, over)[0] == []
    assert len(listed(daemon, over, arguments=("--all",))[0]) == 1


def test_an_empty_list_has_a_note_about_other_admins(daemon: CannedDaemon) -> None:
    rows, note = listed(daemon)
    assert rows == []
    assert "admin that created" in note
