"""A service on a mesh address can be reached by members and from networks that this node advertises, but not by other
hosts on the same link."""

import sys

import pytest

from scenarios.real.hosts import Host
from tests.helpers.holders import ruleset_without_logs
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, all_at_once, left_over, make_world, wait_for

pytestmark = pytest.mark.slow

OFFICE = "2001:db8:b::"


def test_a_neighbour_reaches_no_mesh_address_but_members_and_the_office_do() -> None:
    need("curl")
    with make_world() as world:
        backend = world.wireguard()
        a = Node(world.host("a"), backend, advertise=[f"{OFFICE}/64"], forwarding="host")
        b = Node(world.host("b"), backend)
        neighbour = world.host("neighbour")
        b.host.run(["sh", "-c", "mount --bind /dev/null $(command -v nft || echo /usr/sbin/nft)"])
        a.host.run(["ip", "address", "add", f"{OFFICE}1/64", "dev", "eth0", "nodad"])
        all_at_once(node.start for node in (a, b))
        for mesh in ("red", "blue"):
            a.call("new-mesh", name=mesh)
            b.call("join-mesh", token=a.call("invite", mesh=mesh)["token"])
        own = {mesh: a.address(mesh) for mesh in ("red", "blue")}
        neighbour.run(["ip", "address", "add", f"{OFFICE}2/64", "dev", "eth0", "nodad"])
        for address in own.values():
            a.host.start([sys.executable, "-IS", "-m", "http.server", "81", "--bind", address])
            neighbour.run(["ip", "route", "add", address, "via", str(a.host.address(6))])

        def reads(host: Host, address: str, source: object) -> bool:
            argv = ["curl", "-sm2", "-o/dev/null", "--interface", str(source), f"http://[{address}]:81/"]
            return host.run(argv, check=False).returncode == 0

        def only_members_and_the_office_read_it() -> bool:
            return all(
                reads(b.host, address, b.address(mesh))
                and reads(neighbour, address, f"{OFFICE}2")
                and not reads(neighbour, address, neighbour.address(6))
                for mesh, address in own.items()
            )

        def guarded() -> set[str]:
            """The meshes in which the address of this host is guarded."""
            rules = ruleset_without_logs(a.host)
            return {mesh for mesh, address in own.items() if address in rules}

        wait_for("members read it", only_members_and_the_office_read_it, 30)
        status = b.call("status")
        assert (status["healthy"], [note["code"] for note in status["notes"]]) == (True, ["mesh-addresses-open"])
        assert "nft is not installed" in status["notes"][0]["message"]
        a.host.run(["nft", "flush", "ruleset"])
        wait_for("it is guarded again", lambda: guarded() == {"red", "blue"}, 10)
        a.kill9()
        assert not reads(neighbour, own["red"], neighbour.address(6))
        a.start()
        wait_for("as before", only_members_and_the_office_read_it, 30)
        a.call("leave-mesh", mesh="red")
        wait_for("one is left", lambda: guarded() == {"blue"}, 10)
        a.stop()
        assert left_over(a) == []
