"""`smeg-cli exit` on hosts with real WireGuard. A router on the local network of the host that uses the exit counts the
packets to the internet that leave the host by another way, while everything fails that can."""

import os
import re
import select
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from itertools import product
from subprocess import Popen

import pytest

from scenarios.real.hosts import Host, World
from smeg.model.host_setup.kernel_routing import PROTOCOL
from tests.daemons import busy_user, closed_upload
from tests.daemons.internet_routes import WEB, ip, pings
from tests.daemons.lans import plug
from tests.helpers.holders import remove_all_tables
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, left_over, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.slow

MESH = "oslo"
OWN, GATE = "2001:db8:a::2", "2001:db8:a::1"
LINK, NEIGHBOUR = "2001:db8:b::1", "2001:db8:b::99"
"""The address of the exit in a network of its own, and that of its neighbour there."""
OWN_4, GATE_4, WEB_4, LINK_4 = "192.168.1.50", "192.168.1.1", "203.0.113.9", "192.168.2.1"
COUNTS = f"""
table inet watch {{
  counter seen {{ }}
  counter without_udp {{ }}
  chain c {{
    type filter hook prerouting priority raw
    iifname eth0 ip6 daddr {WEB} counter name seen
    iifname eth0 ip daddr {WEB_4} counter name seen
    iifname eth0 udp dport 53 counter name seen
    meta l4proto udp accept
    tcp flags & rst == rst accept comment "answers the retransmissions of an earlier test's connections"
    iifname eth0 ip6 daddr {WEB} counter name without_udp
    iifname eth0 ip daddr {WEB_4} counter name without_udp
  }}
}}
"""
BUSY_USER = [sys.executable, "-IS", busy_user.__file__]
AS_NOBODY = ("setpriv", "--reuid=65534", "--inh-caps=+dac_override", "--ambient-caps=+dac_override")
"""The capability lets it read this checkout and its Python."""


@dataclass
class Hosts:
    near: Node
    exit_node: Node
    gate: Host
    web: Host

    def is_online(self, seconds: int = 25) -> bool:
        """Whether the internet answers within this time, also to programs that choose this host's own address."""
        return all(self._answers(seconds))

    def is_offline(self) -> bool:
        return not any(self._answers(1))

    def busy_user(self, *wrapper: str) -> Popen[bytes]:
        """Start downloads from the internet, and a stream of datagrams to it."""
        user = self.near.host.converse([*wrapper, *BUSY_USER, "use", WEB, WEB_4])
        assert line(user) == "ready"
        return user

    def _answers(self, seconds: int) -> list[bool]:
        """Whether the internet answers: by IPv6 and IPv4, first without and then with a chosen source address."""

        def is_answered(target: list[str]) -> bool:
            return self.near.host.run(["ping", "-c1", "-i0.2", f"-w{seconds}", *target], check=False).returncode == 0

        with ThreadPoolExecutor(4) as pool:
            return list(pool.map(is_answered, ([WEB], [WEB_4], ["-I", OWN, WEB], ["-I", OWN_4, WEB_4])))

    def resolves(self) -> bool:
        """Whether the exit's DNS server answers queries that are meant for the router of the local network."""
        argv = ["dig", "+short", "+time=2", "+tries=1", "who.test", f"@{GATE_4}"]
        return self.near.host.run(argv, check=False).stdout == "10.9.9.1\n"

    def seen(self, counter: str = "seen") -> int:
        """The packets to the internet that came by the local network."""
        found = re.search(r"packets (\d+)", self.gate.run(["nft", f"list counter inet watch {counter}"]).stdout)
        assert found is not None
        return int(found[1])


def line(program: Popen[bytes]) -> str:
    """The next line that a program prints."""
    assert program.stdout is not None
    text = b""
    while not text.endswith(b"\n"):
        assert select.select([program.stdout], [], [], 30)[0], "it prints nothing"
        text += os.read(program.stdout.fileno(), 1) or b"\n"
    return text.decode().strip()


def ip4(host: Host, *commands: str) -> None:
    """Set up IPv4."""
    host.run(["ip", "-4", "-batch", "-"], input="\n".join(commands))


@pytest.fixture(scope="module")
def hosts(world: World) -> Hosts:
    need("dig", "dnsmasq", "iptables", "ip6tables")
    backend = world.wireguard()
    near, exit_node = (Node(world.host(name), backend, 6) for name in ("near", "exit"))
    gate, web = world.host("gate"), world.host("web")
    ip(web, "address", "add", f"{WEB}/128", "dev", "lo")
    ip(web, "address", "add", f"{NEIGHBOUR}/64", "dev", "eth0", "nodad")
    ip(exit_node.host, "address", "add", f"{LINK}/64", "dev", "eth0", "nodad")
    ip(gate, "address", "add", f"{GATE}/64", "dev", "eth0", "nodad")
    ip(near.host, "address", "add", f"{OWN}/64", "dev", "eth0", "nodad")
    ip(near.host, "route", "add", "default", "via", GATE)
    ip4(near.host, f"address add {OWN_4}/24 dev eth0", f"route add default via {GATE_4}")
    ip4(exit_node.host, f"address add {LINK_4}/24 dev eth0", f"route add default via {web.address(4)}")
    ip4(gate, f"address add {GATE_4}/24 dev eth0", f"route add default via {web.address(4)}")
    ip4(web, f"address add {WEB_4}/32 dev lo",
         f"route add 192.168.1.0/24 via {gate.address(4)}")  # fmt: skip
    ip(web, "route", "add", "2001:db8:a::/64", "via", str(gate.address(6)))
    for router in (gate, exit_node.host):
        ip(router, "route", "add", "default", "via", str(web.address(6)))
    gate.run(["sh", "-c", "echo 1 | tee /proc/sys/net/ipv6/conf/all/forwarding /proc/sys/net/ipv4/ip_forward"])
    # All hosts are on one link. A ping counts as lost if the router says that there is a shorter way.
    gate.run(["sh", "-c", "echo 0 | tee /proc/sys/net/ipv4/conf/*/send_redirects"])
    gate.run(["nft", "-f", "-"], input=COUNTS)
    names = "echo nameserver 127.0.0.1 >resolv.conf; mount --bind resolv.conf /etc/resolv.conf"
    exit_node.host.run(["sh", "-ec", names])
    serve = "--no-daemon --user=root --pid-file= --no-resolv --no-hosts --listen-address=127.0.0.1"
    exit_node.host.start(["dnsmasq", *serve.split(), "--bind-interfaces", "--address=/who.test/10.9.9.1"])
    for program in ("iptables", "ip6tables"):
        # As Docker does.
        exit_node.host.run([program, "-P", "FORWARD", "DROP"])
    assert line(web.converse([*BUSY_USER, "serve"])) == "ready"
    start_mesh([exit_node, near], MESH)
    return Hosts(near, exit_node, gate, web)


def test_one_command_each_makes_an_exit_and_uses_it(hosts: Hosts) -> None:
    near, exit_node = hosts.near, hosts.exit_node
    assert "smeg-cli exit offer" in near.cli("exit", "use", check=False).stderr
    assert "exit offer --stop" in exit_node.cli("exit", "offer").stderr
    wait_for("the exit is known", lambda: near.call("exits")["exits"] != [], 20)
    user = hosts.busy_user()
    near.call("exit", use=True, node="", or_direct=False)
    before = hosts.seen()
    assert [line(user), line(user)] == ["ConnectionResetError"] * 2, "connections from before end at once"
    user.communicate(b"\n", 10)
    assert "exit off" in near.cli("exit", "use", "exit").stderr
    wait_for("the internet answers through the exit", partial(hosts.is_online, 1), 20)
    wait_for("names are resolved by the exit", hosts.resolves, 10)
    assert hosts.seen() == before, "nothing has left directly since the daemon answered"
    assert not pings(near.host, NEIGHBOUR), "an exit does not open its own networks"
    for own in (OWN, OWN_4):
        wait_for("a ping from outside is answered outside", partial(pings, hosts.web, own), 10)


def test_shared_public_networks_are_reached_beside_the_exit(hosts: Hosts, world: World) -> None:
    near, exit_node = hosts.near, hosts.exit_node
    for node, network in ((near, "198.51.100"), (exit_node, "192.0.2")):
        plug(world, node.host, f"{network}.1/24", node.name)
        plug(world, world.host(f"behind-{node.name}"), f"{network}.20/24", node.name)
    exit_node.call("grant", mesh=MESH, node="near", prefixes=["198.51.100.0/24"])
    exit_node.cli_in_process("converge", MESH, "--wait")
    exit_node.cli("share", "192.0.2.0/24")
    wait_for("it may share", lambda: near.cli("share", "198.51.100.0/24", check=False).returncode == 0, 10)
    for node, target in product((near, exit_node), ("198.51.100.20", "192.0.2.20")):
        wait_for(f"{node.name} reaches {target}", partial(node.pings, target), 10)
    near.host.run(["ping", "-c1", "-i0.2", "-w10", "-I", OWN_4, "192.0.2.20"])


@pytest.mark.parametrize(
    ("excepted", "remaining", "wrapper"),
    [([WEB, WEB_4], [], ()), (["user:nobody"], ["--except=user:daemon"], AS_NOBODY)],
    ids=["networks", "user"],
)
def test_an_exception_holds_for_new_connections_until_it_is_removed(hosts: Hosts, excepted, remaining, wrapper) -> None:
    if wrapper and os.geteuid() != 0:
        pytest.skip("an ordinary user's namespace has no other user than root")
    near = hosts.near
    rules = routing_rules(near)
    earlier = hosts.busy_user(*wrapper)
    # Its sockets for datagrams are not connected, so the exception applies to them at once.
    before = hosts.seen("without_udp")
    near.cli("exit", "use", "exit", *(f"--except={each}" for each in excepted))
    assert hosts.resolves()
    if wrapper:
        assert hosts.is_online()
    assert hosts.seen("without_udp") == before, "open connections and other users stay on the exit"

    direct = hosts.busy_user(*wrapper)
    assert hosts.seen("without_udp") > before
    near.cli("exit", "use", "exit", *remaining)
    before = hosts.seen()
    assert [line(direct), line(direct)] == ["ConnectionResetError"] * 2
    assert hosts.is_online()
    assert hosts.seen() == before, "the datagrams have ended, too"
    direct.communicate(b"\n", 10)
    assert earlier.communicate(b"\n", 10)[0] == b"", "connections through the exit have lasted"
    near.cli("exit", "use", "exit")
    assert routing_rules(near) == rules


@pytest.mark.parametrize(
    ("excepted", "remaining", "outcome"),
    [
        (["user:nobody", "user:daemon"], "user:nobody", b"complete"),
        (["user:nobody", "user:daemon"], "user:daemon", b"cut"),
        ([WEB, WEB_4, "user:daemon"], "user:daemon", b"cut"),
    ],
    ids=["kept", "user removed", "networks removed"],
)
def test_a_closed_socket_sends_directly_only_while_its_own_exception_lasts(hosts: Hosts, excepted, remaining, outcome):
    if os.geteuid() != 0:
        pytest.skip("an ordinary user's namespace has no other user than root")
    near = hosts.near
    program = [sys.executable, "-IS", closed_upload.__file__]
    receiver = hosts.web.converse([*program, "receive", "2"])
    assert line(receiver) == "ready"
    near.cli("exit", "use", "exit", *(f"--except={each}" for each in excepted))
    near.host.run([*AS_NOBODY, *program, "send", WEB, WEB_4])
    near.cli("exit", "use", "exit", f"--except={remaining}")
    outcomes = receiver.communicate(timeout=30)[0].split()
    near.cli("exit", "use", "exit")
    assert outcomes == [outcome] * 2


def routing_rules(node: Node) -> set[tuple[str, str]]:
    listings = {family: node.host.run(["ip", family, "rule"]).stdout for family in ("-4", "-6")}
    return {(family, line) for family, listing in listings.items() for line in listing.splitlines()}


def test_nothing_leaves_by_another_way_than_the_exit(hosts: Hosts) -> None:
    near, exit_node = hosts.near, hosts.exit_node
    before, user = hosts.seen(), hosts.busy_user()
    ip(near.host, "route", "add", "2000::/3", "via", GATE)
    ip4(near.host, f"route add 0.0.0.0/1 via {GATE_4}", f"route add 128.0.0.0/1 via {GATE_4}")
    assert hosts.is_online(), "a router has announced a route to the whole internet"
    near.kill9()
    assert hosts.is_online()
    complete = routing_rules(near)
    ip(near.host, "rule", "flush", "proto", str(PROTOCOL))
    ip4(near.host, f"rule flush proto {PROTOCOL}")
    assert hosts.is_offline(), "systemd-networkd has removed the rules, and no daemon brings them back"
    near.start()
    # While the table of nftables marks the packets, the first routing rule is enough for pings.
    wait_for_value("the routing rules that are still missing", lambda: complete - routing_rules(near), set(), 20)
    wait_for("the exit works again", partial(hosts.is_online, 1), 20)
    near.kill9()
    remove_all_tables(near.host)
    for target in (WEB, WEB_4):
        wait_for("routing alone takes packets to the exit", partial(pings, near.host, target), 10)
    near.host.run(["dig", "+time=1", "+tries=1", "who.test", f"@{GATE_4}"], check=False)
    assert hosts.seen() == before
    near.start()
    wait_for("the daemon brings the tables back", partial(hosts.is_online, 1), 20)
    near.stop(signal.SIGTERM)
    assert hosts.is_online(), "an upgrade ends the daemon and starts the next one"
    near.start()
    assert hosts.is_online()

    ip(exit_node.host, "link", "set", "eth0", "down")
    assert hosts.is_offline()
    assert not hosts.resolves()
    wait_for("the reason is shown", lambda: near.problems() == ["exit-gone"], 30)
    assert hosts.is_offline()
    user.communicate(b"\n", 10)
    assert hosts.seen() == before
    for own in (OWN, OWN_4):
        wait_for("a ping from outside is answered without an exit", partial(pings, hosts.web, own), 10)
    near.call("exit", use=True, node="", or_direct=True)
    wait_for("traffic leaves directly", partial(hosts.is_online, 1), 20)
    assert hosts.busy_user().communicate(b"\n", 10)[0] == b"", "connections work without the exit"
    wait_for("no problem is left", lambda: near.problems() == [], 10)
    near.call("exit", use=True, node="", or_direct=False)
    wait_for("no traffic leaves any more", hosts.is_offline, 20)


def test_an_exit_can_be_left_without_a_daemon_and_nothing_stays(hosts: Hosts) -> None:
    near = hosts.near
    near.stop()
    assert hosts.is_offline(), "it outlives the daemon"
    for own in (OWN, OWN_4):
        wait_for("a ping from outside is answered without a daemon", partial(pings, hosts.web, own), 10)
    near.host.run(["nft", "flush", "ruleset"])
    near.host.run(["nft", "-f", "state/exit.nft"])
    assert hosts.is_offline(), "at boot"
    assert "exit off" in near.cli("status", check=False).stderr
    near.cli("exit", "off", "--config", "node.yaml")
    assert hosts.is_online()
    # After an earlier test's SIGTERM, a process waits for ten seconds before it cleans up.
    wait_for_value("nothing is left", partial(left_over, near), [], 20)
