"""The output of `smeg-cli history`. Which entries it has is tested with the rules of membership."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner

from smeg.cli.main import main
from tests.canned_daemon import canned_daemon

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
    ("missing", "listed", "status", "said"),
    [(0, 0, 0, "no admin has listed"), (0, 1766500300, 0, "nothing is missing"), (2, 1766500300, 3, "2 entries are")],
)
def test_history_shows_signers_and_missing_entries(
    tmp_path: Path, missing: int, listed: int, status: int, said: str
) -> None:
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon:
        daemon.answers["history"] = {"mesh": "a2b3", "entries": [ENTRY], "missing": missing, "listed": listed}
        done = CliRunner().invoke(main, ["--socket", str(daemon.path), "history", "home"])
    assert done.exit_code == status
    assert all(word in done.stdout for word in ("evicted", "tokyo", "paris", "stolen"))
    assert said in done.stderr
    refused = CliRunner().invoke(main, ["history", "--verify", __file__, "--export", "x"])
    assert refused.exit_code == 2
