"""Pings several members at once, or one traced destination, and explains if the access rules (ACL) block it."""

import re
import shutil
import subprocess
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple, TypedDict

from smeg.client.denials import denial_of_ping
from smeg.client.overlay import Overlay
from smeg.commands.declaration import Ask
from smeg.commands.routes import Trace
from smeg.edges.netstack.client import ping_in_mesh
from smeg.edges.system.commands import c_locale_environment
from smeg.edges.system.install_hints import install_hint
from smeg.errors import LocalError

MAX_PINGED = 8
"""How many members `up` and `rotate-key` ping at most."""
_REPLY_TIMEOUT = 2
"""Seconds to wait for each reply."""
_SUMMARY = re.compile(r"(\d+) packets transmitted, (\d+) (?:packets )?received")
_RTTS = re.compile(r"= ([\d.]+)/([\d.]+)/([\d.]+)")


class PingSummary(TypedDict):
    sent: int
    received: int
    least_ms: float | None
    mean_ms: float | None
    most_ms: float | None


class Pinged(Trace, PingSummary):
    """The path to a destination, with the ping statistics."""


class Echo(NamedTuple):
    """The result of one request under userspace networking."""

    address: str
    rtt_ms: float | None
    """None without a reply."""
    error: str = ""

    def __str__(self) -> str:
        if self.rtt_ms is None:
            return f"no reply from {self.address}: {self.error}"
        return f"reply from {self.address}: time={self.rtt_ms:.2f} ms"


def ping_destination(path: Trace, count: int, ask: Ask | None = None) -> Pinged:
    """Ping the destination of a `why` response `count` times, and add the statistics. Without a reply, the notes have
    ping's last error and, given `ask`, a denial by the access rules. Raises `LocalError`: `no-ping`, `not-reached`."""
    proxy_socket = None if "interface" in path else Overlay(ask).proxy_socket
    if proxy_socket:
        echoes = list(ping_without_kernel(proxy_socket, path, count))
        summary = summarise(echoes)
        errors = [str(echo) for echo in echoes if echo.rtt_ms is None]
    else:
        done = subprocess.run(ping_command(path, count), capture_output=True, check=False, env=c_locale_environment())
        summary = parse_ping_summary(done.stdout.decode(errors="replace"))
        errors = done.stderr.decode(errors="replace").splitlines()

    result: Pinged = {**path, **summary}
    if result["received"]:
        return result

    if errors:
        result["notes"] = [*result["notes"], errors[-1]]
    denial = denial_of_ping(ask, path) if ask is not None else None
    if denial:
        result["notes"] = [*result["notes"], denial.message, denial.hint]
    return result


def ping_without_kernel(proxy_socket: str, path: Trace, count: int) -> Iterator[Echo]:
    """Ping under userspace networking."""
    _check_has_path(path)
    address = path["destination"]
    began = time.monotonic()
    for number in range(count):
        due_at = began + number  # One request per second.
        time.sleep(max(0, due_at - time.monotonic()))
        try:
            yield Echo(address, 1000 * ping_in_mesh(proxy_socket, address, _REPLY_TIMEOUT, is_self_test=False))
        except OSError as error:
            yield Echo(address, None, error.strerror or str(error))


def summarise(echoes: Sequence[Echo]) -> PingSummary:
    """The RTTs are rounded to microseconds, like those of ping."""
    rtts = [echo.rtt_ms for echo in echoes if echo.rtt_ms is not None]
    return {
        "sent": len(echoes),
        "received": len(rtts),
        "least_ms": round(min(rtts), 3) if rtts else None,
        "mean_ms": round(sum(rtts) / len(rtts), 3) if rtts else None,
        "most_ms": round(max(rtts), 3) if rtts else None,
    }


def _check_has_path(path: Trace) -> None:
    # Ping even if the tunnel to the first hop is not responding, because it may have recovered.
    if not path["reached"] and not path["steps"]:
        message = f"there is no path to {path['name'] or path['destination']}: {path['problem']}"
        raise LocalError("not-reached", message, "run `smeg-cli doctor` to check this host")


def ping_command(path: Trace, count: int) -> list[str]:
    _check_has_path(path)
    program = shutil.which("ping")
    if program is None:
        raise LocalError("no-ping", "`ping` is not installed", install_hint("iputils-ping"))
    return [program, "-n", "-c", str(count), "-W", str(_REPLY_TIMEOUT), path["destination"]]


def without_repeats(lines: Iterable[bytes]) -> Iterator[bytes]:
    """ping's output, with each error only once between two replies."""
    seen: set[bytes] = set()
    for line in lines:
        text = re.sub(rb"seq=\d+", b"", line)
        is_reply = b"ttl=" in line.lower()
        if is_reply:
            seen.clear()
        if text not in seen:
            seen.add(text)
            yield line


def parse_ping_summary(output: str) -> PingSummary:
    """Parse the packet counts and RTTs of iputils' or BusyBox's ping. The RTTs are None if no reply has arrived."""
    counts = _SUMMARY.search(output)
    times = _RTTS.search(output)
    sent, received = map(int, counts.groups()) if counts else (0, 0)
    least, mean, most = map(float, times.groups()) if times else (None, None, None)
    return {"sent": sent, "received": received, "least_ms": least, "mean_ms": mean, "most_ms": most}


def ping_all(addresses: Mapping[str, str], timeout: float, source: str = "::", ask: Ask | None = None) -> list[str]:
    """Ping each value of `addresses`, in parallel. Returns the keys of those that replied."""
    overlay = Overlay(ask)
    with ThreadPoolExecutor(MAX_PINGED) as pool:
        times = pool.map(lambda address: overlay.test_tunnel(address, timeout, source), addresses.values())
        return [name for name, seconds in zip(addresses, times, strict=True) if seconds is not None]
