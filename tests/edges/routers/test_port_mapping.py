"""How a host has a router forward ports to it, with a real router in a network of its own."""

import json
import sys
import time
from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scenarios.real.hosts import World
from smeg.edges.port_mapping.router import Epoch
from tests.daemons.natted import Nat
from tests.daemons.port_mapping_router import OUTSIDE, PROTOCOLS, OpeningRouter
from tests.edges.routers.on_host import offer_code
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import make_world, wait_for

pytestmark = pytest.mark.slow

CLIENT = """
import json, sys
from smeg.edges.port_mapping.mappings import PortMappings
from smeg.errors import LocalError

mappings = PortMappings(sys.argv[1].encode() * 12)
for line in sys.stdin:
    wanted = [tuple(each) for each in json.loads(line)]
    try:
        if wanted:
            found = mappings.keep_open(wanted)
            answer = {"endpoints": [str(found[each]) for each in wanted], "next": mappings.seconds_until_check()}
        else:
            mappings.close()
            answer = {}
    except LocalError as error:
        answer = {"problem": error.problem.message}
    print(json.dumps(answer), flush=True)
"""
WANTED = [("TCP", 51800), ("UDP", 51820)]
GOSSIP, TUNNEL = "192.168.7.2:51800", "192.168.7.2:51820"


class Client:
    """A process on a host that keeps ports of the host open on its router."""

    def __init__(self, nat: Nat, name: str = "a") -> None:
        self._process = nat.host.converse([sys.executable, "-c", CLIENT, name])

    def ask(self, wanted: list[tuple[str, int]]) -> dict[str, Any]:
        """Keep exactly these ports open. With an empty list, all ports are closed again."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write(json.dumps(wanted).encode() + b"\n")
        self._process.stdin.flush()
        answer: dict[str, Any] = json.loads(self._process.stdout.readline())
        return answer


@pytest.fixture
def world() -> Iterator[World]:
    with make_world() as made:
        yield made


def behind_a_router(world: World, protocol: str, *settings: str) -> tuple[OpeningRouter, Client]:
    """Host `c1` behind a router that has opened its ports."""
    nat = Nat(world, 1)
    router = OpeningRouter(nat, protocol)
    router.start(2, *settings)
    client = Client(nat)
    wait_for("the router opens ports", lambda: "endpoints" in client.ask(WANTED), 10)
    return router, client


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_router_that_has_restarted_opens_all_ports_again(world: World, protocol: str) -> None:
    router, client = behind_a_router(world, protocol)
    assert router.opened() == {GOSSIP, TUNNEL}
    started = time.monotonic()
    # Routers report their age in whole seconds, and by RFC 6887 a difference of two seconds means nothing.
    wait_for("the router is some seconds old", lambda: time.monotonic() > started + 4, 5)
    client.ask(WANTED)
    router.start(2)
    assert not router.opened()
    wait_for("both are open again", lambda: bool(client.ask(WANTED)) and router.opened() == {GOSSIP, TUNNEL}, 10)

    router.start(3)
    endpoints = [f"{OUTSIDE.format(3)}:{port}" for _, port in WANTED]
    wait_for("they are at the new address", lambda: client.ask(WANTED).get("endpoints") == endpoints, 10)
    assert router.opened() == {GOSSIP, TUNNEL}

    client.ask(WANTED[:1])
    assert router.opened() == {GOSSIP}
    client.ask([])
    assert not router.opened()


def test_a_host_that_moves_has_the_next_router_open_its_ports(world: World) -> None:
    _, client = behind_a_router(world, "PCP")
    # Both routers have the same inner address, as the routers at home and at a friend's may have.
    other = Nat(world, 2)
    router = OpeningRouter(other, "NAT-PMP")
    router.start(3)
    other.add_host(world.hosts["c1"])
    endpoints = [f"{OUTSIDE.format(3)}:{port}" for _, port in WANTED]
    wait_for("the other one opens them", lambda: client.ask(WANTED).get("endpoints") == endpoints, 10)


def test_ports_are_prolonged_by_what_the_router_grants(world: World) -> None:
    _, client = behind_a_router(world, "PCP", "min_lifetime=5", "max_lifetime=10")
    assert 4 <= client.ask(WANTED)["next"] <= 5


def test_a_refusal_by_the_router_is_reported_as_such(world: World) -> None:
    router, client = behind_a_router(world, "UPnP")
    router.start(2, "deny 0-65535 0.0.0.0/0 0-65535")
    wait_for("it says so", lambda: "not authorized" in client.ask(WANTED).get("problem", ""), 10)


def test_a_router_to_which_no_route_leads_is_reported(world: World) -> None:
    nat = Nat(world, 1)
    nat.host.run(["ip", "route", "add", "unreachable", "192.168.7.1/32"])
    assert "cannot reach its router" in Client(nat).ask(WANTED)["problem"]


@given(
    st.lists(st.tuples(st.floats(0, 90_000), st.floats(0, 1)), min_size=1),
    st.floats(-0.05, 0.05),
    st.integers(0, 10**6),
)
def test_a_slow_or_imprecise_clock_is_no_restart(answers: list[tuple[float, float]], drift: float, age: int) -> None:
    epoch, now = Epoch(), 0.0
    for pause, late in answers:
        now += pause
        epoch.observe(int(age + now * (1 + drift)), now + late)
        assert not epoch.take_restart_flag()


@given(st.integers(0, 10**6), st.floats(5, 90_000), st.floats(0, 1))
def test_a_restart_is_noticed_however_short_the_router_had_run(age: int, pause: float, ran: float) -> None:
    epoch = Epoch()
    epoch.observe(age + 10, 0.0)
    epoch.observe(int(pause * ran), pause)
    assert epoch.take_restart_flag() or age + 10 <= pause * ran / 15 + 3


def test_the_port_of_a_short_code_is_open_while_the_code_is_valid(world: World) -> None:
    router, client = behind_a_router(world, "UPnP")
    client.ask([])
    assert not router.opened()
    assert str(call_on(world.hosts["c1"], offer_code, 51820)) == f"{OUTSIDE.format(2)}:51820"
    assert router.opened() == {"192.168.7.2:51820"}
    wait_for("it is closed", lambda: not router.opened(), 10)
