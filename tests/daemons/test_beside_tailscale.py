"""The promises of docs/guides/from-tailscale.md for running both overlays, beside an imitation of Tailscale."""

import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from scenarios.real.hosts import Host, World
from tests.daemons.emulated_internet import WEB_4, make_internet, serve
from tests.daemons.host_resolvers import own_resolvers, sh
from tests.daemons.lans import plug
from tests.daemons.tailnet import DOMAIN, INTERFACE, Tailnet, addresses
from tests.helpers.left_out import need
from tests.helpers.nodes import PATIENCE, Node, make_world, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.slow
OFFICE, PRINTER = "192.168.7.0/24", "192.168.7.20"
SERVER_IN_OFFICE, OLD_IN_OFFICE = "192.168.7.1", "192.168.7.2"
ECHO = """
import socket
with socket.socket(type=socket.SOCK_DGRAM) as echo:
    echo.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, 0x80000)
    echo.bind(("", 41642))
    while True:
        echo.sendto(*echo.recvfrom(1))
"""
"""Has a socket like Tailscale's: marked, not connected, and on an ephemeral port."""
CALL = """
import socket, sys
with socket.socket(type=socket.SOCK_DGRAM) as caller:
    caller.bind(("", 41642))
    caller.settimeout(2)
    caller.sendto(b"x", (sys.argv[1], 41642))
    print(caller.recvfrom(1)[1][0], end="")
"""


def public(host: Host) -> str:
    return f"203.0.113.{4 * host.number + 2}"


def connect(host: Host, internet: Host) -> None:
    """Give a host an uplink of its own, without IPv6."""
    gateway = f"203.0.113.{4 * host.number + 1}"
    sh(internet, f"ip address add {gateway}/30 dev eth0")
    sh(host, f"ip address flush dev eth0 scope global; ip address add {public(host)}/30 dev eth0")
    sh(host, f"ip route add default via {gateway}; echo 127.0.0.1 localhost >hosts; mount --bind hosts /etc/hosts")
    own_resolvers(host, WEB_4)


def seen_as(host: Host, address: str) -> str | None:
    """The source address that the web server at `address` sees. None if it does not answer."""
    url = f"http://[{address}]" if ":" in address else f"http://{address}"
    page = host.run(["curl", "-s", "--noproxy", "*", "-m", f"{2 * PATIENCE:g}", url], check=False).stdout
    return page.split()[-1] if page else None


def wait_until_seen_as(host: Host, address: str, source: str | None) -> None:
    wait_for_value(f"the source that {address} sees of {host.name}", lambda: seen_as(host, address), source, 30)


def wait_until_resolved(host: Host, name: str, address: str | None) -> None:
    def resolve() -> str | None:
        return next(iter(host.run(["getent", "ahostsv4", name], check=False).stdout.split()), None)

    wait_for_value(f"the address of {name}", resolve, address, 30)


class Migration:
    """`server` and `laptop` are in both overlays, and `old` only in the tailnet. `server` and `old` are in the office
    of a printer, and route for the tailnet. Each machine has a web server."""

    def __init__(self, world: World) -> None:
        need("curl", "getent")
        internet = make_internet(world)
        sh(internet, "sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0")
        sh(internet, "sysctl -qw net.ipv4.conf.eth0.send_redirects=0")
        self.server, self.laptop = self.nodes = [
            Node(world.host(name), world.wireguard(), publicEndpoint=None, hostsFile="/etc/hosts")
            for name in ("server", "laptop")
        ]
        self.old, printer = world.host("old"), world.host("printer")
        self.machines = (self.server.host, self.laptop.host, self.old)
        for host in self.machines:
            connect(host, internet)
        for host in (*self.machines, printer):
            serve(host)
        for host, address in ((self.server.host, SERVER_IN_OFFICE), (self.old, OLD_IN_OFFICE), (printer, PRINTER)):
            plug(world, host, f"{address}/24")
        for host in (self.server.host, self.old):
            sh(host, "sysctl -qw net.ipv4.ip_forward=1")
        self.tailnet = Tailnet({host: public(host) for host in self.machines}, upstream_dns=WEB_4)

    def start_tailnet(self) -> None:
        for host in self.machines:
            self.tailnet.up(host)

    def start_mesh(self) -> None:
        start_mesh(self.nodes, "home")
        self.server.call("set-ipv4", mesh="home", range="10.20.0.0/16")

    def ipv4(self, node: Node) -> str:
        return node.ipv4_of("home", node.name)

    def wait_for_mesh(self) -> None:
        for one, other in (self.nodes, reversed(self.nodes)):
            wait_until_seen_as(one.host, self.ipv4(other), self.ipv4(one))
            wait_until_seen_as(one.host, other.address("home"), one.address("home"))

    def wait_for_tailnet(self) -> None:
        for other in (self.server.host, self.old):
            for own, address in zip(addresses(self.laptop.host), addresses(other), strict=True):
                wait_until_seen_as(self.laptop.host, address, own)
                wait_until_seen_as(other, own, address)

    def wait_for_both(self) -> None:
        self.wait_for_mesh()
        self.wait_for_tailnet()
        wait_for_value("the problems", lambda: self.server.problems() + self.laptop.problems(), [], 30)

    def published(self) -> list[str]:
        """The hosts of all endpoints that the members publish."""
        rows = self.server.members("home").values()
        return sorted(endpoint.rpartition(":")[0] for row in rows for endpoint in row["endpoints"])

    def assert_that_only_uplinks_are_published(self) -> None:
        assert self.published() == sorted(public(node.host) for node in self.nodes)

    @contextmanager
    def routed_by_tailnet(self, router: Host, *prefixes: str) -> Iterator[None]:
        self.tailnet.route(self.laptop.host, router, *prefixes)
        try:
            yield
        finally:
            self.tailnet.unroute(self.laptop.host, router, *prefixes)

    def using_exit_of_tailnet(self, router: Host):
        """Tailscale also takes the traffic to the host's own LAN."""
        lan = f"203.0.113.{4 * self.laptop.host.number}/30"
        return self.routed_by_tailnet(router, "0.0.0.0/0", "::/0", lan)

    @contextmanager
    def using_exit_of_mesh(self, *options: str) -> Iterator[None]:
        self.server.call("exit", offer=True)
        wait_for("it uses the exit", lambda: self.laptop.cli("exit", "use", *options, check=False).returncode == 0, 30)
        try:
            with self.tailnet.without_direct_datagrams(self.laptop.host):
                wait_until_seen_as(self.laptop.host, WEB_4, public(self.server.host))
                yield
        finally:
            self.laptop.cli("exit", "off")


@pytest.fixture(scope="module")
def both(world):
    migration = Migration(world)
    migration.start_tailnet()
    migration.start_mesh()
    migration.wait_for_both()
    return migration


def test_the_mesh_does_not_run_over_the_tailnet(both):
    both.assert_that_only_uplinks_are_published()
    for one, other in (both.nodes, reversed(both.nodes)):
        assert f"\t{public(other.host)}:" in one.host.run(["wg", "show", "smeg-home", "endpoints"]).stdout


def test_the_names_of_both_resolve_and_short_names_stay_with_tailscale(both):
    host, in_tailnet = both.laptop.host, addresses(both.server.host)[0]
    wait_until_resolved(host, "server.home.smeg", both.ipv4(both.server))
    wait_until_resolved(host, f"server.{DOMAIN}", in_tailnet)
    wait_until_resolved(host, "server", in_tailnet)
    wait_until_resolved(host, "www.test", WEB_4)


@pytest.mark.long
def test_tailscale_may_start_second():
    with make_world() as world:
        migration = Migration(world)
        migration.start_mesh()
        migration.wait_for_mesh()
        wait_until_resolved(migration.laptop.host, "server", migration.ipv4(migration.server))
        migration.start_tailnet()
        migration.wait_for_both()
        migration.assert_that_only_uplinks_are_published()
        wait_until_resolved(migration.laptop.host, "server", migration.ipv4(migration.server))


@pytest.mark.long
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGUSR1], ids=["stop", "restart"])
def test_the_tailnet_works_while_smegmesh_restarts(both, number):
    both.laptop.stop(number)
    both.wait_for_tailnet()
    both.laptop.start()
    both.wait_for_both()
    both.assert_that_only_uplinks_are_published()


@pytest.mark.long
def test_the_mesh_works_while_tailscale_restarts(both):
    both.tailnet.down(both.laptop.host)
    both.wait_for_mesh()
    both.tailnet.up(both.laptop.host)
    both.wait_for_both()
    both.assert_that_only_uplinks_are_published()


@pytest.mark.long
def test_a_subnet_of_both_is_reached_through_tailscale_until_that_drops_its_route(both):
    laptop = both.laptop
    both.server.cli("share", OFFICE)
    wait_until_seen_as(laptop.host, PRINTER, SERVER_IN_OFFICE)
    for router, source in ((both.old, OLD_IN_OFFICE), (both.server.host, SERVER_IN_OFFICE)):
        with both.routed_by_tailnet(router, OFFICE):
            wait_until_seen_as(laptop.host, PRINTER, source)
            wait_for_value("the problems", laptop.problems, ["misrouted"], 30)
            assert INTERFACE in laptop.call("status")["problems"][0]["message"]
        wait_until_seen_as(laptop.host, PRINTER, SERVER_IN_OFFICE)
        both.wait_for_both()


@pytest.mark.long
@pytest.mark.parametrize("router", ["old", "server"])
def test_the_mesh_works_beside_an_exit_node_of_tailscale(both, world, router):
    laptop, exit_node = both.laptop, world.hosts[router]
    both.server.cli("share", OFFICE)
    both.server.call("exit", offer=True)
    with both.using_exit_of_tailnet(exit_node):
        wait_until_seen_as(laptop.host, WEB_4, public(exit_node))
        both.wait_for_both()
        laptop.stop()
        laptop.start()
        both.wait_for_both()
        both.assert_that_only_uplinks_are_published()
        wait_until_seen_as(laptop.host, PRINTER, SERVER_IN_OFFICE)
        refused = laptop.cli("exit", "use", check=False)
        assert (refused.returncode, INTERFACE in refused.stderr) == (1, True)
    both.wait_for_both()


@pytest.mark.long
def test_the_tailnet_works_through_an_exit_node_of_the_mesh(both):
    with both.using_exit_of_mesh():
        both.wait_for_both()
        assert f"\t{public(both.server.host)}:" in both.old.run(["wg", "show", INTERFACE, "endpoints"]).stdout
        assert public(both.laptop.host) not in both.old.run(["wg", "show", INTERFACE, "endpoints"]).stdout
        wait_until_resolved(both.laptop.host, "www.test", WEB_4)
        wait_until_resolved(both.laptop.host, f"old.{DOMAIN}", addresses(both.old)[0])
    both.wait_for_both()


@pytest.mark.long
def test_a_machine_that_keeps_calling_directly_is_answered_through_the_exit_node(both):
    laptop = both.laptop.host

    def answers_from() -> str:
        return both.old.run([sys.executable, "-c", CALL, public(laptop)], check=False).stdout

    laptop.start([sys.executable, "-c", ECHO])
    wait_for_value("the source of the answer", answers_from, public(laptop), 30)
    with both.using_exit_of_mesh():
        wait_for_value("the source of the answer", answers_from, public(both.server.host), 30)
    wait_for_value("the source of the answer", answers_from, public(laptop), 30)


@pytest.mark.long
def test_magic_dns_needs_local_names_if_the_exit_node_is_outside_the_tailnet(both):
    name, address = f"old.{DOMAIN}", addresses(both.old)[0]
    both.tailnet.down(both.server.host)
    try:
        with both.using_exit_of_mesh():
            wait_until_resolved(both.laptop.host, name, WEB_4)  # The internet's answer for all of `.test`.
        with both.using_exit_of_mesh("--local-names"):
            wait_until_resolved(both.laptop.host, name, address)
    finally:
        both.tailnet.up(both.server.host)
    both.wait_for_both()


@pytest.mark.long
def test_the_kill_switch_holds_for_tailscale_and_for_its_exit_node(both):
    laptop = both.laptop
    with both.using_exit_of_mesh():
        with both.using_exit_of_tailnet(both.old):
            wait_for_value("the problems", laptop.problems, ["exit-diverted"], 30)
            assert seen_as(laptop.host, WEB_4) in (None, public(both.server.host))
        both.wait_for_both()

        both.server.stop()
        assert seen_as(laptop.host, WEB_4) is None
        assert seen_as(laptop.host, addresses(both.old)[0]) is None
        both.server.start()
        wait_until_seen_as(laptop.host, WEB_4, public(both.server.host))
    both.wait_for_both()


@pytest.mark.long
def test_access_rules_limit_the_mesh_but_not_the_tailnet(both):
    laptop, server = both.laptop, both.server
    server.cli_in_process("rules", "apply", "-", "--yes", input="allow:\n  - {from: server, to: laptop}\n")
    try:
        wait_until_seen_as(laptop.host, both.ipv4(server), None)
        assert seen_as(laptop.host, server.address("home")) is None
        wait_until_seen_as(server.host, both.ipv4(laptop), both.ipv4(server))
        both.wait_for_tailnet()
    finally:
        server.cli_in_process("rules", "apply", "-", "--yes", input="allow:\n  - {from: all}\n")
    both.wait_for_both()


@pytest.mark.long
def test_a_machine_in_both_does_not_let_the_tailnet_into_the_mesh(both):
    targets = [both.ipv4(node) for node in both.nodes]
    both.tailnet.route(both.old, both.server.host, PRINTER, *targets)
    try:
        wait_until_seen_as(both.old, PRINTER, SERVER_IN_OFFICE)
        assert [seen_as(both.old, each) for each in targets] == [None, None]
    finally:
        both.tailnet.unroute(both.old, both.server.host, PRINTER, *targets)


@pytest.mark.long
def test_a_short_name_moves_to_the_mesh_when_tailscale_is_removed_but_not_while_it_is_down(both):
    laptop = both.laptop
    both.tailnet.down(laptop.host)
    try:
        laptop.stop()
        laptop.start()
        wait_until_resolved(laptop.host, "server.home.smeg", both.ipv4(both.server))
        wait_until_resolved(laptop.host, "server", None)
        both.tailnet.uninstall(laptop.host)
        wait_until_resolved(laptop.host, "server", both.ipv4(both.server))
    finally:
        both.tailnet.install(laptop.host)
        both.tailnet.up(laptop.host)
