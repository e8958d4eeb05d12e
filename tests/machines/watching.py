"""Checks on machines: for lost pings, and for the traces that smegmesh has left."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

from tests.helpers.nodes import wait_for, wait_for_value
from tests.machines.machine import Machine
from tests.machines.user import mesh_name


@contextmanager
def no_ping_lost(source: Machine, target: Machine) -> Iterator[None]:
    """Pings flow before, during and after the block. Each of them has to be answered, however late."""
    # Just after a start a tunnel may take the gossip connection for some seconds, which drops packets that are late.
    wait_for_value("the paths", lambda: (_path(source, target), _path(target, source)), ("direct", "direct"), 30)
    source.run(
        "systemd-run --unit=pings --service-type=exec --property=StandardOutput=truncate:/run/pings "
        f"ping -D -n -i 0.1 {mesh_name(target)}"
    )

    def answered() -> dict[int, str]:
        """The time of each answer, as the journal shows times."""
        answers = re.findall(r"\[([\d.]+)\] .*icmp_seq=(\d+) ttl=", source.run("cat /run/pings"))
        return {int(number): f"{datetime.fromtimestamp(float(at), UTC):%X.%f}" for at, number in answers}

    def lost(sent: Iterable[int]) -> list[str]:
        times = answered()
        return [f"number {number}, after {times.get(number - 1, 'another')}" for number in sent if number not in times]

    def wait_for_more() -> int:
        wanted = max(answered(), default=0) + 10
        wait_for("pings are answered", lambda: max(answered(), default=0) >= wanted, 30)
        return wanted

    try:
        wait_for_more()
        yield
        sent = range(1, wait_for_more())
        wait_for_value(f"the lost pings from {source.name} to {target.name}", lambda: lost(sent), [], 5)
    finally:
        source.run("systemctl stop pings")


def _path(source: Machine, target: Machine) -> str:
    members = json.loads(source.run("smeg-cli --json members"))["members"]
    return next(member["path"] for member in members if member["name"] == target.name)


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
