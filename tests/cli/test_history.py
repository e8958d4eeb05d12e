"""The output of `smeg-cli history`. Which entries it has is tested with the rules of membership."""

import pytest

from smeg.crdt.history_entry import HistoryEvent
from smeg.model.devices.device_log import DeviceChange
from smeg.model.settings.setting_kinds import KINDS
from tests.cli.commands import on_terminal, run
from tests.helpers.canned_daemon import CannedDaemon

ENTRY = {
    "at": 1766500000,
    "what": "evicted",
    "name": "tokyo",
    "id": "k3n5",
    "by": "paris",
    "signer": "x7f2",
    "detail": "stolen",
}


@pytest.mark.parametrize(
    ("missing", "listed", "status", "message"),
    [(0, 0, 0, "no admin has listed"), (0, 1766500300, 0, "has every entry"), (2, 1766500300, 3, "2 entries that")],
)
def test_history_shows_signers_and_missing_entries(
    daemon: CannedDaemon, missing: int, listed: int, status: int, message: str
) -> None:
    daemon.answers["history"] = {"mesh": "a2b3", "entries": [ENTRY], "missing": missing, "listed": listed}
    done = run(daemon, "history", "home")
    assert done.exit_code == status
    assert all(word in done.stdout for word in ("evicted", "tokyo", "paris", "stolen"))
    assert message in done.stderr


def test_verify_and_export_exclude_each_other(daemon: CannedDaemon) -> None:
    assert run(daemon, "history", "--verify", __file__, "--export", "x").exit_code == 2


def shown_on_terminal(daemon: CannedDaemon, entries: list[dict[str, object]]) -> list[str]:
    daemon.answers["history"] = {"mesh": "a2b3", "entries": entries, "missing": 0, "listed": 0}
    return on_terminal(daemon, "history home", TZ="UTC").splitlines()


@pytest.mark.slow
def test_a_terminal_gets_a_sentence_for_each_entry_below_its_day(daemon: CannedDaemon) -> None:
    limit = {"what": "limit-changed", "subject": "laptop (ada)", "summary": "ends 2026-01-11 15:40 UTC"}
    entries = [
        {**ENTRY, "at": 0, "what": "admitted", "name": "paris", "detail": ""},
        {**ENTRY, **limit},
        {**ENTRY, "detail": "stolen\x1b[2J from the car that was parked in front of the office in Tokyo"},
        {**ENTRY, "at": ENTRY["at"] + 86400, "what": "of-a-later-release", "detail": ""},
    ]
    assert shown_on_terminal(daemon, entries) == [
        "at an unknown time",
        "       paris joined the mesh",
        "2025-12-23",
        "14:26  paris changed the access of laptop (ada): ends 2026-01-11 15:40 UTC",
        "14:26  paris evicted tokyo: stolen\\x1b[2J from the car that was parked in front",
        "       of the office in Tokyo",
        "2025-12-24",
        "14:26  paris signed of-a-later-release for tokyo",
    ]


@pytest.mark.slow
def test_every_kind_of_entry_has_a_sentence_and_a_pipe_keeps_its_released_word(daemon: CannedDaemon) -> None:
    kinds = [*map(str, HistoryEvent), *map(str, DeviceChange), *(kind.event for kind in KINDS)]
    _day, *lines = shown_on_terminal(daemon, [{**ENTRY, "what": kind} for kind in kinds])
    assert len(lines) == len(kinds)
    assert [line for line in lines if "-" in line or " signed " in line] == []
    _heading, *rows = run(daemon, "history", "home").stdout.splitlines()
    assert [row.split()[2] for row in rows] == kinds
