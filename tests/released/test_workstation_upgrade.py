"""Machines with a release that are down, signed in, or between a short code and the join go on after an upgrade."""

from pathlib import Path

import pytest

from tests.helpers.left_out import need
from tests.helpers.nodes import make_world
from tests.released import programs, workstation
from tests.released.comparing import lacking_in_answers
from tests.released.kept import NEWEST, RELEASES, since
from tests.released.network import PATIENT, until


@pytest.mark.slow
def test_commands_keep_their_exit_statuses_and_fields() -> None:
    need("curl", "nft")
    with make_world() as world:
        today = workstation.play(workstation.make(world))["answers"]
    for release in since(6):
        assert lacking_in_answers(today, RELEASES[release]["workstation"]["answers"]) == []


@pytest.mark.long
def test_up_the_sign_in_and_the_code_work_after_an_upgrade(tmp_path: Path) -> None:
    need("curl", "nft")
    with make_world() as world:
        nodes = workstation.make(world, programs.install(NEWEST, tmp_path))
        before = workstation.play(nodes)
        server, laptop, newcomer = nodes.values()
        server.daemon.terminate()
        server.daemon.wait(PATIENT)
        for node in nodes.values():
            node.env = None
        server.ask("service", "restart")
        workstation.start_api(server)

        assert laptop.ask("up", "--no-invite")["reached"] == ["server"]
        url, header = f"{before['web']['page']}api/v2/status", f"Authorization: Bearer {before['web']['token']}"
        until("the web UI is served in the mesh", lambda: server.ask("web", "list")["pages"])
        assert workstation.request(laptop, url, "--header", header)["name"] == "server"
        newcomer.ask("join-mesh", before["code"]["typed"])
        assert newcomer.members("home").keys() == nodes.keys()
