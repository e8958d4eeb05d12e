"""Commands do not present an incomplete list of machines or devices as complete."""

from tests.cli.commands import run
from tests.helpers.canned_daemon import CannedDaemon


def test_an_empty_list_of_devices_points_to_those_that_no_peer_serves(daemon: CannedDaemon) -> None:
    daemon.answers["list-devices"] = {"devices": []}
    said = run(daemon, "device", "list", "paris").stderr
    assert "no peer serves a device" in said
    assert "members --all" in said
