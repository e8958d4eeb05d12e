"""Beside the routing rules and firewalls of other programs, the mesh works, or `status` names the cause."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from scenarios.real.hosts import World
from tests.daemons.lans import plug
from tests.helpers.nodes import Node, start_mesh, wait_for, wait_for_value
from tests.random_hosts.network import shell

pytestmark = pytest.mark.slow
PRINTER, PRINTER_6, SITE = "192.168.7.20", "2001:db8:7::20", "203.0.113.9"
LIKE_WG_QUICK = ("not fwmark 51820 table 51820", "table main suppress_prefixlength 0")
AT_FIXED_PRIORITY = ("priority 5270 table 51820",)


class Office:
    """The `gate` shares the network of a printer, and is an exit."""

    def __init__(self, world: World) -> None:
        self.gate, self.laptop = nodes = [Node(world.host(name), world.wireguard()) for name in ("gate", "laptop")]
        printer, web = world.host("printer"), world.host("web")
        shell(web, f"ip address add {SITE} dev lo")
        for host, number in ((self.gate.host, 1), (printer, 20)):
            plug(world, host, f"192.168.7.{number}/24")
            shell(host, f"ip address add 2001:db8:7::{number}/64 dev lan nodad")
        for node in nodes:
            shell(node.host, f"ip route add default via {web.address(4)}")
            shell(node.host, f"echo nameserver {SITE} >resolv.conf", "mount --bind resolv.conf /etc/resolv.conf")
        start_mesh(nodes, "home")
        for network in ("192.168.7.0/24", "2001:db8:7::/64"):
            self.gate.cli("share", network)
        self.gate.call("exit", offer=True)
        self.wait_until_it_works()

    def wait_until_it_works(self, *further: str) -> None:
        targets = (self.gate.address("home"), PRINTER, PRINTER_6, *further)
        wait_for_value("unanswered", lambda: [each for each in targets if not self.laptop.pings(each)], [], 30)
        wait_for_value("the problems", lambda: self.laptop.problems() + self.gate.problems(), [], 30)

    def rules(self) -> list[str]:
        return sorted(self.laptop.host.run(["sh", "-c", "ip -4 rule; ip -6 rule"]).stdout.splitlines())

    @contextmanager
    def vpn(self, rules: tuple[str, ...]) -> Iterator[None]:
        """Another VPN takes all traffic of the laptop but that to its neighbours, and loses it."""
        host, families = self.laptop.host, ("ip -4", "ip -6")
        shell(host, "ip tuntap add vpn0 mode tun", "ip link set vpn0 up", "ip route replace throw 10.77/16 table 51820")
        shell(host, *(f"{ip} route add default dev vpn0 table 51820" for ip in families))
        shell(host, *(f"{ip} rule add {rule} protocol static" for ip in families for rule in rules))
        try:
            yield
        finally:
            shell(host, *(f"{ip} rule flush protocol static" for ip in families), "ip link delete vpn0")

    @contextmanager
    def using_exit(self) -> Iterator[None]:
        self.laptop.call("exit", use=True)
        try:
            self.wait_until_it_works(SITE)
            yield
        finally:
            self.laptop.call("exit", use=False)


@pytest.fixture(scope="module")
def office(world):
    return Office(world)


def only_problem(node: Node, code: str) -> dict[str, str]:
    wait_for_value("the problems", node.problems, [code], 30)
    return node.call("status")["problems"][0]


@pytest.mark.parametrize("rules", [LIKE_WG_QUICK, AT_FIXED_PRIORITY], ids=["wg-quick", "fixed"])
def test_members_and_shares_are_reached_beside_a_vpn_and_an_exit_is_refused(office, rules):
    before = office.rules()
    with office.vpn(rules):
        office.wait_until_it_works()
        assert "vpn0" in office.laptop.host.run(["ip", "route", "get", SITE]).stdout
        refused = office.laptop.cli("exit", "use", check=False)
        assert (refused.returncode, "to vpn0" in refused.stderr) == (1, True)
        assert not any(rule.startswith("80:") for rule in office.rules())
    wait_for_value("the rules", office.rules, before, 10)


def test_a_rule_that_cannot_be_overtaken_is_named(office):
    with office.vpn(("priority 2 table 51820",)):
        assert "rule 2 (table 51820)" in only_problem(office.laptop, "shares-diverted")["message"]
    office.wait_until_it_works()


def test_a_vpn_that_comes_after_the_exit_is_named(office):
    with office.using_exit():
        with office.vpn(LIKE_WG_QUICK):
            assert "vpn0" in only_problem(office.laptop, "exit-diverted")["message"]
        office.wait_until_it_works(SITE)


def test_queries_to_loopback_stay_on_the_host_when_the_rule_for_its_own_addresses_has_moved(office):
    host, lookup = office.laptop.host, ["ip", "route", "get", "127.0.0.53", "dport", "53"]
    with office.using_exit():
        shell(host, "ip rule add priority 100 lookup local", "ip rule delete priority 0")
        wait_for("the query stays", lambda: host.run(lookup, check=False).stdout.startswith("local"), 10)
        shell(host, "ip rule add priority 0 lookup local", "ip rule delete priority 100")


def test_after_a_flush_of_all_rules_the_printed_remedy_works(office):
    with office.using_exit():
        shell(office.laptop.host, "ip rule flush")
        shell(office.laptop.host, re.search("`(.*)`", only_problem(office.laptop, "main-rule-missing")["hint"])[1])
        office.wait_until_it_works(SITE)


def test_a_firewall_that_drops_forwarded_packets_is_noticed_although_it_looks_open(office):
    drops = {0: f"ip daddr {PRINTER}", 500: f"ip6 saddr {PRINTER_6}"}
    chains = (
        f"chain c{at} {{ type filter hook forward priority {at}; {which} drop; }};" for at, which in drops.items()
    )
    office.gate.host.run(["nft", f"table inet other {{ {' '.join(chains)} }}"])

    def are_both_named() -> bool:
        assert not any(map(office.laptop.pings, (PRINTER, PRINTER_6)))
        said = str(office.gate.call("status")["problems"])
        return "IPv4 requests" in said and "IPv6 answers" in said

    wait_for("status names the dropped packets", are_both_named, 30)
    shell(office.gate.host, "nft delete table inet other")
    office.wait_until_it_works()
