"""`smeg-cli up` in the scripts that set up a fleet: at the first boot, and each time the provisioning runs again."""

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from scenarios.real.hosts import Host, World
from tests.daemons.fresh import fresh
from tests.helpers.nodes import GENEROUS, Node, ask_daemon, make_world, wait_for

pytestmark = pytest.mark.long


@pytest.fixture
def world() -> Iterator[World]:
    with make_world() as made:
        yield made


@pytest.fixture
def admin(world: World) -> Node:
    node = Node(world.host("admin"), world.wireguard())
    node.start()
    node.call("new-mesh", name="fleet")
    return node


def up(host: Host, *options: str, token: str | None = None) -> Any:
    done = host.run(
        ["smeg-cli", "--json", "up", "--no-invite", *options], check=False, input=token, timeout=4 * GENEROUS
    )
    return json.loads(done.stdout)


def test_up_tries_for_as_long_as_it_may_and_then_says_when_a_token_has_other_tags(world: World, admin: Node) -> None:
    web = fresh(world, "web")
    first, second = (admin.call("invite", mesh="fleet", tags=[tag])["token"] for tag in ("production", "staging"))
    admin.stop()
    assert up(web, "-", "--timeout", "15s", token=first)["error"]["code"] == "no-answer"

    def failures() -> int:
        return web.run(["cat", "/var/log/smeg-node.log"]).stdout.count("no member of fleet answered")

    before = failures()
    with ThreadPoolExecutor(1) as pool:
        joining = pool.submit(up, web, "-", "--timeout", f"{3 * GENEROUS:g}", token=first)
        wait_for("an attempt has failed", lambda: failures() > before, 30)
        admin.start()
    assert joining.result()["reached"] == ["admin"]

    again = up(web, "-", token=first)
    assert (again["changed"], again.get("other_tags")) == (False, None)
    said = web.run(["smeg-cli", "up", "-"], input=second).stderr
    assert "the token has the tags staging" in said
    assert "--tag production" in said


def test_up_makes_no_mesh_of_its_own_while_the_daemon_waits_for_its_token(world: World, admin: Node) -> None:
    web = fresh(world, "web")
    web.run(["sh", "-c", "mkdir /etc/smegmesh; echo 'tokenFile: /run/token' > /etc/smegmesh/node.yaml"])
    error = up(web, "--timeout", "10s")["error"]
    assert (error["code"], "/run/token" in error["message"]) == ("not-joined", True)
    web.run(["tee", "/run/token"], input=admin.call("invite", mesh="fleet")["token"])
    assert up(web)["mesh"]["name"] == "fleet"


def test_up_without_an_invitation_leaves_no_code_behind(world: World) -> None:
    world.wireguard()
    host = fresh(world, "first")
    assert up(host)["next"] == ""
    assert up(host)["changed"] is False
    assert ask_daemon(host, "list-tokens", mesh="home")["tokens"] == []
