"""A phone that has only IPv6, behind a NAT64, in a mesh whose other member has only IPv4."""

import shutil

import pytest

from scenarios.real.hosts import Host, Process, World
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

MESH = "home"
TAYGA = """
tun-device nat64
ipv4-addr 192.168.255.1
prefix {prefix}/96
dynamic-pool 192.168.255.0/24
data-dir /run
"""
TRANSLATE = """
tayga -c /run/home/tayga.conf --mktun
ip link set nat64 up
ip address add 192.168.255.254/32 dev nat64
ip route add 192.168.255.0/24 dev nat64
ip route add {prefix}/96 dev nat64
exec tayga -d -c /run/home/tayga.conf
"""
MASQUERADE = 'table ip nat { chain out { type nat hook postrouting priority 100; oifname "eth0" masquerade; }; }'


class Translator:
    """The NAT64 router of a network that has only IPv6, and one host in this network."""

    def __init__(self, world: World, router: Host, host: Host) -> None:
        self._router = router
        self._running: list[Process] = []
        router.run(["ip", "link", "add", "eth1", "type", "veth", "peer", "name", "inside", "netns", "1"])
        for argv in (
            ["ip", "link", "add", "lan", "type", "bridge", "mcast_snooping", "0"],
            ["ip", "link", "set", "lan", "up"],
            ["ip", "link", "set", "inside", "master", "lan", "up"],
            ["ip", "link", "set", host.link, "master", "lan"],
        ):
            world.run(argv).check_returncode()
        router.run(["sh", "-ec", "ip address add 2001:db8:6::1/64 dev eth1 nodad; ip link set eth1 up"])
        router.run(["sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"])
        router.run(["nft", MASQUERADE])
        host.run(["sh", "-ec", "ip address flush dev eth0; ip address add 2001:db8:6::2/64 dev eth0 nodad"])
        host.run(["ip", "route", "add", "default", "via", "2001:db8:6::1"])
        host.run(["sh", "-ec", "echo nameserver 2001:db8:6::1 >resolv.conf; mount --bind resolv.conf /etc/resolv.conf"])

    def use(self, prefix: str) -> None:
        """Translate only packets to this prefix."""
        for process in self._running:
            process.kill9()
        self._router.run(["sh", "-c", "ip link delete nat64"], check=False)
        (self._router.folder / "tayga.conf").write_text(TAYGA.format(prefix=prefix))
        record = f"--host-record=ipv4only.arpa,192.0.0.170,{prefix}192.0.0.170"
        listen = ["--listen-address=2001:db8:6::1", "--bind-interfaces", "--no-resolv", "--no-hosts", "--user=root"]
        self._running = [
            self._router.start(["sh", "-ec", TRANSLATE.format(prefix=prefix)]),
            self._router.start(["dnsmasq", "--no-daemon", *listen, record]),
        ]


@pytest.mark.long
@pytest.mark.skipif(shutil.which("tayga") is None, reason="there is no tayga")
def test_a_phone_behind_a_nat64_reaches_a_server_with_ipv4() -> None:
    with make_world() as world:
        backend = world.wireguard()
        server = Node(world.host("server"), backend)
        phone = Node(world.host("phone"), backend, role="auto", publicEndpoint=None)
        server.host.run(["ip", "-6", "address", "flush", "dev", "eth0"])
        translator = Translator(world, world.host("router"), phone.host)
        translator.use("2001:db8:64::")
        start_mesh([server, phone], MESH)
        wait_for("they reach each other", lambda: phone.pings(server.address(MESH)), 30)
        wait_for("in both directions", lambda: server.pings(phone.address(MESH)), 10)

        translator.use("2001:db8:65::")
        wait_for("they do so by the new prefix", lambda: phone.pings(server.address(MESH)), 60)
        wait_for("in both directions", lambda: server.pings(phone.address(MESH)), 10)
