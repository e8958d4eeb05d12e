"""Only a host's containers and VMs borrow its mesh address. Other networks behind it have to be shared both ways.
A container that becomes a member stops borrowing it.

stranger ── wlan0 ─┐
container ─ docker0 ┤ laptop ═══ nas ── office ── printer
pod, kind ── veths ─┘
"""

import socket
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from select import select

import pytest

from scenarios.real.hosts import Host, World
from tests.daemons.conversations import connect, listen, on_host
from tests.helpers.left_out import need
from tests.helpers.nodes import GENEROUS, Node, all_at_once, wait_for

pytestmark = pytest.mark.slow

HOTSPOT = ("192.168.42.0/24", "fd42::/64")
DOCKER = ("192.168.17.0/24", "fd17::/64")
OFFICE = ("192.168.7.0/24", "fd07::/64")
PRINTER = ("192.168.7.2", "fd07::2")
FORWARDING = "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1"
MASQUERADE = "table inet own { chain out { type nat hook postrouting priority 100; masquerade; }; }"


def sh(host: Host, script: str) -> None:
    host.run(["sh", "-ec", script])


def behind(world: World, router: Host, name: str, link: str, number: int) -> Host:
    """A host at 192.168.NUMBER.2 and fdNUMBER::2, at the other end of the router's new veth `link`."""
    host = world.host(name)
    sh(router, f"ip link add {link} up type veth peer name {name} netns 1; ip address add fe80::1/64 dev {link}")
    sh(host, f"""ip link delete eth0; ip link add eth0 up type veth peer name {name}1 netns 1
        ip address add 192.168.{number}.2/24 dev eth0; ip address add fd{number:02}::2/64 dev eth0
        ip -4 route add default via inet6 fe80::1 dev eth0
        ip -6 route add default via fe80::1 dev eth0""")  # fmt: skip
    switch = f"""ip link add to-{name} up type bridge mcast_snooping 0
        for port in {name} {name}1; do ip link set $port up master to-{name}; done"""
    world.run(["sh", "-ec", switch]).check_returncode()
    return host


def gateway(link: str, number: int) -> str:
    return f"ip address add 192.168.{number}.1/24 dev {link}; ip address add fd{number:02}::1/64 dev {link}"


def routes(link: str, number: int) -> str:
    return f"ip route add 192.168.{number}.2 dev {link}; ip route add fd{number:02}::2 dev {link}"


def reached(host: Host, addresses: list[str]) -> list[str]:
    script = 'for to; do (ping -qc1 -W1 "$to" >/dev/null && echo "$to") & done; wait'
    return sorted(host.run(["sh", "-c", script, "sh", *addresses]).stdout.split())


def fate(client: socket.socket, server: socket.socket) -> str:
    """What the client sees when it sends a byte, and waits for the server's."""
    client.sendall(b"?")
    try:
        if server in select([client, server], [], [], GENEROUS)[0]:
            server.sendall(server.recv(1))
        return "goes on" if client.recv(1) else "closed"
    except ConnectionError:
        return "reset"


@dataclass
class Home:
    laptop: Node
    nas: Node
    printer: Host
    stranger: Host
    containers: list[Host]
    targets: list[str]
    """The addresses of both members and of the printer."""

    def wait_until_all_are_reached_by(self, host: Host) -> None:
        wait_for(f"{host.name} reaches the mesh", lambda: reached(host, self.targets) == self.targets, 30)


@pytest.fixture(scope="module")
def home(world: World) -> Iterator[Home]:
    need("nft")
    laptop, nas = (Node(world.host(name), world.wireguard()) for name in ("laptop", "nas"))
    links = {"stranger": ("wlan0", 42), "container": ("veth0", 17), "pod": ("cali0", 18), "kind": ("veth1", 19)}
    stranger, *containers = (behind(world, laptop.host, name, *link) for name, link in links.items())
    printer = behind(world, nas.host, "printer", "office", 7)
    sh(nas.host, gateway("office", 7))
    sh(laptop.host, f"""{FORWARDING}; ip route add default dev eth0; {gateway("wlan0", 42)}
        ip link add docker0 up type bridge; ip link set veth0 master docker0; {gateway("docker0", 17)}
        ip address add fe80::1/64 dev docker0; {routes("cali0", 18)}
        ip address add 192.168.19.1/32 dev veth1; {routes("veth1", 19)}""")  # fmt: skip
    all_at_once(node.start for node in (laptop, nas))
    nas.call("new-mesh", name="home")
    laptop.call("join-mesh", token=nas.call("invite", mesh="home", prefixes=[*HOTSPOT, *DOCKER])["token"])
    for subnet in OFFICE:
        nas.cli("share", subnet)

    def member_addresses() -> list[str]:
        return [each for name in ("laptop", "nas") for each in laptop.call("why", destination=name)["addresses"]]

    wait_for("both have IPv4", lambda: len(member_addresses()) == 4, 30)
    made = Home(laptop, nas, printer, stranger, containers, sorted([*member_addresses(), *PRINTER]))
    made.wait_until_all_are_reached_by(laptop.host)
    yield made
    all_at_once(node.stop for node in (laptop, nas))


def test_containers_on_a_bridge_and_on_routed_links_reach_the_mesh(home: Home) -> None:
    for container in home.containers:
        home.wait_until_all_are_reached_by(container)


def test_containers_still_reach_the_mesh_when_their_network_is_shared(home: Home) -> None:
    for subnet in DOCKER:
        home.laptop.call("share", network=subnet, site="docker", translated=True)
    home.wait_until_all_are_reached_by(home.containers[0])
    for subnet in DOCKER:
        home.laptop.call("unshare", network=subnet)


def test_a_hotspot_stays_outside_even_if_the_host_masquerades_everything(home: Home) -> None:
    assert reached(home.stranger, ["192.168.42.1", "fd42::1"]) == ["192.168.42.1", "fd42::1"]
    assert reached(home.stranger, home.targets) == []
    home.laptop.host.run(["nft", MASQUERADE])
    assert reached(home.stranger, home.targets) == []
    home.laptop.host.run(["nft", "delete table inet own"])


def test_a_connection_that_the_owner_masquerades_into_the_mesh_is_not_reset(home: Home) -> None:
    home.laptop.host.run(["nft", MASQUERADE])
    to_nas = partial(socket.create_connection, (home.nas.address("home"), 81), GENEROUS, ("fd17::1", 0))
    with listen(home.nas.host, 81) as server, on_host(home.laptop.host, to_nas) as client, server.accept()[0] as end:
        assert fate(client, end) == "goes on"
    home.laptop.host.run(["nft", "delete table inet own"])


def test_a_join_resets_open_connections_to_members_and_keeps_those_to_subnets(world: World, home: Home) -> None:
    sidecar = Node(home.containers[0], world.wireguard())
    home.laptop.host.run(["nft", MASQUERADE.replace("masquerade", "oifname eth0 masquerade")])
    of_nas = home.laptop.call("why", destination="nas")["addresses"]
    with ExitStack() as stack:
        connections = {}
        for host, addresses in ((home.nas.host, of_nas), (home.printer, PRINTER)):
            server = stack.enter_context(listen(host, 82))
            for address in addresses:
                client = stack.enter_context(connect(sidecar.host, address, 82))
                connections[address] = (client, stack.enter_context(server.accept()[0]))

        sidecar.start()
        stack.callback(sidecar.stop)
        sidecar.call("join-mesh", token=home.nas.call("invite", mesh="home")["token"])

        def is_routed(address: str) -> bool:
            return "smeg-home" in sidecar.host.run(["ip", "route", "get", address]).stdout

        wait_for("the mesh has the routes", lambda: all(map(is_routed, connections)), 30)
        fates = {address: fate(*ends) for address, ends in connections.items()}
    assert fates == dict.fromkeys(of_nas, "reset") | dict.fromkeys(PRINTER, "goes on")
    home.laptop.host.run(["nft", "delete table inet own"])


def test_the_command_that_why_prints_lets_a_hotspot_in(home: Home) -> None:
    printed = " ".join(home.laptop.cli("why", "nas").stdout.split())
    for subnet in HOTSPOT:
        assert f"`smeg-cli share {subnet} --both-ways`" in printed
        home.laptop.cli("share", subnet, "--both-ways")
    home.wait_until_all_are_reached_by(home.stranger)
    assert home.laptop.call("why", destination="nas")["excluded_lans"] == []
