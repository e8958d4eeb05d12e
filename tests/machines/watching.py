"""Checks on machines: for lost pings, and for the traces that smegmesh has left."""

import json
import re
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime

from tests.helpers.nodes import wait_for, wait_for_value
from tests.machines.machine import Machine
from tests.machines.user import mesh_name

SESSION_SECONDS = 120
"""The age at which WireGuard renews a session that carries packets."""
AGE_TOLERANCE = 7
"""Seconds by which the age of a handshake in `members` may be wrong. The daemon reads the age every 5 s."""


@contextmanager
def no_ping_lost(source: Machine, target: Machine) -> Iterator[None]:
    """Pings flow before, during and after the block. Each of them has to be answered, however late.

    The exception is one ping at the first renewal of the session. WireGuard may drop that ping if an end has got a test
    packet while the mesh was formed: see `smeg/paths/initiation.py`."""
    # Just after a start a tunnel may take the gossip connection for some seconds, which drops packets that are late.
    wait_for_value("the paths", lambda: (_path(source, target), _path(target, source)), ("direct", "direct"), 30)
    source.run(
        "systemd-run --unit=pings --service-type=exec --property=StandardOutput=truncate:/run/pings "
        f"ping -D -n -i 0.1 {mesh_name(target)}"
    )

    def answered() -> dict[int, float]:
        """The time of each answer."""
        answers = re.findall(r"\[([\d.]+)\] .*icmp_seq=(\d+) ttl=", source.run("cat /run/pings"))
        return {int(number): float(at) for at, number in answers}

    def wait_for_more() -> int:
        wanted = max(answered(), default=0) + 10
        wait_for("pings are answered", lambda: max(answered(), default=0) >= wanted, 30)
        return wanted

    try:
        wait_for_more()
        renewal = time.time() - (_member(source, target)["handshake_age"] or 0) + SESSION_SECONDS
        yield
        sent = range(1, wait_for_more())
        what = f"the lost pings from {source.name} to {target.name}"
        wait_for_value(what, lambda: _lost(sent, answered(), renewal), [], 5)
    finally:
        source.run("systemctl stop pings")


def _lost(sent: Iterable[int], answered: Mapping[int, float], renewal: float) -> list[str]:
    """The unanswered pings, with times as the journal shows them. A lone loss at the time `renewal` does not count."""
    lost = {number: answered.get(number - 1, 0) for number in sent if number not in answered}
    if len(lost) == 1 and abs(max(lost.values()) - renewal) <= AGE_TOLERANCE:
        return []
    return [
        f"number {number}, after {f'{datetime.fromtimestamp(at, UTC):%X.%f}' if at else 'another'}"
        for number, at in lost.items()
    ]


def _member(source: Machine, target: Machine) -> dict:
    members = json.loads(source.run("smeg-cli --json members"))["members"]
    return next(member for member in members if member["name"] == target.name)


def _path(source: Machine, target: Machine) -> str:
    return _member(source, target)["path"]


def traces_in_the_running_system(machine: Machine) -> list[str]:
    """The interfaces, routes, tables, names, processes and running units of smegmesh."""
    said = machine.run(
        "ip -o link; ip route show table all; ip -6 route show table all; nft list tables; cat /etc/hosts; "
        "systemctl list-units --no-legend --state=active,activating,failed; cat /proc/[0-9]*/comm || true"
    )
    rules = machine.run("ip rule; ip -6 rule").splitlines()
    return [line for line in said.splitlines() if "smeg" in line or "wireguard" in line] + [
        rule for rule in rules if not re.fullmatch(r"\d+:\s+from all lookup (local|main|default)\s*", rule)
    ]


_OF_THE_SYSTEM = re.compile(
    r"/(var/lib/(dpkg|systemd)/|var/cache/|var/log/(journal/|dpkg|alternatives|lastlog|faillog)|root/"
    r"|etc/(hosts$|(passwd|group|g?shadow|sub[ug]id)-?$|\.pwd))"
)


def files_left(machine: Machine, before: set[str]) -> list[str]:
    """The files that were made since `Machine.changed_files` returned `before`, and such folders of smegmesh.

    Files that dpkg, systemd and useradd keep do not count, and neither does root's home.
    """
    new = machine.changed_files() - before
    return sorted(path for path in new if not _OF_THE_SYSTEM.match(path) and (path[-1] != "/" or "smeg" in path))
