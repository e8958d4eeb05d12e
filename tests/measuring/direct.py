"""Compares a direct tunnel between two peers with a bare one: the same wireguard-go, MTU and address families."""

import time
from collections.abc import Iterator
from functools import partial
from statistics import median
from typing import Literal

from scenarios.real.hosts import Host, World
from smeg.edges.wireguard.programs import DEFAULT_NAME, choose_program
from tests.helpers.nodes import Node, start_mesh
from tests.measuring.processes import processor_seconds, speed
from tests.measuring.watching import wait_until

SECONDS = 3


def bare_tunnel(hosts: list[Host], family: Literal[4, 6]) -> str:
    """Returns the address of the second host."""
    secrets = [host.run(["wg", "genkey"]).stdout for host in hosts]
    keys = [hosts[0].run(["wg", "pubkey"], input=secret).stdout.strip() for secret in secrets]
    for number, host in enumerate(hosts):
        host.start([choose_program(DEFAULT_NAME), "-f", "bare"])
        wait_until(partial(_is_running, host), "it runs")
        other = hosts[1 - number].address(family)
        peer = f"peer {keys[1 - number]} allowed-ips fd00::/64 endpoint {f'[{other}]' if family == 6 else other}:51820"
        host.run(f"wg set bare private-key /dev/stdin listen-port 51820 {peer}".split(), input=secrets[number])
        host.run(["sh", "-ec", f"ip address add fd00::{number + 1}/64 dev bare; ip link set bare mtu 1420 up"])
    return "fd00::2"


def _is_running(host: Host) -> bool:
    return host.run(["wg", "show", "bare"], check=False).returncode == 0


def measure(rounds: int) -> Iterator[tuple[str, str]]:
    for members in (2, 5):
        yield from ((f"{members} members: {row}", value) for row, value in _compare(members, rounds))


def _compare(members: int, rounds: int) -> Iterator[tuple[str, str]]:
    """The first round begins as soon as the tunnel works."""
    with World() as world:
        nodes = [Node(world.host(f"peer{number}"), "userspace", heartBeatInterval=None) for number in range(members)]
        start_mesh(nodes, "home")
        one, other = nodes[-2:]
        wait_until(lambda: one.pings(other.address("home")), "the tunnel works")
        family: Literal[4, 6] = 6 if "[" in one.host.run(["wg", "show", "smeg-home", "endpoints"]).stdout else 4
        bare = [world.host(name) for name in ("one", "other")]
        tunnels = {
            "smegmesh": (one.host, other.host, other.address("home")),
            "bare": (bare[0], bare[1], bare_tunnel(bare, family)),
        }
        rates: dict[str, list[float]] = {name: [] for name in tunnels}
        daemons_before, started = _daemon_seconds(nodes), time.monotonic()
        for number in range(rounds):
            for name in sorted(tunnels, reverse=bool(number % 2)):
                rates[name].append(speed(*tunnels[name], SECONDS))
        busy = (_daemon_seconds(nodes) - daemons_before) / (time.monotonic() - started)
        yield from ((name, f"{median(each):.0f} Mbit/s") for name, each in rates.items())
        ratios = [ours / theirs for ours, theirs in zip(*rates.values(), strict=True)]
        yield "ratio in each round", f"median {median(ratios):.2f}, from {min(ratios):.2f} to {max(ratios):.2f}"
        yield "all daemons meanwhile", f"{busy:.1%} of a core"


def _daemon_seconds(nodes: list[Node]) -> float:
    return sum(processor_seconds(node.daemon.pid) for node in nodes if node.daemon)
