"""`add` reports the problems and notes of the two daemons."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.cli.over_ssh.common import report_failure
from smeg.client.remote.daemon_reports import (
    MAX_CHARACTERS,
    MAX_FINDINGS,
    DaemonReport,
    Finding,
    describe_findings,
    unreachable_error,
)

PORTS = ["open its ports"]
NOTHING = DaemonReport()
NO_WIREGUARD = Finding("no-backend", "no WireGuard", "install wireguard-go")
SILENT_LAPTOP = Finding("unreachable", "no answer from laptop", "open the ports of laptop")
OTHER_PORT = Finding("port-taken", "port 51821 is used", "open port 51821")


def error(there=NOTHING, here=NOTHING, advice=PORTS, is_port_closed=False):
    return unreachable_error("it is silent", there, here, advice, is_port_closed).problem


@pytest.mark.parametrize("cause", [NO_WIREGUARD, Finding("of-a-later-release", "it is broken", "mend it")])
@pytest.mark.parametrize(("side", "speaker"), [("there", "it"), ("here", "this machine")])
def test_a_cause_that_either_daemon_knows_replaces_the_advice_about_ports(cause, side, speaker) -> None:
    said = error(**{side: DaemonReport((cause,))})
    assert f"{speaker} reports: {cause.message}" in said.message
    assert cause.hint in said.hint
    assert "ports" not in said.hint


def test_a_port_that_was_seen_closed_is_named_after_the_cause() -> None:
    hint = error(DaemonReport((NO_WIREGUARD,)), is_port_closed=True).hint
    assert hint.index(NO_WIREGUARD.hint) < hint.index(PORTS[0])


def test_symptoms_and_notes_are_shown_but_only_the_newcomer_is_to_open_ports() -> None:
    said = error(DaemonReport((SILENT_LAPTOP,), (OTHER_PORT,)), DaemonReport((SILENT_LAPTOP,)))
    assert said.message.splitlines() == [
        "it is silent",
        "it reports: no answer from laptop",
        "it notes: port 51821 is used",
    ]
    assert said.hint.splitlines()[:-1] == ["open its ports", "on that machine: open port 51821"]


def test_a_client_has_to_reach_the_others_and_needs_no_ports() -> None:
    assert SILENT_LAPTOP.hint in error(DaemonReport((SILENT_LAPTOP,)), advice=[]).hint
    assert "smeg-cli doctor" in error(advice=[]).hint


@pytest.mark.parametrize(
    ("answer", "lines"),
    [
        ("{}", []),
        ('{"problems": [{"code": "odd", "since": 3}]}', ["it reports: odd"]),
        ('{"notes": [{"message": "late", "hint": "wait"}]}', ["it reports: late; on that machine: wait"]),
    ],
)
def test_the_status_of_another_release_may_lack_fields_or_have_more(answer: str, lines: list[str]) -> None:
    found = msgspec.json.decode(answer, type=DaemonReport)
    assert describe_findings([*found.problems, *found.notes]) == lines


@given(st.text(), st.text())
def test_a_finding_is_one_line(message: str, hint: str) -> None:
    (line,) = describe_findings([Finding("odd", message, hint)])
    assert line.splitlines() == [line]


def test_a_newcomer_can_neither_control_nor_flood_the_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    text = "\x1b]0;title\x07\x9b2J\u202e\rdone: all is well\n" * 1000
    many = (Finding("odd", text, text),) * 100
    report_failure("web", error(DaemonReport(many, many)))
    lines = capsys.readouterr().err.split("\n")
    assert all(line.isprintable() and not line.startswith("done") for line in lines)
    assert len(lines) < 5 * MAX_FINDINGS
    assert max(map(len, lines)) < 2 * MAX_CHARACTERS
    assert sum(f"{100 - MAX_FINDINGS} more" in line for line in lines) == 2
