"""A device gets names, later shares, bridged meshes and the internet from its peer, with nothing but its first file.
That file has `--networks fd00::/8`, which covers the later bridges and private IPv6 subnets.

The host `internet` is the default router of all. It has a DNS server that logs who asks, and a web server. The peer is
crowded: it has a DNS server of its own at the wildcard address, and a firewall that drops by default.
"""

import re
import signal
from dataclasses import dataclass
from typing import Any

import pytest

from scenarios.real.hosts import Host, World
from smeg.model.host_setup.firewall_openings import DNS_LISTENER_PORT
from tests.daemons.emulated_internet import NOWHERE, WEB_4, WEB_6, make_internet, route_to_internet, serve
from tests.daemons.host_resolvers import DNSMASQ, sh
from tests.daemons.lans import plug
from tests.daemons.natted import Nat
from tests.daemons.phones import Phone
from tests.helpers.nodes import Node, all_at_once, wait_for, wait_for_value

pytestmark = pytest.mark.long

HOME, WORK, SECRET, CLUB = "home", "work", "secret", "club"
NEIGHBOUR, PEER_IN_LAN = "192.168.50.9", "192.168.50.1"
FROM_PUBLIC_DNS = "192.0.2.9"
FIREWALL = """
table inet owner {
  chain in {
    type filter hook input priority 0; policy drop
    ct state established,related accept
    iifname { "lo", "eth0", "lan" } accept
    meta l4proto { icmp, icmpv6 } accept
    th dport { 53, 80 } accept
  }
  chain through { type filter hook forward priority 0; policy drop; }
}
"""


@dataclass
class Hosts:
    internet: Host
    peer: Node
    far: Node
    phone: Phone
    plain: Any
    """The answer of `device add` without `--exit`."""
    leaving: Any = None
    """The same with `--exit`."""

    def dig(self, *argv: str) -> str:
        return self.phone.host.run(["dig", "+time=2", "+tries=1", *argv], check=False).stdout

    def finds(self, name: str, kind: str, expected: str, *options: str) -> None:
        wait_for_value(name, lambda: self.dig("+short", *options, name, kind).split()[-1:], [expected], 20)

    def gets(self, url: str, page: str, *options: str) -> None:
        wait_for_value(url, lambda: self.phone.curl(url, *options), page, 20)

    def is_refused(self, address: str) -> bool:
        """Whether a connection fails at once. curl ends with 28 after a timeout."""
        argv = ["curl", "-s", "--noproxy", "*", "--max-time", "3", f"[{address}]" if ":" in address else address]
        return self.phone.host.run(argv, check=False).returncode == 7

    def askers(self, name: str) -> set[str]:
        """The addresses from which the internet's DNS server was asked for a name."""
        return set(re.findall(rf"\] {name} from (\S+)", (self.internet.folder / "queries.log").read_text()))

    def leaves_by(self, node: Node, label: str) -> None:
        """Wait until traffic of both families leaves by this exit. A new name is then asked for only from there."""
        for family in (4, 6):
            self.gets("www.test", f"internet sees {node.host.address(family)}", f"-{family}")
        for transport in ("+tcp", "+notcp"):
            self.finds(f"{label}.test", "A", WEB_4, transport)
            self.finds(f"{label}.test", "A", WEB_4, transport, "@198.51.100.53")
        assert self.askers(f"{label}.test") == {str(node.host.address(4))}
        for family in ("-4", "-6"):
            large = ("--header", f"Padding: {'x' * 20_000}", family)
            wait_for(
                "large packets pass", lambda large=large: len(self.phone.curl("www.test/large", *large)) > 9999, 20
            )

    def is_blocked(self, label: str) -> None:
        wait_for("status says so", lambda: "device-exit-blocked" in self.peer.problems(), 20)
        wait_for("names are not found", lambda: "SERVFAIL" in self.dig("www.test"), 20)
        assert "SERVFAIL" in self.dig(f"{label}.test")
        assert WEB_4 not in self.dig(f"{label}.test", "@198.51.100.53")
        assert (self.is_refused(WEB_4), self.is_refused(WEB_6), self.askers(f"{label}.test")) == (True, True, set())
        self.gets("peer", f"peer sees {self.leaving['address']}", "-6")

    def apply(self, *rules: str) -> None:
        text = "allow:\n" + "".join(f"- {{{rule}}}\n" for rule in rules)
        self.peer.cli_in_process("rules", "apply", HOME, "-", "--yes", input=text)


def member(world: World, name: str) -> Node:
    node = Node(world.host(name), world.wireguard(), publicDns="127.0.0.1:5353")
    route_to_internet(world, node.host)
    serve(node.host)
    node.host.start([*DNSMASQ.split(), "--port=5353", f"--address=/test/{FROM_PUBLIC_DNS}"])
    return node


def join(node: Node, admin: Node, mesh: str, **grants: object) -> None:
    node.call("join-mesh", token=admin.call("invite", mesh=mesh, **grants)["token"])


def bridges(node: Node, mesh: str) -> set[str]:
    return {name for name in ("peer", "far") if name in node.cli_in_process("routes", mesh).stdout}


@pytest.fixture(scope="module")
def hosts(world: World) -> Hosts:
    internet = make_internet(world)
    peer, far = member(world, "peer"), member(world, "far")
    neighbour = world.host("neighbour")
    plug(world, peer.host, f"{PEER_IN_LAN}/24", "flat")
    plug(world, neighbour, f"{NEIGHBOUR}/24", "flat")
    serve(neighbour)
    peer.host.start([*DNSMASQ.split(), "--address=/test/192.0.2.1"])
    peer.host.run(["nft", "-f", "-"], input=FIREWALL)
    all_at_once(node.start for node in (peer, far))
    peer.call("new-mesh", name=HOME)
    peer.cli_in_process("ipv4", HOME, "on", "--range", "172.20.0.0/16")
    join(far, peer, HOME, exit=True)
    phone = Phone(world)
    return Hosts(internet, peer, far, phone, phone.scan(peer, HOME, "--networks", "fd00::/8"))


def test_the_peer_answers_the_names_of_the_mesh_and_all_others(hosts: Hosts) -> None:
    hosts.gets("far", f"far sees {hosts.plain['address']}", "-6")
    hosts.gets("far", f"far sees {hosts.plain['ipv4']}", "-4")
    hosts.far.cli_in_process("put-alias", HOME, "shop")
    hosts.far.cli_in_process("set-service", HOME, "http", "--port", "80")
    for transport in ("+tcp", "+notcp"):
        hosts.finds("shop.home.smeg", "AAAA", hosts.far.address(HOME), transport)
        hosts.finds("_http._tcp.home.smeg", "SRV", "shop.home.smeg.", transport)
        hosts.finds("-x", hosts.plain["address"], "phone.home.smeg.", transport)
        hosts.finds("www.test", "A", WEB_4, transport)
    assert "NXDOMAIN" in hosts.dig("nobody.home.smeg")
    assert hosts.askers("nobody.home.smeg") == set()
    assert hosts.peer.problems() == []


def test_a_device_from_a_remote_admin_gets_the_peers_resolvers_only_with_its_exit(hosts: Hosts) -> None:
    made = hosts.peer.ask_in_process("device", "add", HOME, "guest", "--peer", "far", "--dns", "mesh")
    hosts.phone.up(made["configuration"])
    at_far = f"@{hosts.far.address(HOME)}"
    for family, address in (("-6", made["address"]), ("-4", made["ipv4"])):
        hosts.gets("peer", f"peer sees {address}", family)
    hosts.finds("guest.test", "A", FROM_PUBLIC_DNS)
    assert str(hosts.far.host.address(4)) not in hosts.askers("guest.test")
    hosts.far.cli_in_process("exit", "offer")
    hosts.finds("guest.test", "A", WEB_4, at_far)
    hosts.far.cli_in_process("exit", "offer", "--stop")
    hosts.peer.cli_in_process("device", "remove", HOME, "guest")
    hosts.phone.up(hosts.plain["configuration"])


def test_a_spare_opens_its_resolvers_only_to_the_devices_of_trusted_peers(hosts: Hosts) -> None:
    made = hosts.far.ask_in_process("device", "add", HOME, "visitor", "--spare", "peer")
    hosts.phone.up(made["spare_configuration"])
    hosts.finds("www.test", "A", WEB_4)
    hosts.peer.cli_in_process("grant", HOME, "far", "--lasts", "1d")
    hosts.finds("www.test", "A", FROM_PUBLIC_DNS)
    hosts.peer.cli_in_process("grant", HOME, "far", "--lasts", "never")
    hosts.finds("www.test", "A", WEB_4)
    hosts.peer.reconfigure(remoteDevices=False)
    hosts.finds("www.test", "A", FROM_PUBLIC_DNS, "+tcp")
    hosts.far.cli_in_process("device", "remove", HOME, "visitor")
    hosts.phone.up(hosts.plain["configuration"])
    hosts.finds("www.test", "A", WEB_4)
    hosts.peer.reconfigure(remoteDevices=None)


def test_members_and_old_files_still_get_to_the_dns_server_of_the_host(hosts: Hosts) -> None:
    address = hosts.peer.address(HOME)
    argv = ["dig", "+short", "+time=1", "+tries=1", f"@{address}", "www.test"]
    wait_for_value("the member", lambda: hosts.far.host.run(argv, check=False).stdout.split(), ["192.0.2.1"], 20)
    assert hosts.far.host.run([*argv, "-p", str(DNS_LISTENER_PORT)], check=False).returncode != 0
    hosts.phone.up(hosts.peer.ask_in_process("export", HOME, "--static", "old", "--dns", address)["configuration"])
    hosts.finds("www.test", "A", "192.0.2.1")
    hosts.phone.up(hosts.plain["configuration"])


def test_names_are_found_after_a_restart(hosts: Hosts) -> None:
    hosts.peer.stop(signal.SIGUSR1)
    hosts.peer.start()
    hosts.finds("far.home.smeg", "AAAA", hosts.far.address(HOME))


def test_networks_that_are_shared_later_are_reached_by_name(hosts: Hosts, world: World) -> None:
    client, printer = (
        Node(world.host("client"), world.wireguard(), role="client", publicEndpoint=None),
        world.host("printer"),
    )
    Nat(world, 3, client.host)
    plug(world, client.host, "192.168.60.1/24")
    plug(world, printer, "192.168.60.20/24")
    sh(client.host, "ip address add fd60::1/64 dev lan nodad")
    sh(printer, "ip address add fd60::20/64 dev lan nodad")
    serve(printer)
    client.start()
    options = ("--role", "client", "--prefix", "192.168.60.0/24", "--prefix", "fd60::/64")
    client.call("join-mesh", token=hosts.peer.ask_in_process("invite", HOME, *options)["token"])
    client.cli_in_process("share", "192.168.60.0/24", "--site", "office")
    client.cli_in_process("share", "fd60::/64")
    hosts.gets("192-168-60-20.office", "printer sees 192.168.60.1")
    hosts.gets("[fd60::20]", "printer sees fd60::1")
    hosts.peer.cli_in_process("share", "192.168.50.0/24", "--site", "flat")
    hosts.gets("192-168-50-9.flat", f"neighbour sees {PEER_IN_LAN}")
    hosts.peer.cli_in_process("unshare", "192.168.50.0/24")
    client.stop()


def test_meshes_are_reached_once_they_are_bridged(hosts: Hosts, world: World) -> None:
    peer, far, page = hosts.peer, hosts.far, f"desk sees {hosts.plain['address']}"
    desk = member(world, "desk")
    desk.start()
    for mesh in (WORK, CLUB):
        desk.call("new-mesh", name=mesh)
    join(peer, desk, WORK)
    wait_for("the peer knows the member", lambda: "desk" in peer.members(WORK), 20)
    assert "NXDOMAIN" in hosts.dig("desk.work.smeg")
    assert "NXDOMAIN" in hosts.dig("desk.home.smeg")
    wait_for("it is refused", lambda: hosts.is_refused(desk.address(WORK)), 20)

    peer.reconfigure(advertiseRoutes=True)
    hosts.gets("desk", page)
    hosts.gets("desk.work.smeg", page)
    peer.reconfigure(advertiseRoutes=False)
    wait_for("the name is hidden again", lambda: "NXDOMAIN" in hosts.dig("desk.work.smeg"), 20)

    join(far, desk, CLUB)
    far.reconfigure(advertiseRoutes=True)
    hosts.gets(f"[{desk.address(CLUB)}]", page)

    # The peer is in both meshes, but another member is the bridge.
    join(far, desk, WORK)
    hosts.gets(f"[{desk.address(WORK)}]", page)
    hosts.gets("desk.work.smeg", page)

    # Of two bridges, both ends choose the same.
    peer.reconfigure(advertiseRoutes=True)
    join(peer, desk, CLUB)
    for mesh in (WORK, CLUB):
        wait_for("both bridges are known", lambda mesh=mesh: bridges(desk, mesh) == {"peer", "far"}, 20)
        hosts.gets(f"desk.{mesh}.smeg", page)
    for node in (far, peer):
        node.reconfigure(advertiseRoutes=False)
    peer.cli_in_process("leave-mesh", CLUB, "--yes")
    far.cli_in_process("leave-mesh", CLUB, "--yes")
    far.cli_in_process("leave-mesh", WORK, "--yes")
    peer.cli_in_process("leave-mesh", WORK, "--yes")
    desk.stop()


def test_an_exit_has_to_come_first(hosts: Hosts) -> None:
    done = hosts.peer.cli_in_process("device", "add", HOME, "tablet", "--exit", check=False)
    assert (done.exit_code, "smeg-cli exit offer" in done.stderr) == (1, True)


def test_the_internet_is_reached_directly_from_a_peer_that_is_an_exit(hosts: Hosts) -> None:
    hosts.peer.cli_in_process("exit", "offer")
    hosts.leaving = hosts.peer.ask_in_process("device", "add", HOME, "tablet", "--exit")
    hosts.phone.up(hosts.leaving["configuration"])
    hosts.leaves_by(hosts.peer, "direct")
    assert (hosts.is_refused(NEIGHBOUR), hosts.phone.curl(PEER_IN_LAN)) == (True, "")
    hosts.peer.cli_in_process("exit", "offer", "--stop")
    hosts.is_blocked("stopped")


def test_the_internet_is_reached_through_the_exit_that_the_peer_uses(hosts: Hosts) -> None:
    hosts.far.reconfigure(mtu=1280)
    hosts.far.cli_in_process("exit", "offer")
    wait_for("the exit is known", lambda: hosts.peer.call("exits")["exits"] != [], 20)
    hosts.peer.cli_in_process("exit", "use", "--local-names")
    hosts.leaves_by(hosts.far, "through")
    assert (hosts.is_refused(NEIGHBOUR), hosts.phone.curl(PEER_IN_LAN)) == (True, "")
    hosts.peer.cli_in_process("exit", "offer")
    hosts.leaves_by(hosts.far, "chained")
    hosts.peer.cli_in_process("exit", "offer", "--stop")


def test_private_addresses_that_lead_nowhere_are_refused_by_the_peer(hosts: Hosts) -> None:
    wait_for("it is refused", lambda: hosts.is_refused(NOWHERE), 20)
    assert "packets 0" in hosts.internet.run(["nft", "list", "counters"]).stdout


def test_the_rules_apply_to_the_device_as_itself(hosts: Hosts) -> None:
    hosts.apply("from: peer, to: internet")
    wait_for("it is refused", lambda: hosts.is_refused(WEB_4) and hosts.is_refused(WEB_6), 20)
    hosts.finds("far.home.smeg", "AAAA", hosts.far.address(HOME))
    hosts.apply("from: peer, to: internet, ports: 53", "from: tablet, to: internet")
    hosts.leaves_by(hosts.far, "allowed")


def test_nothing_leaves_beside_the_exit(hosts: Hosts) -> None:
    hosts.apply("from: all")
    hosts.peer.cli_in_process("exit", "off", "--for", "1h")
    hosts.is_blocked("paused")
    hosts.peer.cli_in_process("exit", "use", "--local-names")
    hosts.leaves_by(hosts.far, "resumed")
    hosts.far.cli_in_process("exit", "offer", "--stop")
    hosts.is_blocked("gone")
    hosts.peer.call("exit", use=True, node="", or_direct=True)
    hosts.is_blocked("or-direct")


def test_the_daemon_stops_answering_with_the_last_device(hosts: Hosts) -> None:
    for name in ("phone", "tablet"):
        hosts.peer.cli_in_process("device", "remove", HOME, name)
    wait_for_value(
        "the port", lambda: hosts.peer.host.run(["ss", "-Hlnu", f"sport = {DNS_LISTENER_PORT}"]).stdout, "", 20
    )
    wait_for("the problem ends", lambda: "device-exit-blocked" not in hosts.peer.problems(), 20)


def test_a_device_that_would_find_no_names_is_refused(hosts: Hosts) -> None:
    other = hosts.peer.host.start([*DNSMASQ.split(), f"--port={DNS_LISTENER_PORT}"])
    wait_for(
        "it listens", lambda: hosts.peer.host.run(["ss", "-Hlnu", f"sport = {DNS_LISTENER_PORT}"]).stdout != "", 20
    )
    done = hosts.peer.cli_in_process("device", "add", HOME, "tablet", check=False)
    assert (done.exit_code, "Address already in use" in done.stderr) == (1, True)
    other.kill9()


def test_a_peer_without_nftables_refuses_devices(world: World) -> None:
    bare = Node(world.host("bare"), world.wireguard())
    sh(bare.host, "mount --bind /dev/null $(command -v nft || echo /usr/sbin/nft)")
    bare.start()
    bare.call("new-mesh", name=HOME)
    wait_for("the host is checked", lambda: "mesh-addresses-open" in str(bare.call("status")), 20)
    done = bare.cli_in_process("device", "add", HOME, "tablet", check=False)
    assert (done.exit_code, "install nftables" in done.stderr) == (1, True)
