"""The commands in the README lead from fresh machines to the first ping by name, whatever networks the machines are in.

Users only paste them. At most they have to type the address after the `@`, and then the first machine tells them so.
"""

import re
from collections.abc import Iterator

import pytest

from scenarios.real.hosts import UNDERLAY_4, World
from scenarios.real.nat import GATEWAY
from tests.daemons.machines import Machines
from tests.daemons.natted import Nat
from tests.daemons.port_mapping_router import OUTSIDE, OpeningRouter
from tests.helpers.nodes import ask_daemon, make_world, wait_for
from tests.helpers.pasting import recipes, with_code

pytestmark = pytest.mark.slow

PASSED_ON = """
table ip passed_on {
  chain in {
    type nat hook prerouting priority -100
    iifname "eth0" %s dnat to 192.168.7.2
  }
}
insert rule ip filter through ct status dnat accept
"""
CLOUD, HOME_ROUTER = "", "meta l4proto { tcp, udp } th dport { 51800, 51820 }"
"""The packets that are forwarded to a machine: all of them in a cloud, and those to two ports at a home router whose
owner has set this up."""


@pytest.fixture
def world() -> Iterator[World]:
    with make_world() as made:
        made.wireguard()
        yield made


def behind(world: World, machines: Machines, name: str, number: int, passed_on: str | None = None) -> Nat:
    """Put a machine behind a NAT of its own, which forwards the packets that match `passed_on` to it. None means no
    packets."""
    nat = Nat(world, number, machines[name])
    # Here the internet is a part of 10.0.0.0/8. Without a route to it, one new mesh in 256 would take that part.
    nat.host.run(["ip", "route", "add", str(UNDERLAY_4), "via", GATEWAY])
    if passed_on is not None:
        nat.router.run(["nft", "-f", "-"], input=PASSED_ON % passed_on)
    return nat


def typed(block: str, output: str, address: str) -> str:
    """The commands for the next machine, with this address after the `@`."""
    assert "type after the @ the address by which `ssh` reaches this machine" in " ".join(output.split())
    return re.sub(r"@\S+", f"@{address}", with_code(block, output))


def reach_each_other(machines: Machines, *names: str) -> None:
    pairs = [(one, other) for one in names for other in names if one != other]
    wait_for("all reach each other by name", lambda: all(machines.pings(*pair) for pair in pairs), 30)


@pytest.mark.long
def test_behind_a_home_router_that_forwards_its_ports(world: World) -> None:
    machines = Machines(world)
    _, first, second = recipes("README.md")["Start"]
    home = behind(world, machines, "one", 1, HOME_ROUTER)
    behind(world, machines, "two", 2)
    command = typed(second, machines.paste("one", first), home.outside)
    machines.paste("two", command)
    assert machines.pings("two", "one")
    assert "already" not in machines.paste("two", command), "the same command again is no mistake"
    # The typed address is remembered, so `up` works without it.
    machines["two"].run(["smeg-cli", "service", "remove"])
    machines["two"].run(["sh", "-c", "ip link delete smeg-home || true"])
    machines.paste("two", "smeg-cli up")
    reach_each_other(machines, "one", "two")


@pytest.mark.long
def test_in_clouds_that_translate_addresses_and_with_a_laptop_at_home(world: World) -> None:
    machines = Machines(world)
    _, first, second = recipes("README.md")["Start"]
    cloud = behind(world, machines, "one", 1, CLOUD)
    behind(world, machines, "two", 2, CLOUD)
    behind(world, machines, "laptop", 3)
    machines.paste("two", typed(second, machines.paste("one", first), cloud.outside))
    assert machines.pings("two", "one")

    def published() -> bool:
        rows = {row["name"]: row["endpoints"] for row in ask_daemon(machines["two"], "members", mesh="home")["members"]}
        return rows["one"][0] == f"{cloud.outside}:51820"

    wait_for("the server publishes its public address, which others have found", published, 20)
    output = machines.paste("one", first)
    machines.paste("laptop", with_code(second, output))
    reach_each_other(machines, "one", "two", "laptop")

    def clients() -> list[str]:
        rows = ask_daemon(machines["one"], "members", mesh="home")["members"]
        return [row["name"] for row in rows if row["role"] == "client"]

    wait_for("the laptop is the only client", lambda: clients() == ["laptop"], 20)


@pytest.mark.long
def test_behind_a_router_that_opens_ports_everything_is_pasted(world: World) -> None:
    machines = Machines(world)
    _, first, second = recipes("README.md")["Start"]
    home = behind(world, machines, "one", 1)
    home.add_host(machines["beside"])
    router = OpeningRouter(home, "NAT-PMP")
    router.start(2)
    machines["elsewhere"].run(["ip", "address", "flush", "dev", "eth0"])
    machines["elsewhere"].run(["ip", "address", "add", f"{OUTSIDE.format(1)}/24", "dev", "eth0"])
    machines.paste("one", f"{first}\necho 'portMapping: true' >>/etc/smegmesh/node.yaml; smeg-cli service restart")
    for name in ("beside", "elsewhere"):
        machines.paste(name, with_code(second, machines.paste("one", first)))
    reach_each_other(machines, "one", "beside", "elsewhere")
