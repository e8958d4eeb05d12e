"""A device from `device add` is itself over IPv4: at members, in a shared network, in names and in rules. Files from
`export --static` get the translation that they need."""

import re
import signal
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest

from scenarios.real.hosts import Host, World
from tests.daemons.lans import plug
from tests.daemons.natted import Nat
from tests.daemons.phones import Phone
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.long

MESH = "home"
OFFICE, PRINTER = "192.168.1.0/24", "192.168.1.20"
SERVER = """
import socket
listening = socket.create_server(("::", 80), family=socket.AF_INET6, dualstack_ipv6=True)
while True:
    connection, (source, *_) = listening.accept()
    with connection:
        connection.sendall(source.removeprefix("::ffff:").encode())
"""
CLIENT = "import socket, sys; print(socket.create_connection((sys.argv[1], 80), 2).recv(99).decode())"
PYTHON = (sys.executable, "-IS", "-c")
RULES = """
allow:
  - {from: hub, to: all}
  - {from: tag:family, to: [away, 192.168.1.0/24]}
  - {from: away, to: phone}
"""
DOCKER = "table ip filter { chain FORWARD { type filter hook forward priority filter; policy drop; }; }"


def seen_as(host: Host, address: str) -> str:
    """The source address that the server at `address` sees. Empty if there is no connection."""
    return host.run([*PYTHON, CLIENT, address], check=False).stdout.strip()


def arrives(host: Host, address: str, source: str) -> None:
    wait_for_value(f"{host.name} reaches {address}", lambda: seen_as(host, address), source, 20)


def is_refused(host: Host, address: str) -> None:
    def refused() -> bool:
        return "ConnectionRefused" in host.run([*PYTHON, CLIENT, address], check=False).stderr

    wait_for(f"{host.name} is refused at {address}", refused, 20)


@dataclass
class Home:
    world: World
    hub: Node
    """The admin, and the peer of the devices."""
    gate: Node
    """It shares the office."""
    away: Node
    """A client behind a NAT."""
    phone: Phone
    made: Any

    def ipv4(self, node: Node) -> str:
        return self.hub.ipv4_of(MESH, node.name)

    def share(self, node: Node, network: str) -> str:
        """Returns the address 20 of its range."""
        self.hub.cli_in_process("grant", MESH, node.name, "--prefix", network)
        wait_for("it may", lambda: node.cli("share", network, check=False).returncode == 0, 20)

        def ranges() -> list[str]:
            return [row["range"] for row in self.hub.call("shares")["shares"] if row["name"] == node.name]

        wait_for("it has a range", lambda: any(ranges()), 20)
        return ranges()[0].replace(".0/24", ".20")


def printer(world: World, gateway: Node, network: str) -> None:
    host, first = world.host(f"printer-{gateway.name}"), network.removesuffix(".0/24")
    plug(world, gateway.host, f"{first}.1/24", gateway.name)
    plug(world, host, f"{first}.20/24", gateway.name)
    host.start([*PYTHON, SERVER])


@pytest.fixture(scope="module")
def home() -> Iterator[Home]:
    with make_world() as world:
        backend, natted = world.wireguard(), Nat(world, 1).host
        (natted.folder / "hosts").write_text("127.0.0.1 localhost\n")
        away = Node(natted, backend, name="away", role=None, publicEndpoint=None, hostsFile="/run/home/hosts")
        away.name = "away"
        hub, gate = (Node(world.host(name), backend) for name in ("hub", "gate"))
        hub.host.run(["nft", "-f", "-"], input=DOCKER)
        printer(world, gate, OFFICE)
        start_mesh([hub, gate, away], MESH)
        phone = Phone(world)
        for host in (hub.host, gate.host, natted, phone.host):
            host.start([*PYTHON, SERVER])
        yield Home(world, hub, gate, away, phone, phone.scan(hub, MESH))


def test_members_see_the_address_of_a_device_and_reach_it_there(home: Home) -> None:
    own = home.made["ipv4"]
    for node in (home.hub, home.gate, home.away):
        arrives(home.phone.host, home.ipv4(node), own)
        arrives(node.host, own, home.ipv4(node))
    names = home.away.host.folder / "hosts"
    wait_for("the hosts file has it", lambda: f"{own} phone.home.smeg" in names.read_text(), 10)
    look_up = ["getent", "hosts", own]
    wait_for("its peer has its name", lambda: "phone.home" in home.phone.host.run(look_up, check=False).stdout, 10)
    trace = home.away.call("why", destination=own)
    assert (trace["reached"], trace["name"]) == (True, "phone of hub in home")
    home.hub.stop(signal.SIGTERM)
    home.hub.start()
    arrives(home.phone.host, home.ipv4(home.away), own)


def test_static_exports_are_translated_beside_other_files(home: Home) -> None:
    own, tablet, old = home.made["ipv4"], Phone(home.world, "tablet", 8), Phone(home.world, "old", 7)
    of_tablet = tablet.scan(home.hub, MESH)["ipv4"]
    tablet.host.start([*PYTHON, SERVER])
    home.ipv4(home.hub)
    old.up(home.hub.cli_in_process("export", MESH, "--static", "old").stdout)
    arrives(old.host, home.ipv4(home.gate), home.ipv4(home.hub))
    arrives(tablet.host, own, of_tablet)
    arrives(home.phone.host, of_tablet, own)
    arrives(home.phone.host, home.ipv4(home.gate), own)
    home.hub.call("delete-static", mesh=MESH, name="old")


def test_rules_are_about_the_device_and_not_its_peer(home: Home) -> None:
    hub, gate, away, phone = home.hub, home.gate, home.away, home.phone.host
    in_range = home.share(gate, OFFICE)
    home.phone.up(re.sub("(?m)^AllowedIPs = ", f"AllowedIPs = {OFFICE}, ", home.made["configuration"]))
    hub.cli_in_process("rules", "apply", "-", input=RULES)
    own = {4: home.made["ipv4"], 6: home.made["address"]}
    at = {node.name: {4: home.ipv4(node), 6: node.address(MESH)} for node in (hub, gate, away)}
    is_refused(phone, at["away"][4])
    away_sees = away.ask_in_process("why", own[4], "away", "--port", "80")
    assert (away_sees["from"], away_sees["allowed"]) == ("phone", False)
    hub.cli_in_process("grant", MESH, "phone", "--tag", "family")
    for family in (4, 6):
        arrives(phone, at["away"][family], own[family])
        arrives(away.host, own[family], at["away"][family])
        is_refused(phone, at["gate"][family])
        is_refused(phone, at["hub"][family])
        is_refused(gate.host, own[family])
    for address in (in_range, PRINTER):
        arrives(phone, address, "192.168.1.1")
    hub.cli_in_process("revoke", MESH, "phone", "--tag", "family")
    is_refused(phone, in_range)
    hub.cli_in_process("rules", "apply", "-", input="allow: [{from: all, to: all}]")


def test_the_address_and_the_tags_of_a_device_move_to_its_spare(home: Home) -> None:
    laptop, at_away = Phone(home.world, "laptop", 6), home.ipv4(home.away)
    rules = "allow: [{from: tag:staff, to: away}, {from: away, to: tag:staff}]"
    home.hub.cli_in_process("rules", "apply", "-", input=rules)
    made = laptop.scan(home.hub, MESH, "--spare", "gate", "--tag", "staff")
    laptop.host.start([*PYTHON, SERVER])
    for file in (made["configuration"], made["spare_configuration"]):
        laptop.up(file)
        arrives(laptop.host, at_away, made["ipv4"])
        arrives(home.away.host, made["ipv4"], at_away)
    is_refused(home.hub.host, made["ipv4"])
    home.hub.cli_in_process("rules", "apply", "-", input="allow: [{from: all, to: all}]")


def test_a_device_keeps_ipv6_when_the_mesh_gets_another_network(home: Home) -> None:
    home.hub.cli_in_process("ipv4", "on", "--range", "172.20.0.0/16")
    wait_for("the addresses move", lambda: home.ipv4(home.gate).startswith("172.20."), 20)
    arrives(home.phone.host, home.gate.address(MESH), home.made["address"])
    home.hub.call("delete-static", mesh=MESH, name="phone")
    arrives(home.phone.host, home.ipv4(home.gate), home.phone.scan(home.hub, MESH)["ipv4"])
