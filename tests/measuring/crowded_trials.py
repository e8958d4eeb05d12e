"""Trials of a real peer with many emulated clients: steady changes, failures, calm, and faults."""

import os
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from subprocess import TimeoutExpired

from scenarios.real.hosts import Process, World
from smeg.errors import LocalError
from tests.helpers.nodes import Node
from tests.measuring.crowd import MESH, Crowd
from tests.measuring.processes import processor_seconds, resident_mib
from tests.measuring.watching import PATIENCE, Prunes, alive, duration, durations, seconds_until, wait_until

CHANGE_EVERY = 10
"""Seconds from a join to the next death, and from a death to the next join."""
MEMORY_SAMPLES = 10
AFTERMATH = 30.0
"""The most seconds for which a daemon is watched after a fault or a death. Three epochs fit into this time."""
REST = 70.0
"""Seconds without a change until the mesh is calm, and repair rounds have become rare."""
STOP_SECONDS = 5.0
THROTTLED_SHARE, THROTTLE_PERIOD = 0.2, 0.1
"""A throttled daemon runs for this share of each period of so many seconds."""

Figures = Iterator[tuple[str, str]]


class Trial:
    def __init__(self, world: World, clients: int, newcomers: int = 0) -> None:
        self._world = world
        self.crowd = Crowd(world, clients, newcomers)
        self.peer = self.crowd.peer
        self.real_clients: list[Node] = []
        self.deaths: dict[str, float] = {}

    @property
    def daemon(self) -> Process:
        assert self.peer.daemon is not None
        return self.peer.daemon

    def start(self) -> float:
        """Returns the seconds until the peer is well."""
        began = time.monotonic()
        self.peer.launch()
        wait_until(lambda: alive(self.peer), "the peer has loaded its members")
        self.crowd.connect()
        return time.monotonic() - began + seconds_until(self.is_well)

    def is_well(self) -> bool:
        """Whether the peer has a connection for each living client, and takes just so many for alive."""
        crowd = self.crowd
        return alive(self.peer) == crowd.living + len(self.real_clients) + 1 and crowd.connected == crowd.living

    def kill(self, count: int) -> list[str]:
        died_at, names = time.time(), self.crowd.kill(count)
        self.deaths.update(dict.fromkeys(names, died_at))
        return names

    def admit(self, name: str) -> str:
        """A real client joins. Returns how long it took until it could ping the peer, or why it failed."""
        node = Node(self._world.host(name), self._world.wireguard(), heartBeatInterval=None, role="client")
        node.launch()
        wait_until(lambda: node.call("status"), f"{name} answers")
        began = time.monotonic()
        try:
            node.call("join-mesh", token=self.peer.call("invite", mesh=MESH)["token"])
            self.real_clients.append(node)
            address = self.peer.call("list-meshes")["meshes"][0]["address"]
        except LocalError as error:
            return f"failed: {error.problem.message}"
        return duration(time.monotonic() - began + seconds_until(lambda: node.pings(address), AFTERMATH))

    def dismiss_real_clients(self) -> None:
        """So that they take no CPU time from the next steps. They count as dead."""
        for node in self.real_clients:
            self.deaths[node.name] = time.time()
            self._world.run(["ip", "link", "set", node.host.link, "nomaster"])
            node.kill9()
        self.real_clients.clear()

    def ending(self) -> Figures:
        self.crowd.check_program()
        yield "tracebacks in the peer's log", str(self.peer.log().count("Traceback"))
        try:
            yield "problems of the peer at the end", ", ".join(self.peer.problems()) or "none"
        except LocalError as error:
            yield "problems of the peer at the end", f"no answer: {error.problem.message}"


def changing(clients: int, seconds: int) -> Figures:
    """A client joins or dies every ten seconds. A real client is among the emulated clients."""
    changes = max(2, seconds // CHANGE_EVERY)
    with World() as world:
        trial = Trial(world, clients, changes)
        yield "the peer starts, until all clients are connected and alive", duration(trial.start())
        yield "a real client joins, and pings the peer", trial.admit("real")
        prunes = {node: Prunes(node, trial.deaths, 0) for node in (trial.peer, *trial.real_clients)}
        began, memory = time.monotonic(), [resident_mib(trial.daemon.pid)]
        used, used_by_crowd = processor_seconds(trial.daemon.pid), processor_seconds(trial.crowd.program.pid)
        for change in range(changes):
            trial.kill(1) if change % 2 else trial.crowd.join()
            time.sleep(max(0.0, began + (change + 1) * CHANGE_EVERY - time.monotonic()))
            memory.append(resident_mib(trial.daemon.pid))
        took = time.monotonic() - began
        yield "CPU time of the peer", f"{(processor_seconds(trial.daemon.pid) - used) / took:.0%} of a core"
        share = (processor_seconds(trial.crowd.program.pid) - used_by_crowd) / took
        yield "CPU time of the emulated clients", f"{share:.0%} of a core"
        course = ", ".join(f"{each:.0f}" for each in memory[:: max(1, changes // MEMORY_SAMPLES)])
        yield "memory of the peer, at even intervals", f"{course} MiB; at most {max(memory):.0f} MiB"
        living = trial.crowd.living + len(prunes)
        seconds_until(lambda: all(alive(node) == living for node in prunes), AFTERMATH)
        for node, pruned in prunes.items():
            yield f"{node.name}: living members pruned", str(pruned.false())
            yield f"{node.name}: until a death is known", durations(pruned.seconds_until_known(trial.deaths))
            yield f"{node.name}: alive at the end", _alive_of(node, living)
        yield from trial.ending()


def failures(clients: int, seconds: int) -> Figures:
    """For so many seconds, a client joins or fails every ten seconds. Then a third of the clients fail at once."""
    changes = max(2, seconds // CHANGE_EVERY)
    with World() as world:
        trial = Trial(world, clients, changes)
        yield "the peer starts, until all clients are connected and alive", duration(trial.start())
        pruned, began, used = Prunes(trial.peer, trial.deaths, 0), time.monotonic(), processor_seconds(trial.daemon.pid)
        for change in range(changes):
            trial.kill(1) if change % 2 else trial.crowd.join()
            time.sleep(max(0.0, began + (change + 1) * CHANGE_EVERY - time.monotonic()))
        share = (processor_seconds(trial.daemon.pid) - used) / (time.monotonic() - began)
        yield "CPU time of the peer", f"{share:.0%} of a core"
        singles, third = list(trial.deaths), trial.kill(clients // 3)
        seconds_until(trial.is_well)
        yield "detection time of single failures", durations(pruned.seconds_until_known(singles))
        yield "detection time when a third fail", durations(pruned.seconds_until_known(third))
        yield "living members pruned", str(pruned.false())
        yield "memory of the peer", f"{resident_mib(trial.daemon.pid):.0f} MiB"
        yield from trial.ending()


def _alive_of(node: Node, living: int) -> str:
    try:
        return f"{alive(node):,} of {living:,}"
    except LocalError as error:
        return f"no answer: {error.problem.message}"


def calm(clients: int, seconds: int) -> Figures:
    """The peer is watched for so many seconds in which nothing changes."""
    with World() as world:
        trial = Trial(world, clients)
        yield "the peer starts", f"{trial.start():.1f} s"
        time.sleep(REST)
        used = processor_seconds(trial.daemon.pid)
        time.sleep(seconds)
        share = (processor_seconds(trial.daemon.pid) - used) / seconds
        yield "CPU time", f"{share:.1%} of a core"
        yield "for each client and second", f"{1e6 * share / clients:.0f} µs"
        yield "memory", f"{resident_mib(trial.daemon.pid):.0f} MiB"
        yield "living members pruned", str(Prunes(trial.peer, {}, 0).false())
        yield from trial.ending()


def mishaps(clients: int, seconds: int) -> Figures:
    """The peer is throttled for so many seconds. After each fault, a real newcomer joins."""
    with World() as world:
        trial = Trial(world, clients)
        yield "the peer starts, until all clients are connected and alive", duration(trial.start())
        steps: dict[str, Callable[[], list[str]]] = {
            "the peer restarts": lambda: _restart(trial),
            f"the peer is stopped for {STOP_SECONDS:g} s": lambda: _stop(trial.daemon),
            f"the peer gets {THROTTLED_SHARE:.0%} of the time for {seconds} s": lambda: _throttle(
                trial.daemon, seconds
            ),
            "a third of the clients die": lambda: trial.kill(clients // 3),
        }
        for number, (mishap, step) in enumerate(steps.items()):
            pruned = Prunes(trial.peer, trial.deaths, len(trial.peer.log()))
            dead = step()
            ended = time.monotonic()
            yield f"{mishap}: until the peer is well", duration(seconds_until(trial.is_well))
            yield f"{mishap}: a newcomer joins, and pings the peer", trial.admit(f"newcomer{number}")
            time.sleep(max(0.0, ended + min(AFTERMATH, seconds) - time.monotonic()))
            if dead:
                yield f"{mishap}: until a death is known", durations(pruned.seconds_until_known(dead))
            yield f"{mishap}: living members pruned", str(pruned.false())
            yield f"{mishap}: memory of the peer", f"{resident_mib(trial.daemon.pid):.0f} MiB"
            trial.dismiss_real_clients()
            seconds_until(trial.is_well, AFTERMATH)
        yield from trial.ending()


# Each fault returns the names of the clients that have died in it.


def _restart(trial: Trial) -> list[str]:
    trial.daemon.terminate()
    with suppress(TimeoutExpired):
        trial.daemon.wait(PATIENCE)
    if trial.daemon.running:
        raise TimeoutError(f"not within {PATIENCE:g} s: the peer ends")
    trial.peer.launch()
    return []


def _stop(daemon: Process) -> list[str]:
    daemon.stall()
    time.sleep(STOP_SECONDS)
    daemon.resume()
    return []


def _throttle(daemon: Process, seconds: float) -> list[str]:
    # `stall` starts a process each time. Here it only makes sure that the daemon goes on if this program is killed.
    daemon.stall()
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        os.kill(daemon.pid, signal.SIGCONT)
        time.sleep(THROTTLE_PERIOD * THROTTLED_SHARE)
        os.kill(daemon.pid, signal.SIGSTOP)
        time.sleep(THROTTLE_PERIOD * (1 - THROTTLED_SHARE))
    daemon.resume()
    return []
