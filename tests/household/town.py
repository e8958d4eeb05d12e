"""The networks of the household: the internet, and the places whose routers are connected to it.

The daemons treat private addresses differently, so this internet has public addresses. They are from 192.88.99.0/24,
which belongs to nobody, and no packet leaves the test's namespaces.
"""

import sys
from itertools import count, cycle

from scenarios.real.hosts import Host, World
from scenarios.real.nat import RULES
from tests.daemons.lans import plug
from tests.helpers.nodes import GENEROUS, wait_for
from tests.household.situation import NAME_OF_HOME
from tests.random_hosts.network import shell

GATEWAY = "192.88.99.1"
"""The router between all public addresses, and everybody's DNS server."""
NETWORKS = {"home": "192.168.1", "office": "172.16.8", "cafe": "192.168.5", "hotel": "172.20.0", "mobile": "100.64.3"}
"""The first three bytes of the addresses in each place."""
_RANDOM_PORTS = ("cafe", "mobile")
"""The places whose NAT allows no direct path to another NAT."""
_SILENT_INTERNET = "table ip silent { chain out { type filter hook output priority 0; ip protocol icmp drop; }; }"
_NO_HAIRPIN = 'add rule ip filter in iifname "lan" fib daddr . iif type != local meta l4proto { tcp, udp } drop'
_ONLY_WEB = 'add rule ip filter through iifname "lan" meta l4proto { tcp, udp } th dport != { 53, 80, 443 } drop'
_FORWARDED_PORTS = """
add chain ip nat in {{ type nat hook prerouting priority -100; }}
add rule ip nat in iifname "eth0" tcp dport {{ 51800, 51820 }} dnat to {0}
add rule ip nat in iifname "eth0" udp dport 51820 dnat to {0}
insert rule ip filter through ct status dnat accept
"""
_FORGET_CONNECTIONS = "import pyroute2; pyroute2.Conntrack().flush()"
_DNS_SERVER = ("dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--address=/#/")


class Town:
    def __init__(self, world: World) -> None:
        self._world = world
        self._public_addresses = (f"192.88.99.{number}" for number in cycle(range(10, 250)))
        self._leases = count()
        self._internet = world.host("internet")
        shell(
            self._internet,
            "ip address flush dev eth0",
            f"ip address add {GATEWAY}/24 dev eth0",
            "sysctl -qw net.ipv4.ip_forward=1",
            f"nft '{_SILENT_INTERNET}'",
        )
        self._dns_server = None
        self.routers = {place: self._router(place) for place in NETWORKS}
        self._add_rules("home", _NO_HAIRPIN)
        self._add_rules("hotel", _ONLY_WEB)
        self.renumber_home()

    def _router(self, place: str) -> Host:
        router = self._world.host(f"{place}-router")
        plug(self._world, router, f"{NETWORKS[place]}.1/24", place)
        router.run(["nft", "-f", "-"], input=RULES.replace("@", " fully-random" if place in _RANDOM_PORTS else ""))
        shell(router, "sysctl -qw net.ipv4.ip_forward=1 net.netfilter.nf_conntrack_tcp_loose=0")
        self.connect_to_internet(router, next(self._public_addresses))
        return router

    def _add_rules(self, place: str, rules: str) -> None:
        self.routers[place].run(["nft", "-f", "-"], input=rules)

    def connect_to_internet(self, host: Host, address: str) -> None:
        shell(
            host,
            "ip address flush dev eth0",
            f"ip address add {address} peer {GATEWAY} dev eth0",
            f"ip route add default via {GATEWAY}",
        )

    def forward_ports(self, address: str) -> None:
        """Let the router at home forward the three ports that the README names."""
        self._add_rules("home", _FORWARDED_PORTS.format(address))

    def renumber_home(self) -> None:
        """The router at home gets another public address, forgets its connections, and updates its name in the DNS."""
        address = next(self._public_addresses)
        self.connect_to_internet(self.routers["home"], address)
        self.routers["home"].run([sys.executable, "-c", _FORGET_CONNECTIONS], timeout=GENEROUS)
        # Otherwise packets for the old address would still be sent to the router.
        shell(self._internet, "ip neighbour flush all")
        if self._dns_server is not None:
            self._dns_server.terminate()
            self._dns_server.wait(GENEROUS)
        self._dns_server = self._internet.start([*_DNS_SERVER, f"--host-record={NAME_OF_HOME},{address}"])
        # 0035 is port 53.
        wait_for("the DNS server listens", lambda: ":0035 " in self._internet.counters("udp"), 5)

    def move(self, host: Host, place: str, address: str | None = None) -> None:
        """The host loses its link, and joins the network of a place. By default it gets a new address there."""
        address = address or f"{NETWORKS[place]}.{100 + next(self._leases) % 150}"
        shell(host, "ip address flush dev eth0", "ip link set eth0 down")
        self._world.run(["ip", "link", "set", host.link, "master", place]).check_returncode()
        shell(
            host,
            "ip link set eth0 up",
            f"ip address add {address}/24 dev eth0",
            f"ip route add default via {NETWORKS[place]}.1",
        )

    def cut_off(self, host: Host) -> None:
        """The switch passes no packet from or to this host. Its link stays up, so the host is not told."""
        self._world.run(["bridge", "link", "set", "dev", host.link, "state", "0"]).check_returncode()

    def reconnect(self, host: Host) -> None:
        self._world.run(["bridge", "link", "set", "dev", host.link, "state", "3"]).check_returncode()
