"""Four meshes in a ring, joined by bridges: real daemons, real WireGuard, real packets from end to end.

When the bridge on the short path dies, packets take the long one, and none ever goes in a loop.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from scenarios.real.hosts import Host, Process, World
from tests.daemons.capture import OURS, READY, Seen
from tests.daemons.real_meshes import SETTLES, SOON, Meshes
from tests.nodes import make_world, wait_for

ROOT = Path(__file__).parents[2]
RING = {"east": ("a", "se", "ne"), "north": ("n", "ne", "nw"), "west": ("nw", "sw"), "south": ("sw", "se")}
SHORT, LONG = ["ne"], ["se", "sw", "nw"]
SITE, SERVER = "2001:db8:1::/48", "2001:db8:1::80"
"""The network behind n, and the address of a server in it."""
OFTEN = 0.05
"""seconds between two pings, while the path changes."""
HELD = 1.0
"""seconds for which a bridge has no route before it takes a longer one."""


class Watched:
    """Hosts with a capture on each."""

    def __init__(self, hosts: Mapping[str, Host]) -> None:
        self._taps: dict[str, Process] = {}
        for name, host in hosts.items():
            argv = [sys.executable, "-m", "tests.daemons.capture"]
            self._taps[name] = host.start(argv, env={"PYTHONPATH": str(ROOT)}, log=host.folder / "capture.log")
        for name, tap in self._taps.items():
            wait_for(f"{name} captures", lambda tap=tap: tap.log.read_text().startswith(READY), 20)  # type: ignore[misc]

    def seen(self, name: str) -> list[Seen]:
        assert self._taps[name].running
        return Seen.read(self._taps[name].log.read_text())

    def circles(self) -> list[str]:
        """Signs of loops: packets that passed an interface twice in the same direction, and packets whose hop limit ran
        out."""
        found: list[str] = []
        for name in self._taps:
            seen = self.seen(name)
            twice = Counter(one.passage for one in seen)
            found += [f"{name}: {passage}" for passage, times in twice.items() if times > 1]
            found += [f"{name}: {one}" for one in seen if one.kind == "exceeded"]
        return found


def why(meshes: Meshes, address: str) -> Mapping[str, Any]:
    """The answer of `smeg-cli why` on the node `a`."""
    answer: Mapping[str, Any] = meshes.nodes["a"].call("why", destination=address)
    return answer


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
        watched = Watched(hosts)
        one.run(["ping", "-c1", "-W1", "2001:db8::1"], check=False)
        wait_for("the capture shows it", lambda: any("'request'" in each for each in watched.circles()), 10)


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
    meshes, watched = ring, Watched({name: node.host for name, node in ring.nodes.items()})
    end = meshes.home("n")
    meshes.wait_for_steps("a", end, [*SHORT, end])
    meshes.wait_for_steps("n", meshes.home("a"), [*SHORT, meshes.home("a")])
    meshes.all_reached(("a", "n"), SOON)
    streams = [meshes.stream("a", end, OFTEN), meshes.stream("n", meshes.home("a"), OFTEN)]

    meshes.power_off(*SHORT)
    took = meshes.reached("a", "n", (SOON + HELD))
    print(f"\nreached by the long way {took:.1f} s after the short one had died")
    meshes.wait_for_steps("a", end, [*LONG, end])
    reply = "reply", meshes.home("a")
    wait_for("answers take it, too", lambda: reply in {(one.kind, one.destination) for one in watched.seen("sw")}, SOON)

    meshes.power_off("sw")
    took = wait_for("a knows that n is not reached", lambda: not why(meshes, end)["reached"], SOON)
    print(f"\nknown {took:.1f} s after the last path had ended")
    wait_for("it names the reason", lambda: "no member" in why(meshes, end)["problem"], SOON)
    meshes.reached("a", "se", SOON)

    meshes.power_on("sw", *SHORT)
    took = meshes.wait_for_steps("a", end, [*SHORT, end])
    meshes.reached("a", "n", SETTLES)
    print(f"the short way is taken again {took:.1f} s after its bridge had been started")

    lost = [len(stream.lost()) for stream in streams]
    print(f"{lost} packets lost in each direction, one sent every {OFTEN} s")
    counted = sum(len(watched.seen(name)) for name in meshes.nodes)
    assert counted > 100, "captures see something"
    print(f"{counted} passages captured")
    assert watched.circles() == []
