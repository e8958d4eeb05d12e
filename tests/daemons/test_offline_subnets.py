"""A subnet without a router is unreachable. Its packets take neither the default route nor an exit node."""

import re
from ipaddress import ip_network

import pytest

from tests.daemons.lans import plug
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, all_at_once, make_world, wait_for, wait_for_value
from tests.helpers.wireguard_files import wg_quick_file

pytestmark = pytest.mark.slow

SUBNETS = ("192.168.7.0/24", "2001:db8:7::/64")
PRINTER = ("192.168.7.20", "2001:db8:7::20")


def run(host, *lines):
    host.run(["sh", "-ec", "\n".join(lines)])


class Hotel:
    """The laptop's default routes lead to a gateway that has the printer's addresses, too, and counts their packets."""

    def __init__(self, world):
        need("nft", "ping")
        self.world = world
        self.laptop, self.router = (Node(world.host(name), world.wireguard()) for name in ("laptop", "router"))
        self.gateway = world.host("gateway")
        for host, number in ((self.gateway, 1), (self.laptop.host, 2)):
            plug(world, host, f"172.30.0.{number}/24", "hotel")
            run(host, f"ip address add fd30::{number}/64 dev lan nodad")
        run(self.laptop.host, "ip route replace default via 172.30.0.1", "ip route replace default via fd30::1")
        plug(world, self.router.host, f"{PRINTER[0]}/24")
        run(self.router.host, f"ip address add {PRINTER[1]}/64 dev lan nodad")
        run(self.gateway, *(f"ip address add {each} dev lo" for each in PRINTER))
        rules = f"ip daddr {PRINTER[0]} counter name leaks; ip6 daddr {PRINTER[1]} counter name leaks"
        chain = f"chain arriving {{ type filter hook input priority 0; {rules}; }}"
        self.gateway.run(["nft", f"table inet count {{ counter leaks {{ }}; {chain}; }}"])

        all_at_once(node.start for node in (self.laptop, self.router))
        self.laptop.call("new-mesh", name="home")
        grants = [word for subnet in SUBNETS for word in ("--prefix", subnet)]
        self.router.call("join-mesh", token=self.laptop.ask_in_process("invite", *grants)["token"])
        for subnet in SUBNETS:
            self.router.call("share", network=subnet, site="office", translated=True)
        self.wait_until_routed()
        self.wait_for_pings("1 received")

    def wait_for_pings(self, text, host=None):
        host = host or self.laptop.host

        def all_say_so():
            results = [host.run(["ping", "-c1", "-W1", each], check=False) for each in PRINTER]
            return all(text in each.stdout for each in results)

        wait_for(f"ping says {text!r}", all_say_so, 20)

    def leaks(self):
        words = self.gateway.run(["nft", "list counter inet count leaks"]).stdout.split()
        return int(words[words.index("packets") + 1])

    def wait_until_routed(self):
        def interfaces():
            return [self.laptop.host.run(["ip", "route", "get", each]).stdout.count("smeg-home") for each in PRINTER]

        wait_for_value("the subnets are routed into the mesh", interfaces, [1, 1], 20)


@pytest.fixture
def hotel():
    with make_world() as world:
        yield Hotel(world)


def test_a_subnet_stays_unreachable_without_its_router_even_after_a_reboot(hotel):
    laptop = hotel.laptop
    pings = [laptop.host.start(["ping", "-q", "-i0.01", "-w600", address]) for address in PRINTER]
    hotel.router.stop()
    hotel.wait_for_pings("nreachable")
    for ping in pings:
        ping.kill9()
    for address in PRINTER:
        assert laptop.call("why", destination=address)["problem"].startswith("router shares")

    laptop.stop()
    laptop.start()
    hotel.wait_until_routed()
    assert not any(map(laptop.pings, PRINTER))
    assert hotel.leaks() == 0

    (warning,) = laptop.call("evict", mesh="home", node="router")["warnings"]
    assert all(subnet in warning["message"] for subnet in SUBNETS)
    hotel.wait_for_pings("1 received")
    assert hotel.leaks() > 0


def test_a_host_in_the_lan_reaches_it_directly_and_leaks_nothing_when_it_leaves(hotel):
    laptop = hotel.laptop
    hotel.router.stop()
    hotel.wait_for_pings("nreachable")
    run(laptop.host, "ip link add name wifi up type veth peer name port netns 1")
    hotel.world.run(["ip", "link", "set", "port", "master", "office", "up"]).check_returncode()
    run(laptop.host, "ip address add 192.168.7.50/24 dev wifi", "ip address add 2001:db8:7::50/64 dev wifi nodad")
    hotel.wait_for_pings("1 received")
    for address in PRINTER:
        said = laptop.cli_in_process("why", address).stdout
        assert "not through the mesh: this host uses its own route" in said

    for address in PRINTER:
        laptop.host.start(["ping", "-q", "-i0.01", "-w600", address])
    run(laptop.host, "ip link set wifi down")
    hotel.wait_for_pings("nreachable")
    assert hotel.leaks() == 0


def plug_wifi(hotel, *addresses):
    cable = ["ip link add name wifi up type veth peer name far", "ip link set far up"]
    run(hotel.laptop.host, *cable, *(f"ip address add {each} dev wifi" for each in addresses))


@pytest.mark.long
def test_a_host_in_a_part_of_an_offline_subnet_sends_nothing_for_the_rest_to_its_gateway(hotel):
    plug_wifi(hotel, "192.168.7.130/25", "2001:db8:7::1:2/112")
    hotel.router.stop()
    hotel.wait_for_pings("nreachable")
    assert hotel.leaks() == 0


@pytest.mark.long
def test_a_wifi_inside_the_network_of_the_mesh_gets_nothing_for_subnets_or_members(hotel):
    laptop = hotel.laptop
    member = laptop.ipv4_of("home", "router")
    wifi = member.rsplit(".", 2)[0] + ".250"
    plug_wifi(hotel, f"{wifi}.77/24")
    wait_for_value("the clash is seen", laptop.problems, ["ipv4-clash"], 10)

    def route_to(address):
        done = laptop.host.run(["ip", "route", "get", address], check=False)
        return done.stdout + done.stderr

    assert "No route to host" in route_to(PRINTER[0])
    assert "No route to host" in route_to(member)
    assert "dev wifi" in route_to(f"{wifi}.1")
    assert laptop.pings(PRINTER[1])
    for address in (PRINTER[0], member):
        assert f"{wifi}.77/24 on wifi" in laptop.call("why", destination=address)["problem"]
    assert laptop.call("why", destination=f"{wifi}.1")["problem"].startswith("this host uses its own route")

    laptop.ask_in_process("grant", "home", "router", "--exit")
    wait_for("the permission arrives", lambda: hotel.router.call("exits")["meshes"][0]["may_offer"], 20)
    hotel.router.ask_in_process("exit", "offer")
    wait_for("the exit node is known", lambda: laptop.call("exits")["exits"], 20)
    for options, effect in (((), "the kill switch blocks it"), (("--or-direct",), "it leaves directly")):
        used = laptop.cli_in_process("exit", "use", *options, check=False)
        assert effect in used.stderr
        assert effect in laptop.call("why", destination="192.0.2.99")["problem"]

    run(laptop.host, "ip link delete wifi")
    wait_for("the mark is gone", lambda: "ipv4_clash" not in laptop.call("status")["meshes"][0], 20)


def test_an_open_flow_does_not_leak_while_the_routing_rules_are_deleted(hotel):
    laptop = hotel.laptop
    sources = (laptop.ipv4_of("home", "laptop"), laptop.address("home"))
    laptop.kill9()  # Otherwise it would restore them.
    run(laptop.host, "ip -4 rule flush protocol 83", "ip -6 rule flush protocol 83")
    for source, address in zip(sources, PRINTER, strict=True):
        laptop.host.run(["ping", "-c1", "-W0.1", "-I", source, address], check=False)
    assert hotel.leaks() == 0
    hotel.wait_for_pings("1 received")  # Without a mesh address as their source, they do reach the gateway.


@pytest.mark.long
def test_a_phone_is_told_that_the_subnet_is_unreachable(hotel):
    need("wg-quick")
    phone = hotel.world.host("phone")
    added = hotel.laptop.ask_in_process("device", "add", "home", "phone", "--endpoint", "172.30.0.2:51820")
    plug(hotel.world, phone, "172.30.0.3/24", "hotel")
    configuration = added["configuration"].replace("AllowedIPs = ", f"AllowedIPs = {SUBNETS[0]}, ")
    wg_quick_file(phone, "wg0").write_text(re.sub("DNS = .*", "", configuration))
    phone.run(["wg-quick", "up", "wg0"])
    hotel.wait_for_pings("1 received", phone)
    hotel.router.stop()
    hotel.wait_for_pings("nreachable")

    (mapped,) = (ip_network(row["range"]) for row in hotel.laptop.call("shares")["shares"] if row["range"])
    for address in (*PRINTER, str(mapped[20])):
        assert "nreachable" in phone.run(["ping", "-c1", "-W2", address], check=False).stdout


@pytest.mark.long
def test_no_packet_leaks_while_a_router_withholds_its_subnet_restarts_and_offers_it_again(hotel):
    router = hotel.router
    for address in PRINTER:
        hotel.laptop.host.start(["ping", "-q", "-i0.01", "-w600", address])

    run(router.host, "ip route flush default", "ip -6 route flush default", "ip address flush dev lan")
    hotel.wait_for_pings("nreachable")
    router.stop()
    router.start()
    run(router.host, f"ip address add {PRINTER[0]}/24 dev lan", f"ip address add {PRINTER[1]}/64 dev lan nodad")
    hotel.wait_for_pings("1 received")

    assert hotel.leaks() == 0
