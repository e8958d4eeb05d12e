"""Answers have a DNS name only if it leads to the machine on this host."""

import pytest

from actors.control.reports.details import describe_host_or_record
from smeg import messages as m
from tests.control.fed_dashboard import HOME, OTHERS, WALL, FedDashboard

FOUND = {"home.smeg": m.CheckResult.FOUND}


def fed_with(checks):
    fed = FedDashboard()
    running = m.SupervisorReport((m.ActorState("hosts", "running", 0, ""),))
    fed.feed(running, m.DnsRecordsApplied("hosts", frozenset(), frozenset(), checks))
    return fed


def shown(fed):
    board, other = fed.dashboard, OTHERS[0].label
    (row,) = (row for row in board.members(HOME.id)["members"] if row["name"] == other)
    rows = row, describe_host_or_record(board, other, None, 0.0, WALL)["member"], board.why(other, WALL)
    return {each.get("dns_name") for each in rows}


def test_members_show_and_why_have_the_name() -> None:
    assert shown(fed_with(FOUND)) == {f"{OTHERS[0].label}.home.smeg"}


@pytest.mark.parametrize(
    "checks", [None, {}, {"home.smeg": m.CheckResult.NOT_FOUND}, {"work.smeg": m.CheckResult.FOUND}]
)
def test_no_name_is_shown_unless_a_lookup_has_worked(checks) -> None:
    assert shown(fed_with(checks)) == {None}


def test_no_name_is_shown_after_names_are_turned_off() -> None:
    fed = fed_with(FOUND)
    fed.feed(m.SupervisorReport(()))
    assert shown(fed) == {None}


def test_a_name_service_that_is_turned_on_again_has_applied_no_domains_until_it_reports() -> None:
    fed = FedDashboard()
    running = m.SupervisorReport((m.ActorState("hosts", "running", 0, ""),))
    applied, view = m.DomainsApplied("hosts", {}), fed.dashboard.find("home")
    fed.feed(running, applied, m.SupervisorReport(()), running)
    assert not fed.dashboard.names(view).listed()["applied"]
    fed.feed(applied)
    assert fed.dashboard.names(view).listed()["applied"]


def test_no_name_is_shown_if_two_meshes_have_the_same_name() -> None:
    fed = fed_with(FOUND)
    fed.feed(m.MeshAnnounced("another", "home", "active"))
    assert not any("dns_name" in row for row in fed.dashboard.members(HOME.id)["members"])
