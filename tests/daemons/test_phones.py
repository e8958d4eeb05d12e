"""A phone behind a NAT, with nothing but the files that `device add` has made before anything was shared or bridged.

It reaches a member, a printer, another mesh and the internet by name: through its peer, and through the spare one after
the first is switched off. Both peers use the exit `gate`, and are bridges to the other mesh.
"""

import sys
from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import ip_network

import pytest

from scenarios.real.hosts import Host, Process, World
from tests.daemons.host_resolvers import DNSMASQ, own_resolvers, sh
from tests.daemons.lans import plug
from tests.daemons.phones import Phone
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, all_at_once, form_mesh, make_world, wait_for, wait_for_value

pytestmark = pytest.mark.long

MESH, OTHER_MESH = "home", "farm"
RESOLVER, SITE, SITE_NAME = "203.0.113.53", "203.0.113.80", "private-matters.test"
PAGES = {"gate": "gate", "192-168-1-20.office": "printer", "barn": "barn", SITE_NAME: "internet"}
"""The host that answers at each name."""
_SERVE = """
import http.server, socket

class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        asker = self.client_address[0].removeprefix("::ffff:")
        self.wfile.write((asker if self.path == "/asker" else socket.gethostname()).encode())

class Server(http.server.socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6

Server(("::", 80), Page).serve_forever()
"""
_CAPTURE = """
import socket, sys

tap = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
tap.bind(("eth0", 3))
print("ready", flush=True)
while True:
    frame, (_, _, kind, *_) = tap.recvfrom(65536)
    if kind != socket.PACKET_OTHERHOST and sys.argv[1].encode() in frame:
        print("seen", flush=True)
"""
"""Prints a line for each packet on the real link in which a word can be read."""


@dataclass
class Places:
    first: Node
    spare: Node
    gate: Node
    """The admin and the exit. It shares the office."""
    phone: Phone
    """It sends all its traffic to its peer."""
    tablet: Phone
    """It sends only the traffic for the meshes there."""
    made: dict[str, str]
    """The answer of `device add` for the phone."""

    def opens_all_pages(self) -> None:
        captures = {
            host.name: capture(host) for host in (self.phone.host, self.first.host, self.spare.host, self.gate.host)
        }
        for name, page in PAGES.items():
            wait_for_value(name, lambda name=name: self.phone.curl(name), page, 30)  # type: ignore[misc]
        assert self.phone.curl(f"{SITE_NAME}/asker") == str(self.gate.host.address(4))
        assert self.phone.curl("gate/asker", "-4") == self.made["ipv4"]
        wait_for("the exit has asked for the name", lambda: "seen" in captures["gate"].log.read_text(), 10)
        assert [name for name, each in captures.items() if "seen" in each.log.read_text()] == ["gate"]
        for each in captures.values():
            assert each.running
            each.kill9()
            each.log.unlink()


def capture(host: Host) -> Process:
    argv = [sys.executable, "-IS", "-c", _CAPTURE, SITE_NAME.partition(".")[0]]
    process = host.start(argv, log=host.folder / "capture.log")
    wait_for(f"{host.name} captures", lambda: process.log.read_text().startswith("ready"), 20)
    return process


def make_internet(world: World, users: list[Host]) -> Host:
    """A host with a resolver and a site. All users could reach it without an exit."""
    internet = world.host("internet")
    sh(internet, f"ip address add {RESOLVER}/32 dev lo; ip address add {SITE}/32 dev lo")
    internet.start([*DNSMASQ.split(), f"--host-record={SITE_NAME},{SITE}", "--local=/#/"])
    for host in users:
        sh(host, f"ip route add default via {internet.address(4)}")
        own_resolvers(host, RESOLVER)
    return internet


@pytest.fixture(scope="module")
def places() -> Iterator[Places]:
    need("dnsmasq")
    with make_world() as world:
        nodes = [Node(world.host(name), world.wireguard()) for name in ("gate", "first", "spare", "barn")]
        gate, first, spare, barn = nodes
        phone, tablet, printer = Phone(world), Phone(world, "tablet", 8), world.host("printer")
        internet = make_internet(world, [*(node.host for node in nodes), phone.nat.router])
        plug(world, gate.host, "192.168.1.1/24")
        plug(world, printer, "192.168.1.20/24")
        for host in (gate.host, barn.host, printer, internet):
            host.start([sys.executable, "-IS", "-c", _SERVE])
        all_at_once(node.start for node in nodes)
        form_mesh([gate, first, spare], MESH)
        gate.cli("exit", "offer")
        for peer in (first, spare):
            wait_for("the exit is known", lambda peer=peer: peer.call("exits")["exits"] != [], 20)  # type: ignore[misc]
            peer.cli("exit", "use")
        made = phone.scan(first, MESH, "--exit", "--spare", "spare")
        tablet.scan(first, MESH)

        gate.cli("share", "192.168.1.0/24", "--site", "office")
        form_mesh([barn, first, spare], OTHER_MESH)
        for peer in (first, spare):
            peer.reconfigure(advertiseRoutes=True)
        yield Places(first, spare, gate, phone, tablet, made)


def test_the_phone_opens_all_pages_and_only_the_exit_shows_its_query(places: Places) -> None:
    places.opens_all_pages()


def test_the_peer_sends_no_icmp_redirects_to_a_device(places: Places) -> None:
    member = places.gate.ipv4_of(MESH, "gate")
    wait_for("the member answers", lambda: places.tablet.pings(member), 30)
    places.tablet.host.run(["ping", "-c3", "-i0.2", member], check=False)
    names, counts = (line.split() for line in places.tablet.host.counters("snmp").splitlines() if line[:5] == "Icmp:")
    assert counts[names.index("InRedirects")] == "0"


def test_only_the_peer_that_serves_the_phone_chooses_its_bridge(places: Places) -> None:
    """Otherwise two bridges pass its packets back and forth, with about one set of keys in ten."""

    def choosers() -> list[str]:
        rules = {node.name: node.host.run(["ip", "-6", "rule"]).stdout for node in (places.first, places.spare)}
        return [name for name, text in rules.items() if f"from {places.made['address']} " in text]

    wait_for_value("the peers with a rule for it", choosers, ["first"], 20)


def test_a_device_without_an_exit_reaches_a_later_subnet_and_with_a_new_file_a_later_bridge(places: Places) -> None:
    wait_for_value("the printer", lambda: places.tablet.curl("192-168-1-20.office"), "printer", 30)
    farm = ip_network((places.first.address(OTHER_MESH), 64), strict=False)
    note = f"tablet needs a new file: its file has no route to {farm}"
    for node in (places.first, places.gate):
        wait_for(note, lambda node=node: note in node.cli_in_process("device", "list", MESH).stderr, 30)  # type: ignore[misc]
    places.tablet.up(places.first.ask_in_process("device", "renew", MESH, "tablet")["configuration"])
    for name in PAGES.keys() - {SITE_NAME}:
        wait_for_value(name, lambda name=name: places.tablet.curl(name), PAGES[name], 30)  # type: ignore[misc]


def test_a_network_that_a_file_does_not_cover_is_named_on_any_member_and_is_in_the_next_file(places: Places) -> None:
    def reasons() -> dict[str, list[str]]:
        return {row["name"]: row["outdated"] for row in places.spare.call("list-devices", mesh=MESH)["devices"]}

    wait_for_value("the reasons", reasons, {"phone": [], "tablet": []}, 20)
    shared = places.gate.cli("share", "192.168.1.0/24", "--site", "office", "--as", "172.21.5.0/24")
    assert "note: tablet needs a new file" in shared.stderr
    expected = {"phone": [], "tablet": ["its file has no route to 172.21.5.0/24"]}
    wait_for_value("the reasons", reasons, expected, 20)
    wait_for("its peer knows", lambda: "172.21.5.0/24" in str(places.first.call("shares")), 20)
    places.first.cli_in_process("device", "remove", MESH, "tablet")
    places.tablet.scan(places.first, MESH)
    wait_for_value("the printer", lambda: places.tablet.curl("172.21.5.20"), "printer", 30)
    wait_for_value("the reasons", reasons, {"phone": [], "tablet": []}, 20)


def test_the_spare_file_opens_the_same_pages_when_the_peer_is_switched_off(places: Places) -> None:
    places.first.kill9()
    sh(places.first.host, "ip address flush dev eth0")
    places.phone.up(places.made["spare_configuration"])
    places.opens_all_pages()
    rows = places.gate.ask_in_process("device", "list")["devices"]
    assert [(row["via"], row["connected"]) for row in rows if row["name"] == "phone"] == [("spare", True)]
