"""Today's program understands what a release has stored for `down`, web sign-ins, short codes and split DNS. Releases
have these since release 6; `workstation.py` makes them."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from actors.control.reports.queries import QUERIES, Query
from scenarios.real.hosts import World
from smeg.api.sign_ins import SignIns
from smeg.api.token_file import read_or_create_token
from smeg.cli.membership import token_cache
from smeg.client.codes.short_codes import parse_code
from smeg.commands.names import LIST_NAMES
from smeg.documents.tokens import read_token
from tests.daemons.fresh import fresh
from tests.helpers.left_out import need
from tests.released import office, workstation
from tests.released.folders import put_state
from tests.released.kept import RELEASES, newest_first
from tests.released.network import Node
from tests.released.reopening import reopened

Record = Mapping[str, Any]


@pytest.fixture(params=newest_first(6))
def recorded(request: pytest.FixtureRequest) -> Record:
    return RELEASES[request.param]["workstation"]


def test_a_browser_stays_signed_in_until_its_sign_in_ends(recorded: Record, tmp_path: Path) -> None:
    put_state(recorded["server"], tmp_path / "state")
    web, now = recorded["web"], recorded["wall"]
    (row,) = web["list"]["sign_ins"]

    def load() -> SignIns:
        token = read_or_create_token(tmp_path / "state/api.token")
        sign_ins = SignIns(tmp_path / "state/api.token.sign-ins", token, lambda: now)
        sign_ins.load()
        return sign_ins

    found = load().find(web["token"])
    assert {field: getattr(found, field) for field in row} == row
    assert (found.mesh, load().meshes) == (web["mesh"], {web["mesh"]})
    now = row["expires"]
    assert load().find(web["token"]) is None
    now = recorded["wall"]
    load().end([found])
    assert load().find(web["token"]) is None


def test_a_kept_token_is_found_by_its_code(recorded: Record, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The folders of root do not follow from the environment."""
    monkeypatch.setattr(token_cache, "default_folders", lambda *_: (tmp_path / "state", tmp_path / "smegmesh"))
    put_state(recorded["code"]["files"], tmp_path / Path(workstation.CODES).name)
    code = parse_code(recorded["code"]["typed"])
    arguments = token_cache.join_request_for(lambda call: pytest.fail("the code is exchanged again"), code)
    assert read_token(arguments["token"], arguments["given_at"]).name == "home"


@pytest.mark.slow
def test_a_forwarded_domain_keeps_its_port_and_its_second_server(recorded: Record, tmp_path: Path) -> None:
    states = {"server": recorded["server"], "laptop": recorded["down"]["--direct"][workstation.STATE]}
    assert [row["servers"] for row in recorded["names"]] == [["server:5353", "laptop"]]
    with reopened(states, tmp_path, recorded["wall"]) as hosts:
        for host in hosts.values():
            query = Query(host.dashboard, host.runtime.now(), host.runtime.wall())
            today = QUERIES[LIST_NAMES](query, {"mesh": "home"})["names"]
            assert office.pick(today, "target", "servers") == office.pick(recorded["names"], "target", "servers")


@pytest.mark.slow
@pytest.mark.parametrize("option", workstation.DOWNS)
def test_a_machine_stays_down_and_can_restore_its_kill_switch(recorded: Record, option: str, world: World) -> None:
    need("nft")
    laptop = Node(fresh(world, f"laptop-{len(world.hosts)}"), "dry-run")
    for path, files in recorded["down"][option].items():
        put_state(files, workstation.folder(laptop, path))
    laptop.host.run(["ip", "route", "add", "default", "dev", "eth0"])
    assert "is down" in laptop.host.run(["smeg-node"]).stderr
    assert laptop.ask("down", "--keep-block")["blocked"]
    assert not laptop.ask("down", "--direct")["blocked"]
