"""A real daemon answers every command as it is declared, and a command that changes something can be run again."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import msgspec
import pytest

from smeg.commands.catalogue import COMMANDS, find
from smeg.commands.declaration import Command
from smeg.edges.control import call
from smeg.errors import LocalError
from tests.commands.sample_requests import requests
from tests.helpers.loopback import Daemon, daemon_factory
from tests.helpers.nodes import wait_for

NOTHING_LEFT_TO_DO = {
    "admin-remove": "not-an-admin", "delete-service": "unknown-service", "delete-static": "unknown-static",
    "evict": "unknown-node", "leave-mesh": "unknown-mesh", "rules-apply": "rules-on-trial", "rules-confirm": "no-trial",
    "rules-undo": "no-trial", "unshare": "not-shared",
}  # fmt: skip
"""The commands that refuse to be run again, with the code of the error."""


def check(daemon: Daemon, name: str, arguments: Mapping[str, Any]) -> Command[Any, Any]:
    command = find(name, arguments)
    answer = call(daemon.socket, name, arguments, 60.0)
    command.complete(answer)
    # The conversion refuses a missing or wrong field, and drops one that is not declared.
    assert msgspec.convert(answer, command.answer) == answer, name
    assert command.effect == "read" or answer["changed"], name
    # `end-reach` signs each time, because another admin may be adding to that reach.
    if command.effect == "update" and name != "end-reach":
        try:
            outcome = call(daemon.socket, name, arguments, 60.0)["changed"]
        except LocalError as error:
            outcome = error.problem.code
        assert (outcome or None) == NOTHING_LEFT_TO_DO.get(name), name
    return command


@pytest.mark.slow
def test_every_command_answers_as_declared_and_changes_nothing_when_it_is_run_again(tmp_path: Path) -> None:
    with daemon_factory() as make:
        one, two = make(tmp_path / "one", restartGrace=0), make(tmp_path / "two")
        one.start()
        one.ask("new-mesh", name="home")
        one.stop()
        (one.state / "state.db").write_bytes(b"")
        one.start()
        two.start()
        tested = {check(one, "accept-loss", {"mesh": "home"})}
        tested |= {check(two, "join-mesh", {"token": one.invite("home")})}
        wait_for("it is a member", lambda: "two" in one.members("home"), 20)
        tested |= {check(one, name, {"mesh": "home", **arguments}) for name, arguments in requests(one, two)}
    assert [each.name for each in COMMANDS if each not in tested] == []
