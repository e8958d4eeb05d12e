"""`upgrade --all` takes members with an unsupported version first, and says what to do about those that it misses."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import orjson
import pytest
from click.testing import CliRunner, Result

from smeg.cli.main import main
from smeg.cli.over_ssh import common
from smeg.client.remote import upgrading
from smeg.client.remote.member_logins import MemberLogins
from smeg.commands.catalogue import find
from smeg.errors import LocalError
from tests.cli.complete_answers import completed
from tests.remote.samples import install_here

UNSUPPORTED, SUPPORTED = 12, 13
Upgrade = Callable[..., Result]


def member(name: str, protocol: int, state: str = "alive") -> dict[str, Any]:
    return {"name": name, "node": name[0] * 52, "protocol": protocol, "state": state}


class Login:
    def close(self) -> None:
        pass


@pytest.fixture
def upgrade(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Upgrade:
    """Runs the command for these members. The daemon only answers queries, and every login leads to an upgrade."""
    install_here(monkeypatch, tmp_path, self_contained=False)

    def run(*members: dict[str, Any], without_ssh: tuple[str, ...] = ()) -> Result:
        class Daemon:
            def ask(self, call: Any) -> Any:
                command = find(call.name, call.arguments)
                assert command.effect == "read"
                mesh = {"name": "home", "id": "m" * 32}
                return completed(command.answer, {"mesh": mesh, "members": list(members)})

        def log_in(logins: MemberLogins, row: dict[str, Any]) -> Login:
            if row["name"] in without_ssh:
                raise LocalError("ssh-failed", "connection refused")
            return Login()

        monkeypatch.setattr(common, "own_node", lambda settings: Daemon())
        monkeypatch.setattr(MemberLogins, "log_in", log_in)
        monkeypatch.setattr(upgrading, "RemoteMachine", lambda connection: None)
        monkeypatch.setattr(upgrading.Upgrader, "upgrade_machine", lambda *_: upgrading.Outcome("upgraded", "done"))
        return CliRunner().invoke(main, ["upgrade", "--all", "--mesh", "home", "--json"])

    return run


def outcomes(result: Result) -> list[tuple[str, str]]:
    return [(row["name"], row["state"]) for row in orjson.loads(result.stdout)["members"]]


def test_unsupported_members_come_first(upgrade: Upgrade) -> None:
    result = upgrade(member("athens", SUPPORTED), member("rome", 1), member("oslo", UNSUPPORTED))
    assert outcomes(result) == [("oslo", "upgraded"), ("rome", "upgraded"), ("athens", "upgraded")]
    assert (result.exit_code, "unsupported" in result.stderr) == (0, False)


def test_an_offline_one_is_named_and_holds_nobody_back(upgrade: Upgrade) -> None:
    offline = member("berlin", SUPPORTED, "pruned"), member("oslo", UNSUPPORTED, "pruned")
    result = upgrade(member("athens", SUPPORTED), *offline)
    assert outcomes(result) == [("oslo", "skipped"), ("athens", "upgraded"), ("berlin", "skipped")]
    assert result.exit_code == 0
    assert "last ran an unsupported version: oslo\n" in result.stderr
    assert "smeg-cli forget home NAME" in result.stderr


def test_one_that_ssh_does_not_reach_has_to_be_upgraded_there(upgrade: Upgrade) -> None:
    members = member("athens", SUPPORTED), member("berlin", SUPPORTED), member("oslo", UNSUPPORTED)
    result = upgrade(*members, without_ssh=("berlin", "oslo"))
    assert outcomes(result) == [("oslo", "unreachable"), ("athens", "upgraded"), ("berlin", "unreachable")]
    assert result.exit_code == 3
    assert "still have an unsupported version: oslo\nhint: upgrade each of them on that machine" in result.stderr
    assert "forget" not in result.stderr
