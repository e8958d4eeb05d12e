"""A mesh of many real daemons with tunnels: all join, a peer dies, and all restart.

Each host has a network of its own behind one router, and the clients accept no connection from outside.
"""

import os
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from ipaddress import IPv4Network
from math import inf
from pathlib import Path
from random import Random
from subprocess import TimeoutExpired

from scenarios.real.hosts import World
from smeg.errors import LocalError
from tests.helpers.nodes import Node
from tests.measuring.processes import processes_of, processor_seconds, resident_mib
from tests.measuring.watching import (
    PATIENCE,
    Prunes,
    alive,
    duration,
    durations,
    seconds_until,
    wait_until,
    was_running,
)

MESH = "many"
PEERS = 5
NETWORKS = IPv4Network("198.18.0.0/16")
FIREWALL = """table inet edge { chain input { type filter hook input priority -10;
iifname "eth0" ct state new meta l4proto { tcp, udp } drop; }; }"""
STARTING_AT_ONCE, JOINING_AT_ONCE, PINGING_AT_ONCE = 4, 10, 20
TARGETS = 2
"""Each host pings so many others."""
PING_SECONDS = 10
NAMED_FAILURES = 3
DEATH_PATIENCE = 30.0
PEER_NICE = -10
"""Gives a process nine times the usual CPU share. Real peers have CPUs of their own."""
WITH_PRIORITY = ["sh", "-c", 'echo "$0" >/proc/self/autogroup; exec nice -n "$0" "$@"', str(PEER_NICE)]
"""A launcher. If the kernel has autogroups, only the nice value of the session counts."""

Figures = Iterator[tuple[str, str]]


def _each[T](work: Callable[[Node], T], nodes: Iterable[Node], at_once: int) -> list[T]:
    with ThreadPoolExecutor(at_once) as pool:
        return list(pool.map(work, nodes))


class ManyDaemons:
    """`patience` is the most seconds for all joins, and for each wait until the mesh has settled. `launcher` is a
    command that runs each daemon. Raises `LocalError`."""

    def __init__(
        self,
        world: World,
        count: int,
        patience: float,
        launcher: Sequence[str] = (),
        peer_priority: bool = False,
    ) -> None:
        if peer_priority and os.geteuid() != 0:
            raise LocalError("no-permission", "only root can give the peers priority", "run this as root")
        self._world, self._patience = world, patience
        self._router, self._backend = world.host("router"), world.wireguard()
        settings = ["ip_forward=1", "conf.all.send_redirects=0", "conf.eth0.send_redirects=0"]
        self._router.run(["sysctl", "-qw", *(f"net.ipv4.{setting}" for setting in settings)])
        self._peers = min(PEERS, count - 1)
        networks = zip(range(count), NETWORKS.subnets(new_prefix=28), strict=False)
        self.nodes = [self._make_node(number, network) for number, network in networks]
        self._launcher = launcher
        self._by_name = {node.name: node for node in self.nodes}
        self.clients = self.nodes[self._peers :]
        self._with_priority = self.nodes[: self._peers] if peer_priority else []
        self._addresses: dict[Node, str] = {}
        self._deaths: dict[str, float] = {}
        self._random = Random(1)

    def _make_node(self, number: int, network: IPv4Network) -> Node:
        is_peer = number < self._peers
        host = self._world.host(f"{'peer' if is_peer else 'client'}{number}")
        gateway, address = network[1], network[2]
        self._router.run(["ip", "address", "add", f"{gateway}/{network.prefixlen}", "dev", "eth0"])
        commands = f"address flush dev eth0\naddress add {address}/{network.prefixlen} dev eth0\n"
        host.run(["ip", "-batch", "-"], input=f"{commands}route add default via {gateway}\n")
        if is_peer:
            return Node(host, self._backend, heartBeatInterval=None, publicEndpoint=str(address))
        host.run(["nft", "-f", "-"], input=FIREWALL)
        return Node(host, self._backend, heartBeatInterval=None, publicEndpoint=None, role="client")

    def launch(self, node: Node) -> None:
        node.launch(*(WITH_PRIORITY if node in self._with_priority else ()), *self._launcher)

    def _give_tunnels_priority(self) -> None:
        """`wireguard-go` runs in a session of its own."""
        for node in self._with_priority:
            for pid in processes_of(node.host):
                with suppress(FileNotFoundError, ProcessLookupError):
                    Path(f"/proc/{pid}/autogroup").write_text(str(PEER_NICE))

    def start(self) -> Figures:
        def start(node: Node) -> None:
            self.launch(node)
            wait_until(lambda: node.call("status"), f"{node.name} answers")

        began = time.monotonic()
        _each(start, self.nodes, STARTING_AT_ONCE)
        yield "all daemons start", duration(time.monotonic() - began)

    def join(self) -> Figures:
        """Daemons that cannot join are ended, and the trial goes on without them."""
        founder, began, used = self.nodes[0], time.monotonic(), self._processor_seconds()
        self._addresses[founder] = founder.call("new-mesh", name=MESH)["address"]
        token = founder.call("invite", mesh=MESH, uses=len(self.nodes))["token"]
        failures: list[str] = []

        def try_to_join(node: Node) -> bool:
            try:
                self._addresses[node] = node.call("join-mesh", token=token)["address"]
            except LocalError as error:
                failures.append(error.problem.message)
            return node in self._addresses

        def join(node: Node) -> float:
            return seconds_until(lambda: try_to_join(node), began + self._patience - time.monotonic())

        seconds = _each(join, self.nodes[1 : self._peers], 1)
        self._give_tunnels_priority()
        seconds += _each(join, self.clients, JOINING_AT_ONCE)
        yield "until all have joined", duration(time.monotonic() - began)
        yield f"one join, with up to {JOINING_AT_ONCE} at once", durations(seconds)
        yield "attempts to join that failed", f"{len(failures)}, first: {failures[0]}" if failures else "0"
        yield from self._settle(self._addresses, began)
        yield "CPU time of all daemons for that", f"{self._processor_seconds() - used:.1f} s"
        for node in self.nodes:
            if node not in self._addresses:
                self._cut_off(node)
        self.nodes = [node for node in self.nodes if node in self._addresses]

    def kill_peer(self) -> Figures:
        victim = self.nodes.pop(1)
        prunes = [Prunes(node, self._deaths, len(node.log())) for node in self.nodes]
        self._cut_off(victim)

        def seconds() -> list[float]:
            return [each.seconds_until_known([victim.name])[0] for each in prunes]

        seconds_until(lambda: inf not in seconds(), DEATH_PATIENCE)
        yield "until a daemon knows of it", durations(seconds())

    def _cut_off(self, node: Node) -> None:
        self._deaths[node.name] = time.time()
        self._world.run(["ip", "link", "set", node.host.link, "nomaster"])
        node.kill9()

    def restart(self) -> Figures:
        def restart(node: Node) -> bool:
            assert node.daemon is not None
            node.daemon.terminate()
            try:
                node.daemon.wait(PATIENCE)
            except TimeoutExpired:
                node.kill9()
                return False
            finally:
                self.launch(node)
            return True

        began = time.monotonic()
        have_ended = _each(restart, self.nodes, len(self.nodes))
        yield "daemons that did not end, and were killed", str(have_ended.count(False))
        yield from self._settle(self.nodes, began)

    def _settle(self, members: Iterable[Node], began: float) -> Figures:
        """Wait until all daemons at once take exactly the living members for alive. Each counts from `began` to the
        last time that its view became right."""
        nodes = list(members)
        right_after = dict.fromkeys(nodes, inf)

        def look_at(node: Node) -> None:
            is_right = seconds_until(lambda: alive(node) == len(nodes), 0.05) != inf
            right_after[node] = min(right_after[node], time.monotonic() - began) if is_right else inf

        def are_all_right() -> bool:
            # Asking all daemons each time would take CPU time from them.
            _each(look_at, [node for node in nodes if right_after[node] == inf], PINGING_AT_ONCE)
            if inf not in right_after.values():
                _each(look_at, nodes, PINGING_AT_ONCE)
            return inf not in right_after.values()

        seconds_until(are_all_right, self._patience)
        yield "until all agree", duration(max(right_after.values()))
        yield "until one daemon's view is right", durations(right_after.values())

    def ping(self) -> str:
        others = {node: [other for other in self.nodes if other is not node] for node in self.nodes}
        targets = {node: self._random.sample(some, min(TARGETS, len(some))) for node, some in others.items()}

        def failures(node: Node) -> list[str]:
            """A line for each silent target. `ping` also ends at an ICMP error, which its summary shows."""
            ping = f'said=$(ping -nq -c1 -w{PING_SECONDS} "${{target#*=}}" 2>&1)'
            script = f'for target; do ({ping} || echo "$0 to ${{target%=*}}:" ${{said##*---}}) & done; wait'
            named = [f"{other.name}={self._addresses[other]}" for other in targets[node]]
            try:
                return node.host.run(
                    ["sh", "-c", script, node.name, *named], timeout=3 * PING_SECONDS
                ).stdout.splitlines()
            except TimeoutExpired:
                return [f"{node.name}: ping did not end"] * len(named)

        failed = [line for lines in _each(failures, self.nodes, PINGING_AT_ONCE) for line in lines]
        pairs = sum(map(len, targets.values()))
        answered = pairs - len(failed)
        return "; ".join([f"{100 * answered // max(1, pairs)} % ({answered} of {pairs})", *failed[:NAMED_FAILURES]])

    def watch(self, name: str, step: Callable[[], Figures]) -> Figures:
        """The figures of a step, the pairs that answer afterwards, and the false prunes in that time."""
        prunes = [Prunes(node, self._deaths, len(node.log())) for node in self.nodes]
        for figure, value in step():
            yield f"{name}: {figure}", value
        yield f"{name}: sampled pairs that answer within {PING_SECONDS} s", self.ping()
        false = [(self._by_name[member], at) for each in prunes for member, at in each.of_living()]
        running = [node for node, at in false if was_running(node, at)]
        yield f"{name}: running daemons that were pruned", f"{len(set(running))} ({len(running)} prunes in all logs)"
        yield f"{name}: prunes of daemons that were still restarting", str(len(false) - len(running))

    def _running(self) -> list[int]:
        return [node.daemon.pid for node in self.nodes if node.daemon is not None and node.daemon.running]

    def _processor_seconds(self) -> float:
        return sum(map(processor_seconds, self._running()))

    def ending(self) -> Figures:
        running = self._running()
        yield "daemons that run at the end", f"{len(running)} of {len(self.nodes)}"
        yield "memory of the largest daemon", f"{max(map(resident_mib, running), default=0):.0f} MiB"
        yield "tracebacks in all logs", str(sum(node.log().count("Traceback") for node in self.nodes))


def measure(count: int, seconds: int, peer_priority: bool = False) -> Figures:
    """`seconds` is the most that all joins may take, and each wait until the mesh has settled."""
    with World() as world:
        mesh = ManyDaemons(world, max(3, count), seconds, peer_priority=peer_priority)
        yield from mesh.start()
        yield from mesh.watch("joining", mesh.join)
        if len(mesh.nodes) > 2:
            yield from mesh.watch("a peer loses power", mesh.kill_peer)
            yield from mesh.watch("all restart", mesh.restart)
        yield from mesh.ending()
