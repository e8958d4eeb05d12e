"""A disabled phone keeps public DNS, and nothing else: with real tunnels and `wg-quick`.

The address of the default public DNS server exists only inside the namespaces of this test.
"""

import sys
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest

from scenarios.real.hosts import Host, Process
from smeg.config.values import PUBLIC_DNS_SERVER
from tests.daemons.host_resolvers import DNSMASQ, own_resolvers, sh
from tests.daemons.phones import Phone
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, all_at_once, form_mesh, make_world, wait_for, wait_for_value

MESH, SITE = "home", "www.example.test"
PUBLIC_ANSWER, LAN_ANSWER = "203.0.113.80", "192.168.1.80"
_RECEIVE = """
import socket
receiver = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
receiver.bind(("::", 7000))
receiver.settimeout(300)
for _ in range(10000):
    print(receiver.recv(99).decode(), flush=True)
"""
_SEND = """
import contextlib, socket, sys
for address in sys.argv[2:]:
    sender = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    sender.bind(("::", 7001))
    with sender, contextlib.suppress(OSError):
        sender.sendto(sys.argv[1].encode(), (address if ":" in address else f"::ffff:{address}", 7000))
"""
"""The ports are always the same, so later packets belong to a connection that is open already."""


@dataclass
class Home:
    peer: Node
    spare: Node
    phone: Phone
    made: Any
    receivers: list[Process]
    of_members: list[str]
    """The addresses of both members, in both families."""

    def finds(self, name: str, options: str = "") -> str:
        argv = ["env", f"RES_OPTIONS=timeout:1 attempts:1 {options}", "getent", "ahostsv4", f"{name}."]
        return self.phone.host.run(argv, check=False).stdout.partition(" ")[0]

    def send(self, word: str) -> None:
        """Send a word from the phone to each address of each member, and from each member to those of the phone."""
        _send(self.phone.host, word, *self.of_members)
        for node in (self.peer, self.spare):
            _send(node.host, word, self.made["address"], self.made["ipv4"])

    def received(self, word: str) -> int:
        return sum(each.log.read_text().split().count(word) for each in self.receivers)

    def wait_until_open(self, word: str) -> None:
        words = (f"{word}{number}" for number in range(1000))

        def arrivals() -> int:
            self.send(sent := next(words))
            return self.received(sent)

        wait_for_value("all packets pass", arrivals, 8, 30)

    def wait_for_public_dns(self) -> None:
        wait_for_value("the public answer", lambda: self.finds(SITE), PUBLIC_ANSWER, 30)


def _send(host: Host, word: str, *addresses: str) -> None:
    host.run([sys.executable, "-IS", "-c", _SEND, word, *addresses])


@pytest.fixture
def home() -> Iterator[Home]:
    need("dnsmasq", "nft")
    with make_world() as world:
        internet, lan = world.host("internet"), world.host("lan")
        sh(internet, f"ip address add {PUBLIC_DNS_SERVER}/32 dev lo")
        for host, answer in ((internet, PUBLIC_ANSWER), (lan, LAN_ANSWER)):
            host.start([*DNSMASQ.split(), f"--host-record={SITE},{answer}", "--local=/#/"])
        peer, spare = nodes = [Node(world.host(name), world.wireguard()) for name in ("peer", "spare")]
        for node in nodes:
            sh(node.host, f"ip route add {PUBLIC_DNS_SERVER} via {internet.address(4)}")
            own_resolvers(node.host, str(lan.address(4)))
        phone = Phone(world)
        hosts = (peer.host, spare.host, phone.host)
        receivers = [each.start([sys.executable, "-IS", "-c", _RECEIVE], log=each.folder / "got.log") for each in hosts]
        all_at_once(node.start for node in nodes)
        form_mesh(nodes, MESH)
        made = phone.scan(peer, MESH, "--dns", "mesh", "--spare", "spare")
        addresses = [peer.address(MESH), spare.address(MESH), spare.ipv4_of(MESH, "peer"), peer.ipv4_of(MESH, "spare")]
        home = Home(peer, spare, phone, made, receivers, addresses)
        home.wait_until_open("open")
        wait_for_value("the answer of the peer's resolver", lambda: home.finds(SITE), LAN_ANSWER, 20)
        assert home.finds("spare.home.smeg")
        peer.cli_in_process("device", "disable", MESH, "phone")
        home.wait_for_public_dns()
        yield home


@pytest.mark.slow
def test_a_disabled_phone_finds_only_public_names_even_after_a_flush_without_the_daemon(home: Home) -> None:
    assert home.finds(SITE, "use-vc") == PUBLIC_ANSWER
    assert not home.finds("spare.home.smeg")
    assert "disabled" in home.peer.cli_in_process("device", "list").stdout
    home.send("closed")

    home.peer.kill9()
    sh(home.peer.host, "nft flush ruleset")
    home.send("closed")

    home.peer.launch()

    def has_dns_again() -> bool:
        home.send("closed")
        return home.finds(SITE) == PUBLIC_ANSWER

    wait_for("the next daemon answers the phone", has_dns_again, 30)
    home.peer.cli_in_process("device", "enable", MESH, "phone")
    home.wait_until_open("again")
    assert home.finds("spare.home.smeg")
    assert home.received("closed") == 0


@pytest.mark.long
def test_the_spare_answers_too_until_the_phone_is_removed(home: Home) -> None:
    home.phone.up(home.made["spare_configuration"])
    home.wait_for_public_dns()
    home.send("closed")
    assert not home.finds("spare.home.smeg")

    home.peer.cli_in_process("device", "remove", MESH, "phone")
    for node in (home.peer, home.spare):
        wait_for("only the member has a tunnel", lambda node=node: len(node.wireguard_peers()) == 1, 20)  # type: ignore[misc]
    assert not home.finds(SITE)
    assert home.received("closed") == 0


@pytest.mark.long
def test_an_expired_phone_has_public_dns_under_access_rules_until_it_is_extended(home: Home) -> None:
    peer = home.peer
    peer.cli_in_process("device", "enable", MESH, "phone")
    peer.cli_in_process("rules", "apply", MESH, "-", "--yes", input="allow: [{from: all, to: all, ports: 7000/udp}]")
    home.wait_until_open("ruled")
    peer.cli_in_process("grant", MESH, "phone", "--lasts", "5s")
    for file in ("configuration", "spare_configuration"):
        home.phone.up(home.made[file])
        home.wait_for_public_dns()
        home.send("closed")

    home.phone.up(home.made["configuration"])
    peer.cli_in_process("grant", MESH, "phone", "--lasts", "1h")
    home.wait_until_open("again")
    assert home.received("closed") == 0


@pytest.mark.long
def test_a_peer_that_cannot_load_the_table_has_no_tunnel_for_the_phone(home: Home) -> None:
    peer = home.peer
    peer.kill9()
    sh(peer.host, 'mount --bind /dev/null "$(realpath "$(command -v nft)")"')
    peer.launch()
    wait_for_value("the number of tunnels", lambda: len(peer.wireguard_peers()), 1, 30)
    assert not home.finds(SITE)
