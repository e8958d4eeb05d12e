"""Four peers with WireGuard in the kernel, on links that netem makes slow, lossy, out of order, or narrow and full.

Each link is used for some minutes, so `make test-kernel` gives these tests the quick clock.
"""

import re
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import permutations
from typing import NamedTuple

import pytest

from scenarios.real.hosts import World
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, start_mesh, wait_for, wait_for_value, wait_until_all_alive

pytestmark = [pytest.mark.kernel, pytest.mark.timeout(4000)]

MESH = "home"
SECONDS = 150
LOSSY_TURNS = 12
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
LEAST_UPLOADED = 50_000
"""Bytes that an upload has to deliver in `SECONDS`, on any line."""
MOST_UPLOADED = 6_000_000
"""More bytes than the narrow line carries in `SECONDS`."""
_SINK = """
import socket
server = socket.create_server(("::", 5001), family=socket.AF_INET6)
print(0, flush=True)
connection, _ = server.accept()
while received := connection.recv(65536):
    print(len(received), flush=True)
"""


class Use(NamedTuple):
    """The results of using a line."""

    answered: dict[str, int]
    """By host: the answers to its pings, of which it sent one in 2 s."""
    uploaded: int
    events: list[tuple[str, dict[str, str]]]
    """The events of all daemons, each with the name of its host."""


def _is_established(one: Node, other: Node) -> bool:
    """A new tunnel rightly moves if its first handshake is lost. Agreeing on the preshared key may restart it."""
    is_answered = one.pings(other.address(MESH))  # An idle tunnel gets no key.
    return is_answered and one.members(MESH)[other.name].get("preshared_key") in ("agreed", "used")


class Mesh:
    """The peers have the default role and intervals, because these decide what a daemon makes of a bad line."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._nodes = nodes = [Node(world.host(name), "kernel", role=None, heartBeatInterval=None) for name in "abcd"]
        self._neighbours = list(zip(nodes, [*nodes[1:], nodes[0]], strict=True))
        self._uses: dict[tuple[str, int], Use] = {}
        start_mesh(nodes, MESH)
        wait_until_all_alive(nodes, MESH)
        for one, other in permutations(nodes, 2):
            wait_for(f"{one.name} has a tunnel with {other.name}", partial(_is_established, one, other), 40)

    def wait_until_healthy(self) -> None:
        wait_until_all_alive(self._nodes, MESH)
        for one, other in self._neighbours:
            wait_for(f"{one.name} pings {other.name}", partial(one.pings, other.address(MESH)), 40)
        for node in self._nodes:
            wait_for_value(f"the problems of {node.name}", node.problems, [], 40)

    def use(self, line: str, turn: int = 0) -> Use:
        """The result of a turn is kept for other tests. Afterwards the line is good again."""
        if (line, turn) not in self._uses:
            self.wait_until_healthy()
            with self._bad(*LINES[line]):
                self._uses[line, turn] = self._send(f"{line}-{turn}")
        return self._uses[line, turn]

    @contextmanager
    def _bad(self, everybody: str, last_only: str) -> Iterator[None]:
        last = self._nodes[-1]
        queues = [(self._world, node.host.link, f"{everybody} {last_only * (node is last)}") for node in self._nodes]
        queues.append((last.host, "eth0", last_only))
        with ExitStack() as undoing:
            for place, link, options in queues:
                place.run(["tc", "qdisc", "add", "dev", link, "root", "netem", *options.split()]).check_returncode()
                undoing.callback(place.run, ["tc", "qdisc", "delete", "dev", link, "root"])
            yield

    def _send(self, label: str) -> Use:
        """Each host pings the next, and the last one uploads to the first."""
        first, last = self._nodes[0], self._nodes[-1]
        sink = first.host.start([sys.executable, "-IS", "-c", _SINK], log=first.host.folder / f"sink-{label}.log")
        wait_for("the sink listens", lambda: sink.log.read_text() != "", 10)
        before = {node: node.call("events") for node in self._nodes}
        upload = last.host.start(
            ["bash", "-c", f"exec head -c {MOST_UPLOADED} /dev/zero >/dev/tcp/{first.address(MESH)}/5001"]
        )
        pings = {
            one.name: one.host.start(
                ["ping", "-n", "-i2", f"-w{SECONDS}", other.address(MESH)], log=one.host.folder / f"ping-{label}.log"
            )
            for one, other in self._neighbours
        }
        for ping in pings.values():
            ping.wait(2 * SECONDS)
        upload.kill9()
        sink.kill9()
        return Use(
            {name: len(set(re.findall(r"icmp_seq=(\d+) ttl=", each.log.read_text()))) for name, each in pings.items()},
            sum(map(int, sink.log.read_text().split())),
            [
                (node.name, event)
                for node, earlier in before.items()
                for event in node.call("events", run=earlier["run"], since=earlier["next"])["events"]
            ],
        )


@pytest.fixture(scope="module")
def mesh(world: World) -> Mesh:
    need("tc")
    if world.wireguard() != "kernel":
        pytest.skip("this kernel has no WireGuard")
    return Mesh(world)


def test_on_no_line_a_member_is_called_dead_or_a_path_keeps_changing(mesh: Mesh) -> None:
    """Chance decides whether one use of a line shows a fault, so the lossy line is used several times. It comes
    first, because a slow line makes the daemons more patient."""
    for line, turn in (*(("lossy", turn) for turn in range(LOSSY_TURNS)), *((line, 0) for line in LINES)):
        events = Counter((host, event["kind"], event["name"]) for host, event in mesh.use(line, turn).events)
        faults = [
            f"{host} has {count} events `{kind}` about {name}"
            for (host, kind, name), count in events.items()
            if kind in ("pruned", "daemon-down") or (kind == "path" and count > 2)
        ]
        print(f"{line}, turn {turn}: {faults}")
        assert faults == []


@pytest.mark.parametrize("line", LINES)
def test_packets_get_through_and_all_is_healthy_when_the_line_is_good_again(mesh: Mesh, line: str) -> None:
    use = mesh.use(line)
    print(f"{line}: answers {use.answered}, {use.uploaded} bytes uploaded")
    assert min(use.answered.values()) >= SECONDS / 2 / 4, "a quarter of the pings of each host is answered"
    assert use.uploaded >= LEAST_UPLOADED
    mesh.wait_until_healthy()
