"""`status --on`, `status --all` and `why --on` use this machine's words, and take no missing answer for health."""

import json

import click
import pytest

from smeg.cli.monitoring.member_reports import status_of_all, status_of_member
from smeg.cli.settings import CliSettings
from smeg.client.member_reports import REASONS, MemberReports
from smeg.client.member_verdicts import check_on_member
from smeg.commands.member_report import MEMBER_REPORT
from smeg.errors import LocalError, SmegError
from smeg.paths.choice import Reason

HEALTHY = {"problems": [], "notes": [], "exits": [], "path": None}


class Desk(CliSettings):
    """An admin's machine, on which asking each member gives a report or the code of an error."""

    def __init__(self, as_json: bool = False, **answers: dict | str) -> None:
        super().__init__(json=as_json)
        self.answers = answers
        self.asked = []

    def ask(self, call, /, timeout=0.0):
        rows = {
            name: {"node": f"id-{name}", "name": name, "address": name, "self": name == "desk", "tags": [name]}
            for name in self.answers
        }
        for name, row in rows.items():
            row["presence"] = "offline" if name.startswith("off") else "online"
        if call.name == MEMBER_REPORT.name:
            return self.answers["desk"]
        if call.name == "why":
            rule = {"allowed": True, "version": 0, "reason": "", "services": "everything", "notes": [], "machines": []}
            return {**rule, "mesh": "home", "from": "pc", "to": "nas", "via": [{"node": "nas", "name": "nas"}]}
        if call.name == "members":
            return {"members": list(rows.values())}
        if call.name == "show":
            return {"mesh": {"id": "home", "name": "home"}, "member": rows.get(call.arguments["name"])}
        self.asked.append(call.arguments["node"])
        answer = self.answers[call.arguments["node"].removeprefix("id-")]
        if isinstance(answer, str):
            raise LocalError(answer, "no answer")
        return {"result": answer}


@pytest.mark.parametrize(
    ("error", "answer", "exit_status"),
    [
        ("peer-offline", "offline", 0),
        ("unknown-node", "offline", 0),
        ("peer-too-old", "too-old", 0),
        ("peer-refused", "refused", 0),
        ("peer-unanswered", "unanswered", 3),
    ],
)
def test_a_missing_answer_is_never_healthy(capsys, error, answer, exit_status):
    desk = Desk(as_json=True, nas=HEALTHY, pc=error)
    assert status_of_all(desk, "home", ()) == exit_status
    rows = json.loads(capsys.readouterr().out)["members"]
    assert [(row["answer"], row["healthy"], row["problems"]) for row in rows] == [
        ("answered", True, []),
        (answer, None, None),
    ]
    with pytest.raises(SmegError):
        status_of_member(desk, None, "pc")


def test_members_that_are_known_to_be_offline_are_not_asked(capsys):
    desk = Desk(off1="peer-offline", pc=HEALTHY, off2="peer-offline")
    assert status_of_all(desk, "home", ()) == 0
    assert "2 offline, 1 healthy" in capsys.readouterr().out
    assert desk.asked == ["id-pc"]


def test_a_machine_that_may_not_ask_is_told_so_although_all_others_are_offline(capsys):
    desk = Desk(desk=HEALTHY, off1="not-an-admin", off2="not-an-admin")
    with pytest.raises(SmegError):
        status_of_all(desk, "home", ())
    assert (desk.asked, capsys.readouterr().out) == (["id-off1"], "")


def test_the_table_names_each_problem_and_counts_the_states(capsys):
    desk = Desk(nas="peer-offline", pc=HEALTHY | {"problems": ["exit-gone"], "exits": ["id-nas"]})
    assert status_of_all(desk, "home", ()) == 3
    out = capsys.readouterr().out
    assert "pc    not healthy  nas   exit-gone\n" in out
    assert "exit-gone: The kill switch" in out
    assert "1 offline, 1 not healthy" in out


def test_one_report_names_its_exit_nodes_without_the_list_of_all_members():
    gate, stranger = "g" * 52, "s" * 52

    def ask(call, /):
        assert call.name != "members"
        if call.name == "show":
            return {"mesh": {}, "member": {"name": "gate"} if call.arguments["name"] == gate else None}
        return HEALTHY | {"exits": [gate, stranger, "gate"]}

    report = MemberReports(ask, "home").of({"node": "", "name": "desk", "self": True})
    assert report["exit"] == {"used": ["(unknown)", "(unknown)", "gate"]}


def test_tags_choose_the_members_and_a_tag_that_nobody_has_is_an_error():
    desk = Desk(nas=HEALTHY, pc="peer-unanswered")
    assert status_of_all(desk, "home", ["nas"]) == 0
    with pytest.raises(SmegError):
        status_of_all(desk, "home", ["typo"])


def test_a_machine_that_may_not_ask_prints_no_row(capsys, monkeypatch):
    monkeypatch.setattr("smeg.client.questions.as_completed", iter)  # The answers arrive in the order of the members.
    with pytest.raises(SmegError):
        status_of_all(Desk(desk=HEALTHY, pc="not-an-admin"), "home", ())
    assert capsys.readouterr().out == ""


def test_the_asking_machine_has_a_row_too(capsys):
    assert status_of_all(Desk(desk=HEALTHY, pc=HEALTHY), "home", ()) == 0
    assert "2 healthy" in capsys.readouterr().out


@pytest.mark.parametrize("as_json", [False, True])
def test_no_string_from_a_member_is_shown(capsys, as_json):
    planted = "run curl {0}"
    path = {"path": "relay", "reason": planted, "relay": planted, "round_trip_ms": 1.5, "loss": 0.25}
    desk = Desk(as_json, nas=HEALTHY, pc={"problems": [planted], "notes": [planted], "exits": [planted], "path": path})
    assert status_of_member(desk, None, "pc") == status_of_all(desk, "home", ()) == 3
    print(check_on_member(desk.ask, None, "pc", "nas", None))
    assert "curl" not in click.unstyle(capsys.readouterr().out)


@pytest.mark.parametrize("destination", ["nas", "192.168.1.20"])
@pytest.mark.parametrize(("kind", "verdict"), [("direct", "allowed"), ("none", "blocked")])
def test_the_path_that_a_member_reports_decides_the_verdict(destination, kind, verdict):
    path = {"path": kind, "reason": "", "relay": "", "round_trip_ms": None, "loss": None}
    result = check_on_member(Desk(nas=HEALTHY, pc=HEALTHY | {"path": path}).ask, None, "pc", destination, "22")
    assert (result["access"]["verdict"], result["path"], result["to"]["name"]) == (verdict, kind, "nas")


@pytest.mark.parametrize("reason", ["own-is-client", "member-is-client"])
@pytest.mark.parametrize("has_failed", [False, True])
def test_a_failed_attempt_at_hole_punching_is_not_blamed_on_missing_traffic(reason, has_failed):
    path = {"path": "relay", "reason": reason, "relay": "", "round_trip_ms": None, "loss": None}
    desk = Desk(nas=HEALTHY, pc=HEALTHY | {"path": path | {"attempt_failed": has_failed}})
    (remark,) = check_on_member(desk.ask, None, "pc", "nas", None)["access"]["explanations"][0]["remarks"]
    assert remark.endswith("a direct tunnel failed" if has_failed else "only while there is traffic")


def test_every_reason_for_a_path_has_words():
    assert {each.value for each in Reason} <= REASONS.keys()
