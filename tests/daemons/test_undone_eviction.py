"""How the host of an evicted node looks, and how it returns when the eviction is undone, with real daemons."""

import pytest

from scenarios.real.hosts import World
from tests.helpers.nodes import Node, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.slow


def bridged(node: Node) -> list[str]:
    return [mesh["name"] for mesh in node.call("bridges")["meshes"] if mesh["bridged"]]


def test_an_evicted_host_has_nothing_of_the_mesh_until_the_eviction_is_undone(world: World) -> None:
    hooks = {"postUp": "/usr/bin/touch /run/home/%i.up", "postDown": "/usr/bin/touch /run/home/%i.down"}
    owner = Node(world.host("owner"), world.wireguard())
    thief = Node(world.host("thief"), "dry-run")
    web = Node(world.host("web"), world.wireguard(), hostsFile="/run/home/hosts", **hooks)
    hosts, up, down = (web.host.folder / name for name in ("hosts", "smeg-home.up", "smeg-home.down"))
    web.host.run(["touch", "hosts"])
    start_mesh([owner, thief, web], "home")
    owner.call("admin-add", mesh="home", node="thief")
    owner.call("set-ipv4", mesh="home", range="10.20.0.0/16")
    web.call("new-mesh", name="lab")
    web.call("bridge", on=True)
    addresses = web.address("home"), owner.ipv4_of("home", "web")
    wait_for("the thief is an admin", lambda: "thief" in str(thief.call("admin-list", mesh="home")["admins"]), 10)
    wait_for("the host knows the names", lambda: "owner" in hosts.read_text(), 10)
    up.unlink()

    thief.call("evict", mesh="home", node="web")
    wait_for("the down hook has run", down.exists, 10)
    wait_for("the names are gone", lambda: "owner" not in hosts.read_text(), 10)
    thief.kill9()
    web.stop()
    web.start()
    wait_for_value("only the other mesh is up", web.interfaces, ["smeg-lab"], 10)
    assert [row["name"] for row in web.call("list-meshes")["meshes"]] == ["lab"]
    assert (bridged(web), up.exists(), "evicted" in web.problems()) == ([], False, True)

    owner.call("admin-remove", mesh="home", node="thief", undo=3600)
    wait_for("the up hook has run", up.exists, 30)
    for address in addresses:
        wait_for(f"{address} answers", lambda address=address: owner.pings(address), 30)
    wait_for("the names are back", lambda: "owner" in hosts.read_text(), 10)
    assert (sorted(bridged(web)), "evicted" in web.problems()) == (["home", "lab"], False)
