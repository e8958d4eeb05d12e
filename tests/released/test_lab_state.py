"""Today's program understands the manifests, accepted losses and chosen IPv4 addresses that a release has stored.
Releases have these since release 7; `lab.py` makes them."""

import sqlite3
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from scenarios.simulated.simulation import Host
from smeg.errors import LocalError
from tests.helpers.left_out import need
from tests.helpers.nodes import make_world
from tests.released import lab
from tests.released.comparing import lacking_in_answers
from tests.released.folders import get_state, put_state
from tests.released.kept import RELEASES, newest_first, since
from tests.released.reopening import reopened

Record = Mapping[str, Any]


@pytest.fixture(params=newest_first(7))
def recorded(request: pytest.FixtureRequest) -> Record:
    return RELEASES[request.param]["lab"]


def losses(host: Host) -> list[str]:
    problems = host.dashboard.status(None, host.runtime.now())["problems"]
    return [each["message"] for each in problems if each["code"] == "documents-lost"]


@pytest.mark.slow
def test_nothing_counts_as_lost_and_a_chosen_address_stays_without_its_key(recorded: Record, tmp_path: Path) -> None:
    with reopened(recorded["states"], tmp_path, recorded["wall"]) as hosts:
        for host in hosts.values():
            rows = host.dashboard.members("home", wall=host.runtime.wall())["members"]
            assert (losses(host), [row["ipv4"] for row in rows if row["name"] == "two"]) == ([], [lab.CHOSEN])


def test_the_manifest_reveals_what_a_lost_database_contained(recorded: Record, tmp_path: Path) -> None:
    put_state(recorded["states"]["one"], tmp_path / "emptied")
    with closing(sqlite3.connect(tmp_path / "emptied/state.db")) as database, database:
        database.execute("DELETE FROM documents")
    with reopened({"one": get_state(tmp_path / "emptied")}, tmp_path, recorded["wall"]) as hosts:
        (message,) = losses(hosts["one"])
    assert "(rules, tags, DNS records, token cancellations, evictions, admin changes, the IPv4 network)" in message
    assert "denies all connections" in message


def test_only_tokens_from_before_an_accepted_loss_are_refused(recorded: Record, tmp_path: Path) -> None:
    with reopened({"one": recorded["states"]["one"]}, tmp_path, recorded["wall"]) as hosts:
        one = hosts["one"]
        newcomer = Host(one.world, 4)
        newcomer.runtime.wall_error = one.runtime.wall_error
        newcomer.start()
        one.world.run(1)
        with pytest.raises(LocalError, match="lost"):
            newcomer.ask("join-mesh", token=recorded["old_token"])
        newcomer.ask("join-mesh", token=one.ask("invite", mesh="home")["token"])
        assert newcomer.name in one.members("home")


@pytest.mark.long
def test_commands_keep_their_exit_statuses_and_fields() -> None:
    need("nft")
    with make_world() as world:
        today = lab.play(lab.make(world))["answers"]
    for release in since(7):
        assert lacking_in_answers(today, RELEASES[release]["lab"]["answers"]) == []
