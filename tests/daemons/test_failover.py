"""A phone whose one file has two peers keeps its names and its rights, whichever of them serves it."""

import re
import sys
from dataclasses import dataclass
from typing import Any

import pytest

from scenarios.real.hosts import World
from smeg.model.devices.failover import SPARE_RANGE
from tests.daemons.emulated_internet import serve
from tests.daemons.host_resolvers import DNSMASQ
from tests.daemons.phones import Phone, await_failover
from tests.helpers.nodes import Node, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.slow

MESH = "home"
RULES = "allow:\n  - {from: [first, spare, nas], to: all}\n  - {from: phone, to: nas, ports: [80, 7/udp]}\n"
PUBLIC = {"first": "192.0.2.1", "spare": "192.0.2.2"}
"""The address that each peer's own DNS server gives for public names."""
IS_REFUSED = """
import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); s.settimeout(1); s.connect((sys.argv[1], 7)); s.send(b"x")
try: s.recv(1)
except ConnectionRefusedError: print("refused")
"""


@dataclass
class Hosts:
    first: Node
    spare: Node
    nas: Node
    phone: Phone
    made: Any

    @property
    def servers(self):
        return re.search("DNS = (.*)", self.made["configuration"])[1].split(", ")[:2]

    def dig(self, server, *argv):
        return self.phone.host.run(["dig", "+time=3", "+tries=1", "+short", f"@{server}", *argv], check=False).stdout

    def finds(self, server, name, expected, *options):
        wait_for_value(f"{name} at {server}", lambda: self.dig(server, name, *options).strip(), expected, 20)

    def via(self):
        return self.nas.call("list-devices", mesh=MESH)["devices"][0]["via"]

    def has_only_its_rights_at(self, address):
        wait_for_value("the page", lambda: self.phone.curl(address), f"nas sees {self.made['ipv4']}", 20)
        assert len(self.phone.curl(f"{address}/large")) == 200_000
        argv = ["curl", "-s", "--noproxy", "*", "--max-time", "3", f"{address}:81"]
        assert self.phone.host.run(argv, check=False).returncode == 7
        # The kernel matches an ICMP error to the socket by the packet that it quotes.
        probe = [sys.executable, "-IS", "-c", IS_REFUSED, address]
        wait_for("an ICMP error arrives", lambda: "refused" in self.phone.host.run(probe, check=False).stdout, 10)


@pytest.fixture(scope="module")
def hosts(world: World):
    peers = [Node(world.host(name), world.wireguard(), deviceDns="127.0.0.1:5353") for name in PUBLIC]
    for peer in peers:
        peer.host.start([*DNSMASQ.split(), "--port=5353", f"--address=/test/{PUBLIC[peer.name]}"])
    nas = Node(world.host("nas"), world.wireguard())
    serve(nas.host)
    nas.host.start([sys.executable, "-IS", "-m", "http.server", "81"])
    first, spare = peers
    start_mesh([first, spare, nas], MESH)
    await_failover(first, MESH, "spare")
    phone = Phone(world)
    made = phone.scan(first, MESH, "--failover", "spare")
    first.cli_in_process("rules", "apply", "-", "--yes", input=RULES)
    return Hosts(first, spare, nas, phone, made)


def test_the_first_peer_answers_at_both_servers_and_keeps_the_phone(hosts):
    assert "spare_configuration" not in hosts.made
    address = hosts.first.ipv4_of(MESH, "nas")
    for server in hosts.servers:
        for transport in ("+notcp", "+tcp"):
            hosts.finds(server, "www.test", PUBLIC["first"], transport)
            hosts.finds(server, "nas.home.smeg", address, transport)
    hosts.has_only_its_rights_at(address)
    assert hosts.via() == "first"


def test_a_system_that_takes_the_wrong_source_keeps_its_names(hosts):
    twin = "fc" + hosts.made["address"][2:]
    hosts.finds(hosts.servers[0], "www.test", PUBLIC["first"], "-b", twin)


def test_the_spare_takes_over_and_gives_back(hosts):
    first, (_, second_server) = hosts.first, hosts.servers
    address = first.ipv4_of(MESH, "nas")
    mapped = ".".join((*str(SPARE_RANGE).split(".")[:2], *address.split(".")[2:]))
    first.host.run(["ip", "link", "set", "eth0", "down"])
    hosts.finds(second_server, "nas.home.smeg", mapped)
    hosts.finds(second_server, "www.test", PUBLIC["spare"])
    assert not hosts.dig(second_server, "nas.home.smeg", "AAAA")
    hosts.has_only_its_rights_at(mapped)
    wait_for("a member reaches the phone", lambda: hosts.nas.pings(hosts.made["ipv4"]), 10)

    first.host.run(["ip", "link", "set", "eth0", "up"])
    wait_for_value("the first peer takes it back", hosts.via, "first", 40)
    hosts.finds(second_server, "nas.home.smeg", address)
    hosts.has_only_its_rights_at(address)


@pytest.mark.long
def test_a_disabled_phone_gets_no_member_from_its_spare(hosts):
    hosts.first.cli_in_process("device", "disable", "phone")
    status = ["dig", "+time=2", "+tries=1", f"@{hosts.servers[1]}", "nas.home.smeg"]
    wait_for("the name is hidden", lambda: "NXDOMAIN" in hosts.phone.host.run(status, check=False).stdout, 20)
    hosts.first.cli_in_process("device", "enable", "phone")
    hosts.finds(hosts.servers[1], "nas.home.smeg", hosts.first.ipv4_of(MESH, "nas"))
