"""`join-mesh` passes on the daemon's note that the name is taken."""

from tests.cli.commands import run
from tests.helpers.canned_daemon import CannedDaemon


def test_joining_says_that_the_name_is_taken(daemon: CannedDaemon) -> None:
    note = {"code": "name-shared", "message": "the name nas is taken", "hint": "run `smeg-cli rename NAME`"}
    daemon.answers |= {"join-mesh": {"mesh": {"id": "home-id", "name": "home"}}, "status": {"notes": [note]}}
    result = run(daemon, "join-mesh", "-", stdin="smeg1.token")
    assert result.exit_code == 0
    assert f"note: {note['message']}\nhint: {note['hint']}" in result.stderr
