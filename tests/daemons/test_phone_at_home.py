"""A peer behind a home router shares its network, and `wg-quick` emulates a phone on a narrow mobile network.

The router forwards only its UDP port 443, and has no hairpin NAT. It knows the NAS as `nas.lan`.
"""

import sys
from functools import partial
from types import SimpleNamespace

import pytest

from scenarios.real.nat import GATEWAY
from tests.daemons.host_resolvers import DNSMASQ, own_resolvers, sh
from tests.daemons.lans import plug
from tests.daemons.phones import Phone
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, all_at_once, form_mesh, make_world, wait_for, wait_for_value

pytestmark = pytest.mark.long

PUBLIC, SITE, BLOCKED = "203.0.113.7", "203.0.113.80", "0.0.0.0"
ROUTER, PI, NAS, PRINTER = "192.168.1.1", "192.168.1.10", "192.168.1.20", "192.168.2.20"
LARGE = 100_000
FORWARDING = f"""table ip home {{
  chain in {{ type nat hook prerouting priority -100; iifname "eth0" udp dport 443 dnat to {PI}:51820; }}
}}"""
NARROW = """table ip narrow {
  chain sizes { type filter hook prerouting priority -450; ip length > 1400 drop; ip frag-off & 0x3fff != 0 drop; }
}"""


@pytest.fixture(scope="module")
def town():
    need("dnsmasq", "dig")
    with make_world() as world:
        pi, office = (Node(world.host(name), world.wireguard()) for name in ("pi", "office"))
        phone, box, nas, printer = Phone(world), world.host("box"), world.host("nas"), world.host("printer")
        for host, address in ((box, ROUTER), (pi.host, PI), (nas, NAS)):
            plug(world, host, f"{address}/24", "home")
        for host, address in ((office.host, "192.168.2.1"), (printer, PRINTER)):
            plug(world, host, f"{address}/24")
        sh(box, f"ip address add {PUBLIC}/32 dev eth0; sysctl -qw net.ipv4.ip_forward=1")
        box.run(["nft", "-f", "-"], input=FORWARDING)
        sh(box, "ip link set eth0 gso_max_segs 1")  # A veth passes a batch whole, which would count as too large.
        box.start([*DNSMASQ.split(), f"--host-record=nas.lan,{NAS}", f"--host-record=www.test,{SITE}", "--local=/#/"])
        own_resolvers(pi.host, ROUTER)
        sh(pi.host, f"echo search lan >> resolv.conf; ip route add {phone.nat.outside} via {ROUTER}")
        sh(phone.nat.router, f"ip route add {PUBLIC} via {box.address(4)}")
        phone.nat.router.run(["nft", "-f", "-"], input=NARROW)
        for host in (nas, printer):
            (host.folder / "index.html").write_text(host.name)
            (host.folder / "large").write_text("x" * LARGE)
            host.start([sys.executable, "-IS", "-m", "http.server", "80"])
        all_at_once(node.start for node in (pi, office))
        form_mesh([pi, office], "home")
        pi.cli_in_process("share", "192.168.1.0/24")
        yield SimpleNamespace(world=world, pi=pi, office=office, phone=phone)


@pytest.fixture
def made(town):
    """The phone is added with nothing but the router's endpoint, and is connected."""
    made = town.phone.scan(town.pi, "home", "--endpoint", f"{PUBLIC}:443")
    opens(town, NAS, "nas")
    yield made
    town.pi.cli_in_process("device", "remove", "phone")


def opens(town, url, page):
    wait_for_value(url, lambda: town.phone.curl(url), page, 30)


def renew(town, *options):
    made = town.pi.ask_in_process("device", "renew", "phone", *options)
    town.phone.up(made["configuration"])
    return made


def finds(town, name, address):
    argv = ["dig", "+short", "+time=2", "+tries=1", name]
    wait_for_value(name, lambda: town.phone.host.run(argv, check=False).stdout.split()[-1:], [address], 30)


def events(node):
    return [row["kind"] for row in node.call("events", last=999)["events"] if row["name"] == "phone"]


def listed(node, field):
    return [row[field] for row in node.call("list-devices", mesh="home")["devices"]]


def test_on_the_road_the_phone_uses_the_names_of_home_and_loads_a_large_page(town, made):
    for name in ("nas.lan", "nas", "192-168-1-20.pi"):
        opens(town, name, "nas")
    wait_for_value("the large page", lambda: len(town.phone.curl("nas/large")), LARGE, 30)
    wait_for("the traffic is counted", lambda: listed(town.pi, "sent") > [LARGE], 40)
    assert town.pi.cli_in_process("device", "list").stdout.split()[-1] == "KiB"
    for node in (town.pi, town.office):
        wait_for_value("the events", partial(events, node), ["device-added", "device-connected"], 30)
        assert listed(node, "outdated") == [[]]


def test_a_new_file_reaches_the_network_of_another_member_and_the_old_file_ends(town, made):
    town.pi.cli_in_process("grant", "office", "--prefix", "192.168.2.0/24")
    share = ("share", "192.168.2.0/24")
    wait_for("the office shares", lambda: town.office.cli_in_process(*share, check=False).exit_code == 0, 30)
    opens(town, "192-168-2-20.office", "printer")
    assert renew(town, "--networks", "192.168.2.0/24")["ipv4"] == made["ipv4"]
    opens(town, PRINTER, "printer")
    opens(town, NAS, "nas")
    town.phone.up(made["configuration"])
    assert not town.phone.pings(town.pi.address("home"))


def test_a_disabled_phone_is_cut_off_until_it_is_enabled(town, made):
    town.pi.cli_in_process("device", "disable", "phone")
    wait_for("another member knows", lambda: "disabled" in town.office.cli_in_process("device", "list").stdout, 20)
    town.phone.up(made["configuration"])
    wait_for("the phone is cut off", lambda: not town.phone.curl(NAS), 20)
    town.pi.cli_in_process("device", "enable", "phone")
    opens(town, NAS, "nas")


def test_a_filter_on_the_peer_is_named_and_then_used_and_status_says_when_it_stops(town, made):
    pi = town.pi
    assert "deviceDns" not in str(made["remarks"])
    pi_hole = pi.host.start([*DNSMASQ.split(), f"--address=/www.test/{BLOCKED}"])
    wait_for("the key is named", lambda: "deviceDns" in str(renew(town)["remarks"]), 20)
    finds(town, "www.test", SITE)
    pi.reconfigure(deviceDns="127.0.0.1")
    finds(town, "www.test", BLOCKED)
    finds(town, made["dns_name"], made["ipv4"])
    pi_hole.kill9()
    wait_for("status says so", lambda: not town.phone.curl("nas.lan") and "device-dns-unusable" in pi.problems(), 40)
    pi.reconfigure(deviceDns=None)


def test_with_only_ranges_and_a_second_dns_server_the_phone_keeps_the_local_network_and_its_names_at_home(town, made):
    file = renew(town, "--networks", "ranges", "--dns", f"mesh,{ROUTER}")["configuration"]
    opens(town, "192-168-1-20.pi", "nas")
    assert listed(town.pi, "outdated") == [[]]
    plug(town.world, town.phone.host, "192.168.1.30/24", "home")
    sh(town.phone.host, f"ip route replace default via {ROUTER}")
    town.phone.up(file)
    assert not town.phone.pings(town.pi.address("home"))
    opens(town, NAS, "nas")
    finds(town, "www.test", SITE)
    sh(town.phone.host, f"ip link delete lan; ip route replace default via {GATEWAY}")
