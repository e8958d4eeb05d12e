"""`smeg-cli up --ipv4-address`, with an admin of the previous release."""

import json

import pytest

from scenarios.real.hosts import Host, World
from tests.daemons.fresh import fresh
from tests.daemons.typing_up import cli
from tests.released.network import Node, until

pytestmark = pytest.mark.long


def test_a_chosen_address_outlasts_a_restart_and_a_new_network_and_goes_to_a_successor(world: World) -> None:
    admin = Node(world.host("admin"), world.wireguard())
    admin.start()
    admin.do(("new-mesh", "home", "--ipv4", "172.20.0.0/16"), ("new-mesh", "work", "--ipv4", "172.22.0.0/16"))
    old, new = fresh(world, "old"), fresh(world, "new")

    def join(host: Host, mesh: str, address: str, status: int = 0) -> dict[str, str]:
        argv = ["smeg-cli", "--json", "up", "-", "--ipv4-address", address]
        done = host.run(argv, input=admin.ask("invite", mesh)["token"], timeout=120, check=False)
        assert done.returncode == status, done
        return json.loads(done.stdout)

    def answers(name: str, address: str, mesh: str = "home") -> None:
        until(f"{name} has {address}", lambda: admin.members(mesh)[name].get("ipv4") == address)
        admin.wait_until_it_pings(address)

    assert join(old, "home", "100.64.0.5/32")["ipv4"] == "172.20.0.5"
    answers("old", "172.20.0.5")
    assert "172.20.0.5, because old has it" in join(new, "home", "172.20.0.5", status=3)["ipv4_refusal"]
    assert "172.20.127.255" in cli(old, "up", "--ipv4-address", "172.20.200.1", status=3)["ipv4_refusal"]
    assert cli(old, "up", "--ipv4-address", "auto")["ipv4"] == "172.20.0.5"
    assert cli(old, "status")["problems"] == []

    cli(old, "down")
    cli(old, "up")
    admin.ask("ipv4", "home", "on", "--range", "172.21.0.0/16")
    answers("old", "172.21.0.5")
    assert join(new, "work", "172.22.1.1")["ipv4"] == "172.22.1.1"
    assert "needs --mesh" in cli(new, "up", "--ipv4-address", "172.22.1.2", status=2)["error"]["message"]

    admin.ask("evict", "home", "old", "--yes")
    answers("new", "172.21.0.5")
    answers("new", "172.22.1.1", "work")
    assert not cli(new, "up", "--mesh", "home", "--ipv4-address", "172.20.0.5")["changed"]
