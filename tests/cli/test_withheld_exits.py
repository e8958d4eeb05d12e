"""`smeg-cli exit use` says why an exit has withdrawn."""

import pytest

from smeg.client.exits import check_not_withheld
from tests.cli.commands import run
from tests.helpers.canned_daemon import CannedDaemon

PARIS = {"node": "p" * 52, "name": "paris", "mesh": "home", "state": "alive", "reason": "nft is missing", "uses": []}
OSLO = {"node": "o" * 52, "name": "oslo", "mesh": "home", "state": "alive", "ipv4": True, "denied": False}


@pytest.mark.parametrize(("working", "named"), [([], ()), ([], ("paris",)), ([OSLO], ("Paris",)), ([OSLO], ("pppp",))])
def test_the_reason_is_shown_and_nothing_changes(
    daemon: CannedDaemon, working: list[dict[str, object]], named: tuple[str, ...]
) -> None:
    daemon.answers["exits"] = {"exits": working, "withheld": [PARIS]}
    result = run(daemon, "exit", "use", *named)
    assert result.exit_code == 1
    assert "paris is not available as an exit node: nft is missing" in result.stderr
    assert [command.name for command in daemon.asked] == ["exits"]


@pytest.mark.parametrize("named", [None, "oslo"])
def test_a_withheld_exit_does_not_stand_in_the_way_of_another(named: str | None) -> None:
    check_not_withheld({"exits": [OSLO], "withheld": [PARIS]}, named)
