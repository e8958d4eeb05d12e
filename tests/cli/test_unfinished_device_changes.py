"""Device commands say what a restore or a full disk has left open."""

from typing import Any

import pytest

from smeg.client.devices import undo_add
from smeg.errors import LocalError
from tests.cli.commands import run
from tests.helpers.canned_daemon import CannedDaemon


@pytest.mark.parametrize("command", ["device disable", "device enable"])
def test_the_warning_of_a_restored_peer_is_shown(daemon: CannedDaemon, command: str) -> None:
    daemon.answers["list-devices"] = {"devices": []}
    for name in ("disable-device", "enable-device"):
        daemon.answers[name] = {"name": "phone", "spare": None, "changed": True, "warning": "nobody has answered"}
    assert "warning: nobody has answered" in run(daemon, *command.split(), "paris", "phone").stderr


def test_a_new_device_that_cannot_be_removed_again_is_named() -> None:
    def ask(call: Any) -> Any:
        raise LocalError("store-failed", "no space", "free some space")

    with pytest.raises(LocalError, match=r"phone was added.*no space") as caught:
        undo_add(ask, "paris", "phone", "key")
    assert caught.value.problem.hint == "free some space; then run `smeg-cli device remove paris phone`"
