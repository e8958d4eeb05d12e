"""Four peers with WireGuard in the kernel, on lines that netem makes slow, lossy, out of order, or narrow and full.

Each line is used for some minutes, so `make test-kernel` gives these tests the quick clock.
"""

from __future__ import annotations

import re
import sys
from collections import Counter
from dataclasses import dataclass
from functools import partial

import pytest

from scenarios.real.hosts import World
from tests.left_out import need
from tests.nodes import Node, make_world, start_mesh, wait_for, wait_for_value, wait_until_all_alive

pytestmark = [pytest.mark.kernel, pytest.mark.timeout(1200)]

MESH = "home"
SECONDS = 150
SLOW, LOSSY, REORDERING = "delay 300ms 100ms", "loss 10%", "delay 20ms reorder 25%"
NARROW = "rate 256kbit limit 64"
"""A packet waits for 3 s when the queue is full."""
LINES = {
    "slow": (SLOW, ""),
    "lossy": (LOSSY, ""),
    "reordering": (REORDERING, ""),
    "narrow": ("", NARROW),
    "all": (f"{SLOW} {LOSSY} reorder 5%", NARROW),
}
"""The options of netem for the packets to each host, and for both directions of the last host's line."""
UPLOAD_BYTES = 100_000
"""The least that an upload has to deliver in `SECONDS`, on any line."""
_SINK = """
import socket
connection, _ = socket.create_server(("::", 5001), family=socket.AF_INET6).accept()
while received := connection.recv(65536):
    print(len(received), flush=True)
"""


@dataclass(frozen=True)
class Use:
    """The results of using a line."""

    answered: dict[str, int]
    """By host: the answers to its pings, of which it sent one in 2 s."""
    uploaded: int
    events: list[tuple[str, dict[str, str]]]
    """The events of all daemons, each with the name of its host."""


@pytest.fixture(scope="module", params=LINES)
def line(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(scope="module")
def world(line: str):
    need("tc")
    with make_world() as made:
        yield made


@pytest.fixture(scope="module")
def nodes(world: World) -> list[Node]:
    """They have the default role and intervals, because these decide what a daemon makes of a bad line."""
    made = [Node(world.host(name), "kernel", role=None, heartBeatInterval=None) for name in ("a", "b", "c", "d")]
    start_mesh(made, MESH)
    wait_until_healthy(made)
    return made


def neighbours(nodes: list[Node]) -> list[tuple[Node, Node]]:
    return list(zip(nodes, [*nodes[1:], nodes[0]], strict=True))


def wait_until_healthy(nodes: list[Node]) -> None:
    wait_until_all_alive(nodes, MESH)
    for one, other in neighbours(nodes):
        wait_for(f"{one.name} pings {other.name}", partial(one.pings, other.address(MESH)), 20)
    for node in nodes:
        wait_for_value(f"the problems of {node.name}", node.problems, [], 20)


@pytest.fixture(scope="module")
def use(world: World, nodes: list[Node], line: str) -> Use:
    """Each host pings the next, and the last one uploads as much as it can. Afterwards the lines are good again."""
    (everybody, last_only), first, last = LINES[line], nodes[0], nodes[-1]
    sink = first.host.start([sys.executable, "-IS", "-c", _SINK], log=first.host.folder / "sink.log")
    wait_for("the sink listens", lambda: ":1389 " in first.host.counters("tcp6"), 10)
    addresses = {node.name: node.address(MESH) for node in nodes}
    before = {node.name: node.call("events") for node in nodes}
    for node in nodes:
        options = f"{everybody} {last_only if node is last else ''}".split()
        world.run(["tc", "qdisc", "add", "dev", node.host.link, "root", "netem", *options]).check_returncode()
    last.host.run(["tc", "qdisc", "add", "dev", "eth0", "root", "netem", *(last_only or "rate 2mbit").split()])

    upload = last.host.start(["bash", "-c", f"exec cat /dev/zero >/dev/tcp/{addresses[first.name]}/5001"])
    pings = {
        one.name: one.host.start(["ping", "-n", "-i2", f"-w{SECONDS}", addresses[other.name]])
        for one, other in neighbours(nodes)
    }
    for ping in pings.values():
        ping.wait(2 * SECONDS)
    upload.kill9()
    events = [
        (node.name, event)
        for node in nodes
        for event in node.call("events", run=before[node.name]["run"], since=before[node.name]["next"])["events"]
    ]

    for node in nodes:
        world.run(["tc", "qdisc", "delete", "dev", node.host.link, "root"]).check_returncode()
    last.host.run(["tc", "qdisc", "delete", "dev", "eth0", "root"])
    answered = {
        name: len(set(re.findall(r"icmp_seq=(\d+) ttl=", each.log.read_text()))) for name, each in pings.items()
    }
    return Use(answered, sum(map(int, sink.log.read_text().split())), events)


def test_packets_get_through_and_all_is_healthy_when_the_line_is_good_again(nodes: list[Node], use: Use) -> None:
    print(use.answered, use.uploaded)
    assert min(use.answered.values()) >= SECONDS / 2 / 4, "a quarter of the pings of each host is answered"
    assert use.uploaded >= UPLOAD_BYTES
    wait_until_healthy(nodes)


def test_no_member_is_called_dead_and_no_path_keeps_changing(use: Use) -> None:
    dead = [f"{host}: {event['name']}" for host, event in use.events if event["kind"] in ("pruned", "daemon-down")]
    changes = Counter(f"{host} to {event['name']}" for host, event in use.events if event["kind"] == "path")
    print(dead, changes, Counter((e["kind"], e["code"]) for _, e in use.events))
    assert (dead, {path: count for path, count in changes.items() if count > 2}) == ([], {})
