"""Commands do not present an incomplete list of machines or devices as complete."""

from __future__ import annotations

import pytest

from tests.cli.commands import run
from tests.helpers.canned_daemon import CannedDaemon


@pytest.mark.parametrize("words", ["members paris --all", "owners paris", "evict-owner paris bob --yes"])
def test_the_incomplete_list_of_a_daemon_of_release_8_is_refused(daemon: CannedDaemon, words: str) -> None:
    daemon.answers["members"] = {"mesh": {"name": "paris"}, "members": [], "statics": [], "expired": []}
    daemon.answers["owned-machines"] = {"machines": []}
    result = run(daemon, *words.split())
    assert result.exit_code == 1
    assert "too old" in result.stderr
    assert "service restart" in result.stderr


def test_an_empty_list_of_devices_points_to_those_that_no_peer_serves(daemon: CannedDaemon) -> None:
    daemon.answers["list-devices"] = {"devices": []}
    said = run(daemon, "device", "list", "paris").stderr
    assert "no peer serves a device" in said
    assert "members --all" in said


@pytest.mark.parametrize(("absent", "warns"), [({}, True), ({"absent": []}, False)])
def test_a_persons_machines_are_listed_with_a_warning_by_a_daemon_of_release_8(
    daemon: CannedDaemon, absent: dict, warns: bool
) -> None:
    daemon.answers["members"] = {"mesh": {"name": "paris"}, "members": [], "statics": [], "expired": [], **absent}
    result = run(daemon, "members", "paris", "--owner", "bob")
    assert result.exit_code == 0
    assert ("too old" in result.stderr, "service restart" in result.stderr) == (warns, warns)
