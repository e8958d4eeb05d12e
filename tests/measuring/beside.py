"""Measures smegmesh and similar programs in the same way: what an idle host costs, and how soon the others know of a
death.

Each host is a network namespace with real daemons and tunnels. Programs that are not installed are left out.
"""

import shutil
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from math import inf

from scenarios.real.hosts import Host, World
from scenarios.real.installed import path
from tests.measuring.processes import processes_of, processor_seconds, resident_mib, speed
from tests.measuring.programs import Nebula, Program, Serf, Smegmesh, Tinc

SETTLE = 60.0
"""Seconds of rest before hosts count as idle."""
IDLE = 30.0
"""Seconds over which idle hosts are watched."""
PATIENCE = 60.0
"""In seconds. If something has not happened by then, it counts as never happening."""
TRANSFER = 2
"""Seconds for which a host sends as much data as it can."""
POLL_EVERY = 0.02
PING_ALL = ["xargs", "-P20", "-n1", "ping", "-n", "-q", "-c1", "-i0.1", "-w1"]
"""Pings each address of its input ten times a second, until it answers."""
MOST_TRIALS = 5
"""How many hosts join one after another, and how many are cut off. The median counts."""
PAUSE = 3.3
"""Seconds between two trials. It is no whole number, so that they begin at different times between two heartbeats."""

Figures = Iterator[tuple[str, str]]


def measure(count: int) -> Figures:
    for kind in (Smegmesh, Tinc, Nebula, Serf):
        if not all(shutil.which(tool, path=path()) for tool in kind.tools):
            yield kind.name, "not installed"
            continue
        with World() as world:
            hosts = [world.host(f"h{number}") for number in range(count)]
            for figure, value in _measure(kind(world), hosts):
                yield f"{kind.name}: {figure}", value


def _measure(program: Program, hosts: Sequence[Host]) -> Figures:
    program.prepare(hosts)
    trials = max(1, min(MOST_TRIALS, len(hosts) // 4))
    first, joiners = hosts[:-trials], hosts[-trials:]
    for host in first:
        program.start(host)
    wait_until(lambda: pings_all(program, first[0], first[1:]), "the first hosts reach each other")
    joins = []
    for host in joiners:
        time.sleep(PAUSE)
        joins.append(seconds_to_join(program, host, hosts[: hosts.index(host)]))
    has_tunnels = bool(program.address(first[0]))
    if has_tunnels:
        yield "one more host starts, joins, and pings all", _median(joins)
    time.sleep(SETTLE)
    yield from _idle(program, hosts)
    if has_tunnels:
        yield "one TCP connection", f"{speed(first[0], hosts[-1], program.address(hosts[-1]), TRANSFER):,.0f} Mbit/s"
    *living, killed = hosts
    program.daemons[killed].kill9()
    yield "a daemon was killed, and all know it", _median([seconds_until_known(program, killed, living)])
    detections: list[float] = []
    while len(detections) < trials and inf not in detections:
        time.sleep(PAUSE)
        cut_off = living.pop()
        cut_off.run(["ip", "link", "set", "eth0", "down"])
        detections.append(seconds_until_known(program, cut_off, living))
    yield "a host was cut off, and all know it", _median(detections)


def _median(seconds: Sequence[float]) -> str:
    return f"over {PATIENCE:g} s" if inf in seconds else f"{statistics.median(seconds):.2f} s"


def seconds_to_join(program: Program, host: Host, others: Sequence[Host]) -> float:
    """Start the daemon of a host. Returns the seconds until all others have answered its pings."""
    began = time.monotonic()
    program.start(host)
    wait_until(lambda: pings_all(program, host, others), f"{host.name} reaches all")
    return time.monotonic() - began


def pings_all(program: Program, host: Host, others: Sequence[Host]) -> bool:
    addresses = [address for other in others if (address := program.address(other))]
    return not addresses or host.run(PING_ALL, input="\n".join(addresses), check=False).returncode == 0


def wait_until(holds: Callable[[], bool], what: str) -> None:
    until = time.monotonic() + PATIENCE
    while not holds():
        if time.monotonic() > until:
            raise TimeoutError(f"not within {PATIENCE:g} s: {what}")
        time.sleep(POLL_EVERY)


def _idle(program: Program, hosts: Sequence[Host]) -> Figures:
    sent, used = sum(map(sent_bytes, hosts)), sum(map(host_processor_seconds, hosts))
    time.sleep(IDLE)
    each = IDLE * len(hosts)
    yield "sent by an idle host", f"{(sum(map(sent_bytes, hosts)) - sent) / each:.0f} B/s"
    share = 100 * (sum(map(host_processor_seconds, hosts)) - used) / each
    yield "CPU time of an idle host", f"{share:.2f} % of a core"
    memory = sum(resident_mib(program.daemons[host].pid) for host in hosts) / len(hosts)
    yield "memory of the daemon", f"{memory:.0f} MiB"


def seconds_until_known(program: Program, victim: Host, others: Sequence[Host]) -> float:
    """How long it takes until all these hosts think the victim dead; `inf` if that does not happen."""
    began = time.monotonic()
    waiting = list(others)
    while waiting and time.monotonic() < began + PATIENCE:
        # Ask one host after another. To ask many hosts again and again would take longer than what is measured.
        if program.thinks_dead(waiting[-1], victim):
            waiting.pop()
        else:
            time.sleep(POLL_EVERY)
    return inf if waiting else time.monotonic() - began


def sent_bytes(host: Host) -> int:
    """The bytes that a host has sent so far."""
    line = next(line for line in host.counters("dev").splitlines() if line.strip().startswith("eth0:"))
    return int(line.partition(":")[2].split()[8])


def host_processor_seconds(host: Host) -> float:
    """The CPU time of all processes on a host so far."""
    total = 0.0
    for pid in processes_of(host):
        with suppress(OSError):
            total += processor_seconds(pid)
    return total
