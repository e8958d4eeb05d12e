"""Measures smegmesh and similar programs in the same way: what an idle host costs, and how soon the others know of a
death.

Each host is a network namespace with real daemons and tunnels. Programs that are not installed are left out.
"""

from __future__ import annotations

import os
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from scenarios.real.hosts import Host, World
from scenarios.real.installed import path
from tests.measuring.processes import processor_seconds, resident_mib, speed
from tests.measuring.programs import Nebula, Program, Serf, Smegmesh, Tinc

SETTLE = 60.0
"""seconds of rest before hosts count as idle."""
IDLE = 30.0
"""seconds over which idle hosts are watched."""
PATIENCE = 60.0
"""seconds. If something has not happened by then, it counts as never happening."""
TRANSFER = 2
"""seconds for which a host sends as much data as it can."""
LOOK = 0.02
PING_ALL = ["xargs", "-P20", "-n1", "ping", "-n", "-q", "-c1", "-W1"]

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
    *first, last = hosts
    for host in first:
        program.start(host)
    _wait_until(lambda: _pings_all(program, first[0], first[1:]), "the first hosts reach each other")
    began = time.monotonic()
    program.start(last)
    if program.address(last):
        _wait_until(lambda: _pings_all(program, last, first), "the last host reaches all")
        yield "the last host starts, joins, and pings all", f"{time.monotonic() - began:.1f} s"
    time.sleep(SETTLE)
    yield from _idle(program, hosts)
    if program.address(last):
        yield "one TCP connection", f"{speed(first[0], last, program.address(last), TRANSFER):,.0f} Mbit/s"
    killed, cut_off, *living = hosts[1:]
    program.daemons[killed].kill9()
    yield "a daemon was killed, and all know it", _known(program, killed, [hosts[0], cut_off, *living])
    cut_off.run(["ip", "link", "set", "eth0", "down"])
    yield "a host was cut off, and all know it", _known(program, cut_off, [hosts[0], *living])


def _pings_all(program: Program, host: Host, others: Sequence[Host]) -> bool:
    addresses = [address for other in others if (address := program.address(other))]
    return not addresses or host.run(PING_ALL, input="\n".join(addresses), check=False).returncode == 0


def _wait_until(holds: Callable[[], bool], what: str) -> None:
    until = time.monotonic() + PATIENCE
    while not holds():
        if time.monotonic() > until:
            raise TimeoutError(f"not within {PATIENCE:g} s: {what}")
        time.sleep(LOOK)


def _idle(program: Program, hosts: Sequence[Host]) -> Figures:
    sent, used = sum(map(_sent, hosts)), sum(map(_processor_seconds, hosts))
    time.sleep(IDLE)
    each = IDLE * len(hosts)
    yield "sent by an idle host", f"{(sum(map(_sent, hosts)) - sent) / each:.0f} B/s"
    share = 100 * (sum(map(_processor_seconds, hosts)) - used) / each
    yield "processor time of an idle host", f"{share:.2f} % of a core"
    memory = sum(resident_mib(program.daemons[host].pid) for host in hosts) / len(hosts)
    yield "memory of the daemon", f"{memory:.0f} MiB"


def _known(program: Program, victim: Host, others: Sequence[Host]) -> str:
    """How long it takes until all these hosts think another one dead."""
    began = time.monotonic()
    waiting = list(others)
    while waiting and time.monotonic() < began + PATIENCE:
        # Ask one host after another. To ask many hosts again and again would take longer than what is measured.
        if program.thinks_dead(waiting[-1], victim):
            waiting.pop()
        else:
            time.sleep(LOOK)
    return f"over {PATIENCE:g} s" if waiting else f"{time.monotonic() - began:.2f} s"


def _sent(host: Host) -> int:
    """The bytes that a host has sent so far."""
    line = next(line for line in host.counters("dev").splitlines() if line.strip().startswith("eth0:"))
    return int(line.partition(":")[2].split()[8])


def _processor_seconds(host: Host) -> float:
    """The processor seconds of all processes on a host so far. A tunnel may be a process of its own."""
    total = 0.0
    for process in Path("/proc").iterdir():
        with suppress(OSError):
            if process.name.isdigit() and os.readlink(process / "ns/net") == host.network:
                total += processor_seconds(int(process.name))
    return total
