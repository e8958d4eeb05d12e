"""Networks of the simulated world: which UDP packets pass NATs and firewalls, and over which path hosts talk."""

from scenarios.simulated.internet import MAPPING_TIMEOUT, Firewall, Internet, Nat, Site
from scenarios.simulated.wireguard_over_tcp import TcpTunnelTable
from smeg.documents.endpoints import Endpoint

PORT = 51820


class Clock:
    now = 0.0


class Street:
    """A public host, two homes, an office with two hosts, a phone behind a NAT that draws its ports at random, and a
    host with a firewall."""

    def __init__(self) -> None:
        office = Nat(outside="198.51.100.3")
        self.clock = Clock()
        sites = [
            Site("server", ("192.0.2.1", "2001:db8::1")),
            Site("home", ("192.168.1.2",), Nat(outside="198.51.100.1")),
            Site("flat", ("192.168.1.2",), Nat(outside="198.51.100.2")),
            Site("desk", ("192.168.2.2",), office),
            Site("lab", ("192.168.2.3",), office),
            Site("phone", ("192.168.1.2",), Nat(outside="198.51.100.4", keeps_ports=False)),
            Site("walled", ("192.0.2.2", "2001:db8::2"), firewall=Firewall()),
            Site("deaf", ("192.0.2.3",), udp=False),
        ]
        for site in sites:
            if site.nat is not None:
                site.nat.inside[site.addresses[0]] = site
        by_name = {site.name: site for site in sites}
        self.net = Internet(lambda: self.clock.now, lambda one, other: True, by_name, TcpTunnelTable())

    def send(self, name: str, to: Endpoint) -> tuple[str, Endpoint] | None:
        """The host that gets the packet, and the endpoint from which it comes. None if it does not arrive."""
        arrived = self.net.send(name, PORT, to)
        return (arrived[0], arrived[2]) if arrived is not None else None

    def seen(self, name: str) -> Endpoint:
        """The endpoint at which a server sees this host."""
        arrived = self.send(name, Endpoint("192.0.2.1", PORT))
        assert arrived is not None
        return arrived[1]

    def punch(self, one: str, other: str) -> bool:
        """Both hosts send a packet to the endpoint at which a server sees the other. Returns whether each of them then
        gets one."""
        endpoints = self.seen(one), self.seen(other)
        self.send(one, endpoints[1])
        return self.send(other, endpoints[0]) is not None and self.send(one, endpoints[1]) is not None


def test_nats_let_in_answers_and_nothing_else_and_forget_them() -> None:
    street = Street()
    assert street.send("server", Endpoint("198.51.100.1", PORT)) is None
    outside = street.seen("home")
    assert outside == Endpoint("198.51.100.1", PORT)
    assert street.send("server", outside) == ("home", Endpoint("192.0.2.1", PORT))
    assert street.send("walled", outside) is None
    street.clock.now = 2 * MAPPING_TIMEOUT
    assert street.send("server", outside) is None


def test_two_homes_reach_each_other_when_both_send_unless_one_nat_draws_ports() -> None:
    assert Street().punch("home", "flat")
    assert Street().punch("home", "walled")
    assert Street().punch("lab", "home")
    assert not Street().punch("home", "phone")
    assert not Street().punch("phone", "walled")


def test_behind_one_nat_only_inner_addresses_lead_to_each_other() -> None:
    street = Street()
    assert not street.punch("desk", "lab")
    assert street.seen("desk").port != street.seen("lab").port
    assert street.send("desk", Endpoint("192.168.2.3", PORT)) == ("lab", Endpoint("192.168.2.2", PORT))
    assert street.send("home", Endpoint("192.168.2.3", PORT)) is None


def test_nothing_gets_from_one_family_to_the_other_nor_where_udp_is_blocked() -> None:
    street = Street()
    assert street.send("home", Endpoint("2001:db8::1", PORT)) is None
    assert street.send("server", Endpoint("192.0.2.3", PORT)) is None
    assert street.send("deaf", Endpoint("192.0.2.1", PORT)) is None
    street.net.blocked.add(frozenset(("server", "home")))
    assert street.send("home", Endpoint("192.0.2.1", PORT)) is None
