"""Three meshes in a ring, joined by bridges: real daemons, real WireGuard, real packets from end to end.

When the bridge on the short path dies, packets take the long one, and none ever goes in a loop. A bridge whose
packet filter drops what it forwards adds rules that let the meshes through.
"""

from collections.abc import Iterator

import pytest

from scenarios.real.hosts import World
from tests.daemons.capture import OURS
from tests.daemons.captures import Captures
from tests.daemons.pings import Pings
from tests.daemons.real_meshes import SETTLES, SOON, Meshes
from tests.helpers.nodes import make_world, wait_for, wait_for_value

pytestmark = pytest.mark.slow

RING = {"east": ("a", "se", "ne"), "north": ("n", "ne", "sw"), "south": ("sw", "se")}
SHORT = ["ne"]
LONG = ["se", "sw"]
SITE, SERVER = "2001:db8:1::/48", "2001:db8:1::80"
"""The network behind n, and the address of a server in it."""
FIREWALL = """
flush ruleset
table inet filter {
  chain forward {
    type filter hook forward priority 0; policy accept;
    ct state established,related accept
    tcp dport 22 accept
    reject
  }
}
"""
BEFORE_REGULAR_CHECK = 12.0
"""In seconds. The regular check of the daemon would take longer."""
HELD = 1.0
"""Seconds for which a bridge has no route before it takes a longer one."""


@pytest.fixture(scope="module")
def ring() -> Iterator[Meshes]:
    with make_world() as world:
        made = Meshes(world, RING, keys={"n": {"advertise": SITE, "forwarding": "host"}}, invite={"prefixes": [SITE]})
        put_behind(world, made)
        made.form()
        made.all_reached(("a", "n"), SETTLES)
        yield made


def put_behind(world: World, meshes: Meshes) -> None:
    """Connect a server that has no daemon, and reaches members only through n."""
    server, router = world.host("server"), meshes.nodes["n"].host
    server.run(["ip", "address", "add", f"{SERVER}/128", "dev", "lo"])
    router.run(["ip", "-6", "route", "add", SITE, "via", str(server.address(6))])
    server.run(["ip", "-6", "route", "add", "fc00::/7", "via", str(router.address(6)), "src", SERVER])


def test_the_captures_show_a_loop() -> None:
    with make_world() as world:
        hosts = {name: world.host(name) for name in ("one", "other")}
        one, other = hosts.values()
        for host in (one, other):
            host.run(["ip", "link", "set", "eth0", "down"])
            host.run(["ip", "link", "set", "eth0", "name", f"{OURS}0", "up"])
            host.run(["ip", "address", "replace", f"{host.address(6)}/64", "dev", f"{OURS}0", "nodad"])
            host.run(["sysctl", "-qw", "net.ipv6.conf.all.forwarding=1"])
        for host, to in ((one, other), (other, one)):
            host.run(["ip", "-6", "route", "add", "2001:db8::/32", "via", str(to.address(6))])
        captures = Captures(hosts)
        one.run(["ping", "-c1", "-W1", "2001:db8::1"], check=False)
        wait_for("the capture shows it", lambda: any("'request'" in each for each in captures.loops()), 10)


def test_all_reach_each_other_at_each_address(ring: Meshes) -> None:
    ring.all_reached(ring.nodes, SETTLES)
    for (mesh, name), address in ring.addresses.items():
        for one in {"a", "n"} - {name}:
            wait_for(f"{one} pings {name} in {mesh}", lambda one=one, to=address: ring.pings(one, to), 10)  # type: ignore[misc]


def test_all_reach_a_server_behind_a_member_and_why_and_traceroute_name_the_hops(ring: Meshes) -> None:
    for name in ring.nodes:
        wait_for(f"{name} pings the server", lambda name=name: ring.pings(name, SERVER), SETTLES)  # type: ignore[misc]
    ring.wait_for_steps("a", SERVER, [*SHORT, "n", SERVER])
    ring.wait_for_hops("a", SERVER, [*SHORT, "n", SERVER])


def test_packets_as_large_as_the_interface_takes_go_all_the_way(ring: Meshes) -> None:
    (interface,) = ring.nodes["a"].interfaces()
    mtu = int(ring.nodes["a"].host.run(["cat", f"/sys/class/net/{interface}/mtu"]).stdout)
    argv = ["ping", "-n", "-c1", "-W2", "-M", "do", "-s", str(mtu - 48), ring.home("n")]
    wait_for("a full packet is answered", lambda: ring.nodes["a"].host.run(argv, check=False).returncode == 0, 10)


def test_traffic_takes_the_long_path_while_the_short_one_is_dead_and_never_loops(
    ring: Meshes,
) -> None:
    captures = Captures({name: node.host for name, node in ring.nodes.items()})
    start, end = ring.home("a"), ring.home("n")
    ring.wait_for_steps("a", end, [*SHORT, end])
    ring.wait_for_steps("n", start, [*SHORT, start])
    streams = [Pings(ring.nodes["a"].host, end), Pings(ring.nodes["n"].host, start)]

    ring.power_off(*SHORT)
    ring.reached("a", "n", SOON + HELD)
    ring.wait_for_steps("a", end, [*LONG, end])
    reply = "reply", start
    wait_for(
        "answers take it, too", lambda: reply in {(one.kind, one.destination) for one in captures.seen("sw")}, SOON
    )

    ring.power_on(*SHORT)
    ring.wait_for_steps("a", end, [*SHORT, end])
    for stream in streams:
        stream.wait_for_answers()
        stream.stop()
    assert sum(len(captures.seen(name)) for name in ring.nodes) > 100, "the captures work"
    assert captures.loops() == []


@pytest.mark.long
def test_a_bridge_opens_its_packet_filter_after_each_reload_and_no_rule_stays_at_the_end(ring: Meshes) -> None:
    bridge, end = ring.nodes["ne"], ring.home("n")
    ring.power_off("sw")
    ring.wait_for_steps("a", end, [*SHORT, end])

    def own_rules() -> list[str]:
        lines = bridge.host.run(["nft", "list", "ruleset"]).stdout.splitlines()
        return sorted(line.strip() for line in lines if "smegmesh" in line)

    rules = sorted(
        f"meta nfproto ipv6 {rule}"
        for mesh in ring.meshes_of("ne")
        for rule in (
            f'iifname "smeg-*" oifname "smeg-{mesh}" accept comment "smegmesh smeg-{mesh} IPv6 from members"',
            f'iifname "smeg-{mesh}" oifname "smeg-*" accept comment "smegmesh smeg-{mesh} IPv6 to members"',
        )
    )
    for _ in range(2):
        bridge.host.run(["nft", "-f", "-"], input=FIREWALL)
        wait_for_value("the rules", own_rules, rules, BEFORE_REGULAR_CHECK)
    ring.reached("a", "n", SETTLES)
    wait_for_value("the problems", bridge.problems, [], SETTLES)

    bridge.kill9()
    assert own_rules() == rules
    bridge.start()
    ring.reached("a", "n", SETTLES)
    assert own_rules() == rules

    bridge.reconfigure(packetFilter="leave")
    wait_for_value("the rules", own_rules, [], BEFORE_REGULAR_CHECK)
    wait_for_value("the problems", lambda: set(bridge.problems()), {"packet-filter"}, SETTLES)
    assert not ring.pings("a", end)
    bridge.reconfigure(packetFilter="manage")
    ring.reached("a", "n", BEFORE_REGULAR_CHECK)
    bridge.stop()
    assert own_rules() == []

    ring.power_off("ne")
    wait_for("a names the offline bridge", lambda: "ne advertises" in problem_of_path(ring, end), SETTLES)
    ring.reached("a", "se", SOON)


def problem_of_path(ring: Meshes, address: str) -> str:
    """The reason that `smeg-cli why` gives on the node `a` if the address is not reached."""
    return str(ring.nodes["a"].call("why", destination=address).get("problem"))
