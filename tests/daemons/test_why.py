"""`why` and `share` with real daemons: they say what the kernel does with a packet, and what a port answers."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import pytest

from smeg.client import port_probe
from tests.daemons.lans import plug
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

pytestmark = pytest.mark.slow

MESH = "home"
OFFICE, OFFICE_6, PRINTER, PRINTER_6 = "192.168.1.0/24", "fd07::/64", "192.168.1.20", "fd07::20"
SERVICES = """
import signal, socket
ports = [socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True) for port in (80, 83, 84)]
ports += [socket.create_server(("127.0.0.1", 81)), socket.create_server(("0.0.0.0", 82))]
signal.pause()
"""
FIREWALL = """table inet wall { chain input { type filter hook input priority 0;
    tcp dport 83 drop; tcp dport 84 reject with icmpx type admin-prohibited; }; }"""


@dataclass
class Home:
    laptop: Node
    server: Node
    """It shares the office."""


@pytest.fixture(scope="module")
def home() -> Iterator[Home]:
    with make_world() as world:
        need("nft")
        laptop, server = (Node(world.host(name), world.wireguard()) for name in ("laptop", "server"))
        plug(world, server.host, "192.168.1.1/24")
        server.host.run(["ip", "address", "add", "fd07::1/64", "dev", "lan", "nodad"])
        server.host.run(["nft", FIREWALL])
        server.host.start([sys.executable, "-IS", "-c", SERVICES])
        laptop.host.run(["sh", "-ec", "ip link add other up type bridge; ip address add 172.31.0.1/24 dev other"])
        start_mesh([server, laptop], MESH)
        for network in (OFFICE, OFFICE_6):
            assert server.ask("share", network)["warnings"] == []
        for address in (PRINTER, PRINTER_6):
            wait_for(f"{address} has a route", lambda to=address: laptop.call("why", destination=to)["reached"], 20)
        wait_for("the tunnel works", lambda: laptop.pings(laptop.call("why", destination="server")["addresses"][1]), 20)
        yield Home(laptop, server)


@contextmanager
def changed(node: Node, command: str) -> Iterator[None]:
    """Run a command of `ip` that adds something, and delete that afterwards."""
    node.host.run(["ip", *command.split()])
    try:
        yield
    finally:
        node.host.run(["ip", *command.replace(" add ", " delete ").split()])


@pytest.mark.parametrize(
    ("port", "results", "hint"),
    [
        ("http", ["answers", "answers"], ""),
        ("81", ["refused", "refused"], "127.0.0.1"),
        ("82", ["refused", "answers"], "only over IPv4"),
        ("83", ["no answer", "no answer"], "firewall"),
        ("84", ["failed", "failed"], "firewall"),
        ("80/udp", [], ""),
    ],
)
def test_a_port_is_tried_at_both_addresses(home: Home, port: str, results: list[str], hint: str) -> None:
    answer = home.laptop.ask("why", "server", "--port", port)
    assert (answer["allowed"], [each["result"] for each in answer["tried"]]) == (True, results)
    assert hint in answer["hint"] if hint else answer["hint"] == ""


def test_a_machine_in_a_shared_network_is_tried_at_the_address_that_was_given(home: Home) -> None:
    answer = home.laptop.ask("why", "192.168.1.1", "--port", "81")
    assert [(each["address"], each["result"]) for each in answer["tried"]] == [("192.168.1.1", "refused")]
    assert "at 192.168.1.1," in answer["hint"]


def test_only_this_machines_own_traffic_is_tried(home: Home) -> None:
    assert "port 80 at" in home.laptop.cli("why", "laptop", "server", "--port", "80").stdout
    assert home.laptop.ask("why", "server", "laptop", "--port", "80")["tried"] == []


def test_nothing_is_tried_from_another_network_namespace(home: Home, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(port_probe, "_try_connect", lambda address, port: address)  # So no packet can leave.
    assert home.laptop.ask_in_process("why", "server", "--port", "80")["tried"] == []


@pytest.mark.parametrize(
    ("command", "destination", "interface", "cause"),
    [
        ("address add 192.168.1.7/24 dev other", PRINTER, "other", "own network"),
        (f"address add {PRINTER}/24 dev other", PRINTER, "lo", "has that address itself"),
        ("address add fd07::7/64 dev other nodad", PRINTER_6, "other", "own network"),
        ("route add 192.168.0.0/16 dev other", PRINTER, "other", "route 192.168.0.0/16"),
        (f"-6 rule add priority 9 to {OFFICE_6} prohibit", PRINTER_6, "", "routing rule 9"),
    ],
)
def test_the_kernel_has_the_last_word(home: Home, command: str, destination: str, interface: str, cause: str) -> None:
    assert home.laptop.call("why", destination=destination)["interface"] == "smeg-home"
    with changed(home.laptop, command):
        answer = home.laptop.call("why", destination=destination)
    assert (answer["reached"], answer["interface"]) == (False, interface)
    assert cause in answer["problem"]
    assert "server" not in [step["to"] for step in answer["steps"]]


def test_a_laptop_in_a_network_with_the_same_addresses_is_told_the_range(home: Home) -> None:
    with changed(home.laptop, "address add 192.168.1.7/24 dev other"):
        said = home.laptop.cli_in_process("why", "192.168.1.1").stdout
        assert "not through the mesh" in said
        assert home.laptop.pings(said.split("note: ")[1].split()[0])


def test_a_name_is_checked_at_its_ipv4_address_too(home: Home) -> None:
    _, ipv4 = home.laptop.call("why", destination="server")["addresses"]
    with changed(home.laptop, f"route add {ipv4} dev other"):
        (note,) = home.laptop.call("why", destination="server")["notes"]
    assert f"packets for {ipv4} go to other" in note


def test_a_share_on_the_wrong_machine_names_the_right_one(home: Home) -> None:
    home.server.cli_in_process("grant", MESH, "laptop", "--prefix", OFFICE)
    may_share = lambda: home.laptop.call("shares", networks=[OFFICE])["meshes"][0]["may_share"]  # noqa: E731
    wait_for("the laptop may share", may_share, 20)
    with changed(home.laptop, "route add default dev other metric 9"):
        warnings = home.laptop.ask("share", OFFICE)["warnings"]
    assert [each["code"] for each in warnings] == ["only-default-route", "site-comes-later"]
    assert "keeps leading to server" in warnings[1]["message"]
