"""A host that routes between two meshes and an office, for tests of its firewall. The mesh interfaces are plain links,
and a process on the host calls `Firewalls.ensure` on request."""

import pickle
import sys
from collections.abc import Collection
from ipaddress import ip_network
from pathlib import Path
from typing import Any

from scenarios.real.hosts import Host, World
from smeg.errors import Problem
from smeg.model.host_setup.firewall_openings import FOR_CONTAINERS, Opening

HOME, WORK, OFFICE = "smeg-home", "smeg-work", "office"
NUMBERS = {HOME: 1, WORK: 2, OFFICE: 3}
DNS_PORT = FOR_CONTAINERS.dns_port
SYSTEM = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
CALLER = f"""
import pickle, sys
sys.path.insert(0, {str(Path(__file__).parents[2])!r})
from smeg.edges.firewalls.opening import Firewalls

firewalls, started = Firewalls(), []
sys.addaudithook(lambda event, details: event == "subprocess.Popen" and started.append(details[1]))
while sys.stdin.buffer.peek(1):
    is_new, *arguments = pickle.load(sys.stdin.buffer)
    firewalls = Firewalls() if is_new else firewalls
    started.clear()
    pickle.dump((firewalls.ensure(*arguments), firewalls.failures, started), sys.stdout.buffer)
    sys.stdout.flush()
"""
ECHO = f"""
import select, socket
tcp = socket.create_server(("::", {DNS_PORT}), family=socket.AF_INET6, dualstack_ipv6=True)
udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
udp.bind(("::", {DNS_PORT}))
while True:
    ready, _, _ = select.select([tcp, udp], [], [])
    tcp.accept()[0].close() if tcp in ready else udp.sendto(*udp.recvfrom(9))
"""
ASK = """
import socket, sys
host, port, seconds = sys.argv[1:]
for name, kind in (("udp", socket.SOCK_DGRAM), ("tcp", socket.SOCK_STREAM)):
    one = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, kind)
    one.settimeout(float(seconds))
    try:
        one.connect((host, int(port)))
        name == "udp" and one.send(b"?") and one.recv(9)
        print(name)
    except OSError:
        pass
"""
REDIRECT = f"""table inet smeg-test {{
  chain c {{ type nat hook prerouting priority -100; udp dport 53 redirect to {DNS_PORT}
    tcp dport 53 redirect to {DNS_PORT}; }}
}}"""


def address(link: str, family: int, last: int = 2) -> str:
    """The address of the machine at a link. The gateway's ends with 1."""
    return f"192.168.{NUMBERS[link]}.{last}" if family == 4 else f"fd00:{NUMBERS[link]}::{last}"


def network(link: str, family: int) -> Any:
    return ip_network(f"{address(link, family, 0)}/{24 if family == 4 else 64}")


def opening(family: int, interface: str = HOME, **needs: Any) -> Opening:
    return Opening(interface, family, routed=(network(interface, family),), **needs)


class Gateway:
    def __init__(self, world: World) -> None:
        self.host = world.host("gateway")
        self.machines: dict[str, Host] = {link: world.host(link) for link in NUMBERS}
        self.failures: list[str] = []
        self.started: list[list[str]] = []
        """The programs that the last `ensure` has started."""
        self._caller = self.host.converse([sys.executable, "-c", CALLER])
        self.sh("sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0")
        for link, machine in self.machines.items():
            self.sh(f"ip link add {link} up type veth peer name to-{link} netns 1; {_addresses(link, 1, link)}")
            switch = f"ip link add br-{link} up type bridge; ip link set to-{link} master br-{link} up"
            world.run(["sh", "-ec", f"{switch}; ip link set {machine.link} master br-{link}"]).check_returncode()
            routes = "; ".join(f"ip -{each} route replace default via {address(link, each, 1)}" for each in (4, 6))
            machine.run(["sh", "-ec", f"{_addresses(link, 2, 'eth0')}; {routes}"])

    def close(self) -> None:
        self._caller.communicate()

    def sh(self, script: str, stdin: str | None = None) -> str:
        return self.host.run(["sh", "-ec", script], input=stdin, env=SYSTEM).stdout

    def ensure(
        self,
        *openings: Opening,
        interfaces: Collection[str] = (HOME, WORK),
        manage: bool = True,
        restarted: bool = False,
    ) -> dict[Opening, Problem]:
        assert self._caller.stdin is not None
        assert self._caller.stdout is not None
        pickle.dump((restarted, openings, interfaces, manage), self._caller.stdin)
        self._caller.stdin.flush()
        closed, self.failures, self.started = pickle.load(self._caller.stdout)
        return dict(closed)

    def passes(self, start: str, end: str, family: int, seconds: float = 30) -> bool:
        """Whether the machine at one link gets an answer from that at another."""
        limit = ["-w", str(seconds), "-i", "0.2"] if seconds >= 1 else ["-W", str(seconds)]
        return (
            self.machines[start].run(["ping", "-c1", *limit, address(end, family)], check=False, timeout=60).returncode
            == 0
        )

    def blocks(self, start: str, end: str, family: int) -> bool:
        return not self.passes(start, end, family, 0.2)

    def serve_dns(self) -> None:
        """Redirect port 53 of all addresses to a server that answers by UDP and TCP."""
        self.sh("nft -f -", REDIRECT)
        self.host.start([sys.executable, "-c", ECHO])
        self.sh(f"for _ in $(seq 600); do ss -Hlun | grep -q :{DNS_PORT} && exit; sleep 0.05; done; false")

    def answers(self, start: str, family: int, port: int, seconds: float) -> list[str]:
        """The protocols by which the machine at a link is answered at a port of the gateway."""
        asking = [sys.executable, "-Sc", ASK, address(start, family, 1), str(port), str(seconds)]
        return self.machines[start].run(asking, timeout=90).stdout.split()


def _addresses(link: str, last: int, device: str) -> str:
    ipv4, ipv6 = address(link, 4, last), address(link, 6, last)
    return f"ip address add {ipv4}/24 dev {device}; ip address add {ipv6}/64 dev {device} nodad"
