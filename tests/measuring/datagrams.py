"""Measures what the nftables tables of two members without access rules add to the CPU time of a UDP datagram."""

import json
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from scenarios.real.hosts import Host, World
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import Node, form_mesh
from tests.measuring.checkouts import compared
from tests.measuring.datagram_loops import LAN, TUNNEL, Setup, time_echoes
from tests.measuring.watching import wait_until
from tests.released.kept import NEWEST
from tests.released.programs import install, launcher

TODAY, RELEASE, BARE = "today", "the last release", "bare"
WAYS = {LAN: "unrelated to the mesh", TUNNEL: "inside the mesh"}


def measure(rounds: int) -> Iterator[tuple[str, str]]:
    with World() as world, TemporaryDirectory() as folder:
        pairs = {
            TODAY: _two_members(world, "new", []),
            RELEASE: _two_members(world, "old", launcher(install(NEWEST, Path(folder)))),
        }
        pairs[BARE] = [Setup("", each.addresses) for each in pairs[TODAY]]
        seconds = call_on(world.host("timer"), time_echoes, pairs, rounds, timeout=60 + rounds)

    for link, version in pairs[BARE][0].addresses:
        bare = seconds[BARE, link, version]
        today, release = (_median_ratio(seconds[name, link, version], bare) for name in (TODAY, RELEASE))
        row = f"IPv{version}, {WAYS[link]}, as a multiple of {median(bare) * 1e6:.1f} µs between bare hosts"
        yield row, compared(today, release, "{:.2f}", RELEASE)


def _median_ratio(ours: list[float], bare: list[float]) -> float:
    return median(one / other for one, other in zip(ours, bare, strict=True))


def _two_members(world: World, name: str, command: list[str]) -> list[Setup]:
    nodes = [Node(world.host(f"{name}{number}"), "userspace") for number in range(2)]
    for node in nodes:
        node.start(*command)
    form_mesh(nodes, "home")
    for node in nodes:
        wait_until(partial(_is_set_up, node.host), "it has its addresses and tables")
    wait_until(partial(nodes[0].pings, nodes[1].address("home")), "the tunnel works")
    setups = [Setup(_ruleset(node.host), _addresses(node.host)) for node in nodes]
    for node in nodes:
        node.stop()
    return setups


def _is_set_up(host: Host) -> bool:
    ruleset = _ruleset(host)
    has_tables = all(each in ruleset for each in ("count_input_passed", "unseen_own", "passed_input_hook"))
    return has_tables and (TUNNEL, 6) in _addresses(host)


def _ruleset(host: Host) -> str:
    return host.run(["nft", "list", "ruleset"]).stdout


def _addresses(host: Host) -> dict[tuple[str, int], str]:
    found = {}
    for link in json.loads(host.run(["ip", "-json", "address"]).stdout):
        for each in link["addr_info"]:
            if link["ifname"] in WAYS and each["scope"] == "global":
                version, length = (4, 16) if each["family"] == "inet" else (6, 64)
                found[link["ifname"], version] = f"{each['local']}/{length}"
    return found
