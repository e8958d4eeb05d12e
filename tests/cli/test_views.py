"""How answers are shown: tables in pipes and on terminals, remarks, and text that must not control the terminal."""

import os

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.cli.output import sanitise
from smeg.util.text_decoding import without_shaping
from tests.cli.commands import LONG, MEMBER, ROUTE, STATUS, WHY, on_terminal, process, run
from tests.helpers.canned_daemon import CannedDaemon


def test_status_shows_problems_and_hides_healthy_actors(daemon: CannedDaemon) -> None:
    daemon.answers["status"] = {
        **STATUS,
        "healthy": False,
        "problems": [{"code": "device-failed", "message": "no device\nat all", "hint": "look"}],
        "actors": [*STATUS["actors"], {"name": "Device", "state": "running", "restarts": 2, "last_error": "gone"}],
    }
    shown = run(daemon, "status").stdout
    for words in (
        "not healthy",
        "1h 2m",
        "problem: no device\n       : at all [device-failed]\n",
        "hint: look",
        "gone",
    ):
        assert words in shown
    assert "EPOCH" not in shown
    assert "BACKEND" not in shown
    assert "Gossip" not in shown
    assert "not-a-member" not in shown, "dropped messages are only in the metrics"


@pytest.mark.parametrize(("age", "shown"), [({"preshared_key_age": 45}, "45s ago"), ({}, "yes")])
def test_members_shows_the_age_of_a_preshared_key_if_it_is_known(
    daemon: CannedDaemon, age: dict[str, int], shown: str
) -> None:
    daemon.answers["members"] = {"members": [{**MEMBER, "preshared_key": "agreed", **age}]}
    head, row = run(daemon, "members", "paris").stdout.splitlines()
    assert row[head.index("PRESHARED KEY") : head.index("TAGS")].strip() == shown


def test_a_table_in_a_pipe_is_aligned_columns_without_tabs(daemon: CannedDaemon) -> None:
    other = {**MEMBER, "name": "z-much-longer-name", "leader": False, "handshake_age": None, "endpoints": []}
    daemon.answers["members"] = {"members": [MEMBER, other]}
    head, first, second = run(daemon, "members", "paris").stdout.splitlines()
    for column, one, two in (
        ("NODE", "mmmmmmmmmmmm ", "mmmmmmmmmmmm "),
        ("ADDRESS", "fd00::2 ", "fd00::2 "),
        ("ENDPOINTS", "192.0.2.1:51800 [2001:db8::1]:51800 ", "- "),
        ("HANDSHAKE", "12s ago ", "- "),
        ("RECEIVED", "2.0 KiB", "2.0 KiB"),
    ):
        start = head.index(column)
        assert first[start:].startswith(one)
        assert second[start:].startswith(two)
    assert "\t" not in head + first + second
    assert "\x1b" not in head + first + second


def test_a_client_is_shown_with_the_names_of_its_relays(daemon: CannedDaemon) -> None:
    via = [{"node": letter * 52, "name": name} for letter, name in (("p", "paris"), ("e", "exit-1"))]
    daemon.answers["members"] = {"members": [MEMBER, {**MEMBER, "role": "client", "via": via}]}
    head, peer, client = run(daemon, "members", "paris").stdout.splitlines()
    assert client[head.index("PATH") :].startswith("paris exit-1 ")
    assert peer[head.index("PATH") :].startswith("- ")


def test_a_members_name_cannot_write_to_the_terminal(daemon: CannedDaemon) -> None:
    daemon.answers["members"] = {"members": [{**MEMBER, "name": "\x1b[2J\u202eevil[red]\n"}]}
    shown = run(daemon, "members", "paris").stdout
    assert "\\x1b[2J\\u202eevil[red]\\n" in shown
    assert len(shown.splitlines()) == 2
    own = {"role": "client", "role_reason": "its link is metered", "former_address": "fd00::3", "former_until": 1}
    daemon.answers["members"] = {"members": [{**MEMBER, "name": "\x1b[2J\u202eevil[red]\n", **own}]}
    table, _, remarks = run(daemon, "members", "paris").stdout.partition("\n\n")
    assert len(table.splitlines()) == len(remarks.splitlines()) == 2
    assert remarks.count("\\x1b[2J\\u202eevil[red]\\n") == 2


@pytest.mark.slow
def test_a_table_on_a_terminal_is_drawn(daemon: CannedDaemon) -> None:
    daemon.answers["members"] = {"members": [{**MEMBER, "name": "\x1b[2Jevil[red]"}]}
    shown = on_terminal(daemon, "members paris", 200)
    assert "\x1b[1m" in shown, "the heads are bold"
    assert "\\x1b[2Jevil[red]" in shown
    assert "\x1b[2J" not in shown


@pytest.mark.slow
def test_colours_are_for_a_terminal_whose_owner_wants_them(
    daemon: CannedDaemon, monkeypatch: pytest.MonkeyPatch
) -> None:
    daemon.answers["members"] = {"members": [MEMBER] * 300}
    coloured = on_terminal(daemon, "members paris", 200)
    monkeypatch.setenv("NO_COLOR", "1")
    assert "\x1b[" in coloured
    assert "\x1b[" not in on_terminal(daemon, "members paris", 200)
    change = {"gained": True, "from": "ada", "to": "web", "services": "ssh"}
    daemon.answers["rules-check"] = {"mistakes": [], "warnings": [], "changes": [change], "affected": []}
    assert on_terminal(daemon, "rules diff paris /dev/null").strip() == "+ ada gains ssh on web"


@pytest.mark.slow
def test_a_narrow_terminal_gets_fewer_columns_and_whole_addresses(daemon: CannedDaemon) -> None:
    address = "fdd1:92bd:6c54:ce20:87c0:1bac:60b7:1234"
    daemon.answers["routes"] = {"routes": [{**ROUTE, "prefix": address, "rule": "some words " * 9}]}
    wide, narrow = on_terminal(daemon, "routes", 250), on_terminal(daemon, "routes")
    assert "PARTS" in wide
    assert "PARTS" not in narrow
    assert address in narrow, "others are broken between words before an address is broken"


@pytest.mark.slow
def test_wide_members_has_all_columns_on_any_terminal(daemon: CannedDaemon) -> None:
    daemon.answers["members"] = {"members": [MEMBER]}
    assert "PRESHARED KEY" in on_terminal(daemon, "members paris --wide", 60)


@pytest.mark.slow
def test_a_terminal_that_lacks_a_letter_shows_its_code(daemon: CannedDaemon) -> None:
    daemon.answers["status"] = {**STATUS, "name": "東京-münchen"}
    environment = {**os.environ, "PYTHONIOENCODING": "latin-1", "PYTHONUTF8": "0"}
    with process(daemon.path, "status", env=environment) as asking:
        out, err = asking.communicate(timeout=LONG)
    assert (asking.returncode, err) == (0, b"")
    assert "\\u6771\\u4eac-münchen" in out.decode("latin-1")


@given(st.text())
def test_clean_escapes_only_unprintable_text(text: str) -> None:
    assert without_shaping(sanitise(text)).isprintable()
    assert sanitise(sanitise(text)) == sanitise(text)
    assert not text.isprintable() or sanitise(text) == text


def test_why_shows_each_step_with_its_rule(daemon: CannedDaemon) -> None:
    daemon.answers["why"] = WHY
    assert run(daemon, "why", "fd00::7").stdout == "to fd00::7\n1  here > bridge  in paris\n   the only path\n"
    daemon.answers["why"] = {**WHY, "reached": False, "steps": [], "problem": "nobody offers it"}
    assert "not reached: nobody offers it" in run(daemon, "why", "fd00::7").stdout


def test_routes_shows_each_path_and_its_parts_in_use(daemon: CannedDaemon) -> None:
    advertisement = {"mesh": "lyon", "prefix": "fd02::/64", "path": ["paris"], "behind": ""}
    daemon.answers["routes"] = {"routes": [ROUTE], "offers": [advertisement]}
    shown = run(daemon, "routes").stdout
    assert "paris > lyon" in shown
    assert "fd01::/65 fd01:0:0:0:8000::/65" in shown
    assert run(daemon, "routes", "--offered").stdout.splitlines()[1].split() == ["lyon", "fd02::/64", "paris", "-"]


@pytest.mark.slow
def test_the_expiry_of_a_device_outlasts_its_counters_on_a_narrow_terminal(daemon: CannedDaemon) -> None:
    device = {"name": "priya-phone", "ipv4": "10.227.241.98", "via": "server", "owner": "priya", "connected": True}
    daemon.answers["list-devices"] = {"devices": [{**device, "expires": 4_000_000_000, "received": 2560, "sent": 2460}]}
    assert "SENT" in on_terminal(daemon, "device list paris", 200)
    assert "EXPIRES" in on_terminal(daemon, "device list paris", 80)


def test_why_does_not_call_a_connection_allowed_that_a_closed_host_blocks(daemon: CannedDaemon) -> None:
    verdict = {"from": "staff", "to": "nas", "allowed": True, "version": 1, "line": 3, "services": "80"}
    daemon.answers["why"] = verdict | {"blocked": "nas has no tunnels to non-admins"}
    said = run(daemon, "why", "staff", "nas").stdout
    assert said.startswith("blocked: staff to nas, because nas has no tunnels to non-admins\n")
    assert ("line 3" in said, "reaches" in said) == (True, False)
