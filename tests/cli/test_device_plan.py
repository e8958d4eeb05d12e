"""The contents of a device's file, and the notes for its user. The peer is at home, behind a router."""

from ipaddress import ip_network

import pytest

from smeg.client.device_file_names import SPARE_SUFFIX, file_name, is_valid_file_name
from smeg.client.device_plan import plan_files
from smeg.client.device_warnings import endpoint_warnings, notes, other_warnings
from smeg.edges.device_host import search_domains
from smeg.errors import LocalError
from smeg.model.devices.files import MAX_NETWORKS, FileOptions
from smeg.util.dns_labels import label
from smeg.util.replacing import replace

HOME, OFFICE, GARAGE, LARGE = "192.168.1.0/24", "192.168.2.0/24", "192.168.4.0/24", "172.16.0.0/16"
MESH, RANGE, RESOLVER = "10.98.0.0/16", "10.201.0.0/24", "203.0.113.53"
PEER = {
    "mesh": {"name": "home"},
    "name": "pi", "address": "fd51::1", "mtu": 1420, "port": 51820, "domain": "home.smeg", "ipv4_network": MESH,
    "networks": [RANGE, LARGE], "without_range": [LARGE], "shared_here": [HOME], "shared_elsewhere": [OFFICE, GARAGE],
    "private_ipv6": ["fd51::/64", "fd62::/64"],
}  # fmt: skip
HOST = {
    "addresses": ["192.168.1.10", "198.51.100.9"], "routed": [HOME, GARAGE], "resolvers": [],
    "search_domains": ["work.smeg", "lan"], "runs_dns_server": False, "has_device_dns": False,
    "has_outside_domains": False, "has_public_port": False, "forwards_ipv6": True, "offers_exit": False,
    "public_dns": "",
}  # fmt: skip
DEVICE = {
    "name": "phone", "endpoint": "203.0.113.7:51820", "options": FileOptions().fields(), "exit": False, "namesakes": [],
    "warnings": [],
}  # fmt: skip
NAMES = {"pi.lan": ["192.168.1.10"], "home.test": ["203.0.113.7"]}
OWN, BRIDGED = PEER["private_ipv6"]
USUAL = [OWN, MESH, RANGE, LARGE]


def plan(device=(), peer=(), host=(), **wishes):
    return plan_files(
        wishes, DEVICE | dict(device), PEER | dict(peer), HOST | dict(host), lambda name: NAMES.get(name, ())
    )


@pytest.mark.parametrize(
    ("given", "routed"),
    [
        ({}, [*USUAL, HOME, BRIDGED]),
        ({"networks": ["fd00::/8"]}, ["fd00::/8", MESH, RANGE, LARGE, HOME]),
        ({"peer": {"shared_here": ["10.0.0.0/8"]}}, [OWN, MESH, "10.0.0.0/8", LARGE, BRIDGED]),
        ({"networks": [OFFICE]}, [*USUAL, HOME, OFFICE, BRIDGED]),
        ({"networks": ["ranges"]}, ["fd51::/64", MESH, RANGE, "fd62::/64"]),
        ({"networks": ["Ranges, fd00::/8", "192.168.1.20"]}, ["fd00::/8", MESH, RANGE, "192.168.1.20/32"]),
        ({"endpoint": "192.168.1.10"}, [*USUAL, BRIDGED]),
        ({"endpoint": "pi.lan"}, [*USUAL, BRIDGED]),
        ({"device": {"spare": {"endpoints": ["192.168.1.11:51820"]}}}, [*USUAL, BRIDGED]),
        ({"endpoint": "fd12::1"}, ["fd51::/64", MESH, RANGE, LARGE, HOME, "fd62::/64"]),
        ({"exit": True}, ["0.0.0.0/0", "::/0"]),
    ],
)
def test_the_networks_of_a_file(given, routed):
    assert list(map(str, plan(**given).allowed_ips)) == routed


@pytest.mark.parametrize(
    ("reach", "networks", "routed"),
    [
        ([], [], []),
        ([], [HOME], [HOME]),
        (["172.16.0.9/32", BRIDGED], [], ["172.16.0.9/32", BRIDGED]),
        (["0.0.0.0/0", "::/0"], [], [RANGE, LARGE, HOME, BRIDGED]),
    ],
)
def test_a_guests_file_routes_only_her_reach_and_the_chosen_networks(reach, networks, routed):
    limited = replace(plan(networks=networks), reach=list(map(ip_network, reach)))
    assert list(map(str, limited.allowed_ips)) == [OWN, MESH, *routed]


def test_a_guests_subnet_is_routed_if_the_file_lacks_it():
    office = ip_network(OFFICE)
    assert plan().with_route(office).options == plan(networks=[OFFICE]).options
    assert plan().with_route(ip_network(HOME)).options.networks == ()
    assert plan(exit=True).with_route(office).options.networks == ()
    assert plan(networks=["ranges"]).with_route(office).options.networks == ("ranges",)
    with pytest.raises(LocalError, match="its own route"):
        plan().with_route(ip_network(GARAGE))


def test_the_home_network_stays_in_a_full_file():
    full = plan(peer={"networks": [f"10.200.{2 * number}.0/24" for number in range(MAX_NETWORKS)]})
    assert len(full.recorded_networks) == MAX_NETWORKS
    assert "leaves out 10.200.60.0/24, 10.200.62.0/24, fd62::/64;" in str(list(notes(full)))


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ({"networks": ["0.0.0.0/0"]}, "neither shares"),
        ({"networks": ["fd99::/64"]}, "neither shares"),
        ({"networks": [GARAGE]}, "its own route"),
        ({"networks": [HOME], "endpoint": "pi.lan"}, "routing loop"),
        ({"networks": ["ranges"], "exit": True}, "no effect"),
        ({"networks": ["192.168.2.1/24"]}, "--networks"),
        ({"endpoint": "home.test\nPostUp = true"}, "--endpoint"),
        ({"dns": ["none", RESOLVER]}, "--dns"),
        ({"dns": ["fe80::1%eth0"]}, "--dns"),
    ],
)
def test_what_cannot_work_is_refused(given, words):
    with pytest.raises(LocalError) as caught:
        plan(**given)
    assert words in caught.value.problem.message


@pytest.mark.parametrize(
    ("given", "line"),
    [
        ({}, "mesh home.smeg lan"),
        ({"networks": ["ranges"]}, "mesh home.smeg"),
        ({"dns": ["192.168.1.1"]}, "192.168.1.1 lan"),
        ({"dns": ["mesh,9.9.9.9"]}, "mesh 9.9.9.9 home.smeg lan"),
        ({"exit": True}, "mesh home.smeg lan"),
    ],
)
def test_the_dns_servers_and_search_domains_of_a_file(given, line):
    made = plan(**given)
    assert [*made.dns_servers, *made.search_domains] == line.split()


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ({"networks": []}, "`--networks ranges`"),
        ({"endpoint": "203.0.113.7"}, "hairpin"),
        ({"endpoint": "home.test"}, "off and on"),
        ({"endpoint": "home.test:443"}, "port 51820 on this host, and forward the router's UDP port 443"),
        ({"endpoint": "hoem.test"}, "does not resolve"),
        ({"endpoint": "", "device": {"endpoint": "192.168.1.10:51820"}}, "only a private address"),
        ({"endpoint": "", "host": {"has_public_port": True}}, "the file has UDP port 51820"),
        ({"dns": ["none"]}, "cannot resolve the mesh's names"),
        ({"dns": ["192.168.2.1"]}, "has no route to the DNS server"),
        ({"mtu": 1500}, "large packets"),
        ({"host": {"forwards_ipv6": False}}, "does not forward"),
    ],
)
def test_the_user_is_told_of_a_limit_only_where_it_applies(given, words):
    def told(**changes):
        made = plan(**{"endpoint": "198.51.100.9", "networks": ["ranges"], **changes})
        return " ".join((*endpoint_warnings(made), *other_warnings(made), *notes(made)))

    assert words in told(**given)
    assert words not in told()


def test_only_plain_domains_of_the_last_search_line_are_copied(tmp_path):
    file = tmp_path / "resolv.conf"
    assert search_domains(file) == []
    file.write_bytes(b"domain old\r\nsearch\tFritz.Box. . a,b 192.0.2.1 $(id) \xff lan # by dhcp\r\n")
    assert search_domains(file) == ["fritz.box", "lan"]


def test_files_get_different_names_that_the_apps_accept():
    names = ("phone", "aux", "Jürgens-Handy", "jurgens-handy", "手机", "phone-of-the-family-1", "phone-of-the-family-2")
    files = [file_name(label(name), suffix) for name in names for suffix in ("", SPARE_SUFFIX)]
    assert files[:2] == ["phone.conf", "phone-spare.conf"]
    assert len(set(filter(is_valid_file_name, files)) - {"aux.conf"}) == len(files)


@pytest.mark.parametrize("endpoint", ["192.168.1.10:51820", "203.0.113.7:51820", "[2001:db8::7]:51820"])
def test_a_node_behind_nat_gives_the_command_for_a_reachable_peer(endpoint):
    device = {"endpoint": endpoint, "better_peer": "cloud"}
    (warning,) = endpoint_warnings(plan(device, exit=True, expires=7200, tags=["guest"]))
    assert "`smeg-cli device add home phone --exit --expires 2h --tag guest` on cloud" in warning
    assert "`smeg-cli device remove home phone`" in next(notes(plan(device)))
    assert not list(endpoint_warnings(plan(device, endpoint="home.test")))


def test_no_command_is_given_that_would_drop_an_owner_or_a_guests_limits():
    device = {"better_peer": "cloud"}
    for limited in (plan(device, owner="priya"), replace(plan(device), is_guest=True)):
        (warning,) = endpoint_warnings(limited)
        assert ("`--peer cloud`" in warning, "device add" in warning) == (True, False)


@pytest.mark.parametrize("is_remote", [False, True])
@pytest.mark.parametrize("endpoint", ["198.51.100.9", "203.0.113.7", "home.test"])
def test_a_file_names_only_the_peer_without_a_remark(endpoint, is_remote):
    planned = replace(plan(endpoint=endpoint), is_remote=is_remote)
    assert planned.dns_servers == ("mesh",)
    assert "DNS" not in " ".join((*other_warnings(planned), *notes(planned)))


@pytest.mark.parametrize(
    ("given", "reason"),
    [
        ({"exit": True}, "default route"),
        ({"dns": ["mesh", RESOLVER]}, "--dns"),
        ({"peer": {"shared_here": ["2001:db8::/64"]}}, "2001:db8::/64"),
        ({"peer": {"ipv4_network": "198.19.0.0/16"}}, "overlaps"),
        ({"device": {"spare": {"endpoints": ["gone.test:51820"]}}}, "does not resolve"),
    ],
)
def test_failover_is_refused_where_it_would_break_the_first_tunnel(given, reason):
    with pytest.raises(LocalError, match=reason):
        plan(**given).check_failover()


def test_the_spare_of_a_failover_is_given_by_its_address():
    made = plan(device={"spare": {"name": "two", "endpoints": ["home.test:443"]}, "failover": True})
    assert str(made.failover_endpoint) == "203.0.113.7:443"
    assert any("if that address changes" in each for each in notes(made))


@pytest.mark.parametrize(("given", "servers"), [({}, ()), ({"exit": True}, ("mesh",)), ({"dns": ["mesh"]}, ("mesh",))])
def test_a_guests_file_has_dns_only_for_a_full_tunnel_or_on_request(given, servers):
    planned = replace(plan(**given), is_guest=True)
    assert planned.dns_servers == servers
    assert ("--dns mesh" in planned.why_no_failover()) == (not servers)
