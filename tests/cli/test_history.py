"""The output of `smeg-cli history`. Which entries it has is tested with the rules of membership."""

from __future__ import annotations

import pytest

from tests.cli.commands import run
from tests.helpers.canned_daemon import CannedDaemon

ENTRY = {
    "at": 1766500000,
    "what": "evicted",
    "name": "tokyo",
    "id": "k3n5",
    "by": "paris",
    "signer": "x7f2",
    "detail": "stolen",
}


@pytest.mark.parametrize(
    ("missing", "listed", "status", "message"),
    [(0, 0, 0, "no admin has listed"), (0, 1766500300, 0, "has every entry"), (2, 1766500300, 3, "2 entries that")],
)
def test_history_shows_signers_and_missing_entries(
    daemon: CannedDaemon, missing: int, listed: int, status: int, message: str
) -> None:
    daemon.answers["history"] = {"mesh": "a2b3", "entries": [ENTRY], "missing": missing, "listed": listed}
    done = run(daemon, "history", "home")
    assert done.exit_code == status
    assert all(word in done.stdout for word in ("evicted", "tokyo", "paris", "stolen"))
    assert message in done.stderr


def test_verify_and_export_exclude_each_other(daemon: CannedDaemon) -> None:
    assert run(daemon, "history", "--verify", __file__, "--export", "x").exit_code == 2
