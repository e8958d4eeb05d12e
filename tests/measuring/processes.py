"""Measures processes: what one has used so far, and how fast data gets from one host to another."""

import json
import os
import re
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from subprocess import TimeoutExpired

from scenarios.real.hosts import Host

IPERF = "iperf3"
LIMIT = 30.0
"""Seconds that the server may take until it listens, and that the client may take in addition to its test."""


def processor_seconds(pid: int, with_children: bool = False) -> float:
    """The CPU time of all threads, and optionally of ended child processes. Raises `OSError` if there is no such
    process."""
    own = time.clock_gettime(~pid << 3 | 2)  # The id of clock_getcpuclockid(3). `/proc` counts in steps of 10 ms.
    if not with_children:
        return own
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()
    return own + sum(map(int, fields[13:15])) / os.sysconf("SC_CLK_TCK")


def is_runnable(pid: int) -> bool:
    """Whether a thread of the process runs, or waits for a core."""
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):  # It may have ended meanwhile.
            if (thread / "stat").read_text().rpartition(") ")[2].startswith("R"):
                return True
    return False


def processes_of(host: Host) -> Iterator[int]:
    """The pids of all processes on a host. A tunnel may be a process of its own."""
    for process in Path("/proc").iterdir():
        with suppress(OSError):
            if process.name.isdigit() and os.readlink(process / "ns/net") == host.network:
                yield int(process.name)


def wake_ups(pid: int) -> int:
    """How often the present threads of a process have waited for something, and so had to be woken."""
    texts = (path.read_text() for path in Path(f"/proc/{pid}/task").glob("*/status"))
    return sum(int(text.partition("\nvoluntary_ctxt_switches:")[2].split()[0]) for text in texts)


def resident_mib(pid: int) -> float:
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / 2**20


def joint_mib(pids: Iterable[int]) -> float:
    """The resident memory of these processes together, with each page that they share counted once. Unlike the sum of
    their PSS, it does not depend on which other processes use the same libraries."""
    anonymous = 0
    of_files: Counter[str] = Counter()
    for pid in pids:
        anonymous += _kib(Path(f"/proc/{pid}/smaps_rollup").read_text(), "Pss_Anon")
        own: Counter[str] = Counter()
        for mapping in re.split(r"\n(?=[0-9a-f]+-)", Path(f"/proc/{pid}/smaps").read_text()):
            _, _, _, device, inode, *_ = mapping.split()
            own[f"{device} {inode}"] += _kib(mapping, "Rss") - _kib(mapping, "Anonymous")
        of_files |= own  # For each file, the process that has read most of it counts.
    return (anonymous + of_files.total()) / 1024


def _kib(smaps: str, field: str) -> int:
    return int(smaps.partition(f"\n{field}:")[2].split()[0])


def speed(client: Host, server: Host, address: str, seconds: int) -> float:
    """The Mbit/s of one TCP connection to this address of the server. Raises `TimeoutError`."""
    server.start([IPERF, "--server", "--one-off"])
    until = time.monotonic() + LIMIT
    while ":5201" not in server.run(["ss", "-Hltn"]).stdout:
        if time.monotonic() > until:
            raise TimeoutError(f"{IPERF} does not listen on {server.name}")
        time.sleep(0.1)
    argv = [IPERF, "--client", address, "--time", str(seconds), "--json"]
    try:
        result = json.loads(client.run(argv, check=False, timeout=seconds + LIMIT).stdout)
    except TimeoutExpired:
        raise TimeoutError(f"{IPERF} does not end on {client.name}") from None
    if "error" in result:
        raise TimeoutError(f"{IPERF} on {client.name}: {result['error']}")
    return float(result["end"]["sum_received"]["bits_per_second"]) / 1e6
