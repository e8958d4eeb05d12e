"""The output of `status`, `members`, `ip` and `exit list`, on a terminal and in a pipe."""

import time
from typing import Any

import click
import pytest
from rich.cells import cell_len

from tests.cli.commands import MEMBER, STATUS, WHY, on_terminal, run
from tests.helpers.canned_daemon import CannedDaemon

MESH = {**STATUS["meshes"][0], "state": "active", "ipv4": "10.9.0.1", "online": 2, "devices": 1, "devices_online": 0}
USED = {"chosen": ["lyon"], "used": ["lyon"], "paused_until": None}
OFFERS = [{"network": "192.168.7.0/24", "active": True}, {"network": "::/0", "active": False}]
FULL_STATUS = {**STATUS, "meshes": [MESH], "exit": USED, "offers": OFFERS}
ONLINE = {**MEMBER, "presence": "online", "ipv4": "10.219.116.203", "path": "direct", "tags": ["web", "db"]}
PHONE = {"name": "phone", "address": "fd00::9", "ipv4": "10.9.0.9", "state": "alive", "via": "lyon", "tags": []}


def offline(name: str, seconds: int | None) -> dict[str, Any]:
    last_seen = seconds and int(time.time()) - seconds
    return {**ONLINE, "name": name, "state": "pruned", "presence": "offline", "last_seen": last_seen, "path": "none"}


def words(output: str) -> list[str]:
    return [" ".join(line.split()) for line in click.unstyle(output).splitlines()]


@pytest.mark.slow
def test_status_on_a_terminal_begins_with_the_everyday_facts(daemon: CannedDaemon) -> None:
    daemon.answers["status"] = FULL_STATUS
    assert words(on_terminal(daemon, "status"))[:10] == [
        *("state: healthy", "name: host", "mesh: paris", "ipv4: 10.9.0.1", "ipv6: fd00::1"),
        *("online: 2 of 3 members, 0 of 1 device", "exit: lyon", "shares: 192.168.7.0/24"),
        *("offers: an exit node (not available to the members now)", f"node: {'n' * 12}"),
    ]


@pytest.mark.slow
def test_status_names_an_admin_only_on_a_terminal(daemon: CannedDaemon) -> None:
    daemon.answers["status"] = {**STATUS, "meshes": [{**MESH, "admins": ["lyon"]}]}
    assert "admin: lyon (`smeg-cli admin list paris` lists all)" in words(on_terminal(daemon, "status"))
    assert "lyon" not in run(daemon, "status").stdout


def test_status_in_a_pipe_keeps_its_first_lines_and_its_table(daemon: CannedDaemon) -> None:
    daemon.answers["status"] = FULL_STATUS
    lines = run(daemon, "status").stdout.splitlines()
    assert lines[:5] == ["state:   healthy", "name:    host", f"node:    {'n' * 52}", "version: 1.0", "uptime:  1h 2m"]
    assert lines[-2].split() == ["NAME", "ID", "INTERFACE", "ADDRESS", "MEMBERS", "ALIVE", "STATE"]
    assert "exit:    lyon" in lines


@pytest.mark.parametrize(
    ("exit_", "shown"),
    [
        (None, "none\n"),
        ({**USED, "used": []}, "none is available; set to use lyon\n"),
        ({**USED, "used": [], "uses_any": True}, "none is available; set to use any allowed exit node (now lyon)\n"),
        ({**USED, "used": [], "paused_until": 1_800_000_000}, "paused until 2027-01-1"),
    ],
)
def test_status_names_an_exit_only_while_it_is_used(daemon: CannedDaemon, exit_: Any, shown: str) -> None:
    daemon.answers["status"] = {**FULL_STATUS, "exit": exit_}
    assert f"exit:    {shown}" in run(daemon, "status").stdout


@pytest.mark.slow
def test_members_on_a_terminal_says_who_is_online(daemon: CannedDaemon) -> None:
    cut_off = {**ONLINE, "name": "nas", "condition": "unreachable", "path": "none", "tags": []}
    rows = [ONLINE, offline("laptop", 7300), offline("old", None), cut_off]
    daemon.answers["members"] = {"members": rows, "statics": [{**PHONE, "presence": "disabled"}]}
    assert words(on_terminal(daemon, "members paris")) == [
        "NAME IPV4 STATE PATH TAGS",
        "laptop 10.219.116.203 offline, last seen 2 h ago web,db",
        "lyon 10.219.116.203 online direct web,db",
        "nas 10.219.116.203 unreachable none",
        "old 10.219.116.203 offline web,db",
        "phone (device) 10.9.0.9 disabled",
    ]
    head, laptop, *_ = run(daemon, "members", "paris", "--state", "offline").stdout.splitlines()
    assert (head.split()[-1], laptop.split()[4], laptop.split()[-1]) == ("TAGS", "pruned", "web,db")
    assert "lyon" not in run(daemon, "members", "paris", "--state", "offline").stdout


@pytest.mark.slow
@pytest.mark.parametrize(("columns", "address"), [(80, "ipv4"), (60, "ipv4"), (80, "address"), (60, "address")])
def test_members_fits_with_long_names_and_many_members(daemon: CannedDaemon, columns: int, address: str) -> None:
    own = {"address": "fdd1:92bd:6c54:ce20:87c0:1bac:60b7:1234", **({} if address == "ipv4" else {"ipv4": None})}
    long = {"path": "relay", "relay": "r" * 63, "tags": ["t" * 40, "büro"]}
    rows = [{**ONLINE, **long, "name": f"{'worker' * 9}-{number}"} for number in range(300)]
    rows = [{**row, **own} for row in (*rows, offline("東京" * 12, 3000))]
    daemon.answers["members"] = {"members": rows}
    _, *lines = click.unstyle(on_terminal(daemon, "members paris", columns)).splitlines()
    assert len(lines) == len(rows)
    assert max(map(cell_len, lines)) <= columns
    assert all(rows[0][address] in line for line in lines)


def test_a_loss_says_of_which_packets(daemon: CannedDaemon) -> None:
    daemon.answers["why"] = {**WHY, "path": "direct", "round_trip_ms": 3, "loss": 0.15}
    assert words(run(daemon, "why", "lyon").stdout)[-2:] == [
        "path: direct 3 ms",
        "lost earlier: 15% of the test pings that smeg-node sent recently",
    ]


@pytest.mark.parametrize(
    ("ipv4", "options", "status", "printed"),
    [("10.9.0.1", (), 0, "10.9.0.1\n"), ("10.9.0.1", ("-6",), 0, "fd00::1\n"), (None, (), 0, "fd00::1\n"),
     (None, ("-4",), 1, ""), (None, ("-4", "-6"), 2, "")],
)  # fmt: skip
def test_ip_prints_one_address_or_nothing(daemon: CannedDaemon, ipv4, options, status, printed) -> None:
    daemon.answers["show"] = {"address": "fd00::1", "ipv4": ipv4}
    result = run(daemon, "ip", *options)
    assert (result.exit_code, result.stdout) == (status, printed)


def test_ip_says_why_a_dns_record_has_no_address(daemon: CannedDaemon) -> None:
    problem = {"code": "unknown-node", "message": "nas leads to a node that is no longer a member", "hint": "remove it"}
    daemon.answers["show"] = {"address": None, "ipv4": None, "problem": problem}
    result = run(daemon, "ip", "nas")
    assert (result.exit_code, result.stderr) == (1, f"error: {problem['message']}\nhint: remove it\n")


@pytest.mark.slow
@pytest.mark.parametrize(("notes", "is_short"), [([], True), (["its clock is wrong"], False)])
def test_ping_on_a_terminal_explains_only_an_unusual_path(daemon: CannedDaemon, tmp_path, notes, is_short) -> None:
    (tmp_path / "ping").write_text("#!/bin/sh\necho reply\n")
    (tmp_path / "ping").chmod(0o755)
    daemon.answers["why"] = {**WHY, "path": "direct", "round_trip_ms": 3, "reason": "it is a peer", "notes": notes}
    shown = words(on_terminal(daemon, "ping lyon", PATH=str(tmp_path)))
    assert (shown == ["to fd00::7", "path: direct 3 ms", "", "reply"]) is is_short
    assert ("note: its clock is wrong" in shown) is not is_short


def test_exit_list_shows_which_exit_is_used_and_which_cannot_be(daemon: CannedDaemon) -> None:
    lyon = {"name": "lyon", "node": "l", "mesh": "paris", "state": "alive", "used": True, "ipv4": True}
    daemon.answers["exits"] = {
        **{"uses": True, "offers": False, "uses_exits": ["l"], "paused_until": None},
        "exits": [lyon, {**lyon, "name": "nice", "node": "n", "state": "pruned", "used": False}],
        "withheld": [{**lyon, "name": "oslo", "node": "o", "reason": "it has no internet"}],
    }
    assert words(run(daemon, "exit", "list").stdout)[1:] == [
        "lyon paris online in use -",
        "nice paris offline - -",
        "oslo paris online - not available: it has no internet",
    ]


def test_a_pipe_gets_the_presence_of_a_device_after_the_released_columns(daemon: CannedDaemon) -> None:
    daemon.answers["members"] = {"members": [], "statics": [{**PHONE, "presence": "offline"}]}
    assert words(run(daemon, "members", "paris").stdout)[-2:] == [
        "DEVICE ADDRESS STATE VIA HANDSHAKE RECEIVED SENT TAGS PRESENCE",
        "phone fd00::9 alive lyon - 0 B 0 B - offline",
    ]
