"""A member's report has the codes that are in scope for one mesh's admins, and nothing else."""

import pytest

from smeg import messages as m
from smeg.documents.addresses import node_id
from smeg.errors import Problem
from smeg.problems.catalogue import KINDS, is_problem
from smeg.problems.kind import Scope
from tests.control.fed_dashboard import HOME, NOW, OTHERS, FedDashboard
from tests.helpers.builders import MadeMesh

LAB = MadeMesh("lab")


def with_problems(mesh: str, *codes: str, has_lab: bool = False) -> FedDashboard:
    fed = FedDashboard()
    if has_lab:
        fed.feed(m.MeshAnnounced(LAB.id, "lab", "active"))
    fed.feed(m.ProblemsChanged(mesh, "exit", tuple(Problem(code, "secret", "secret") for code in codes)))
    return fed


def report(fed: FedDashboard, path_to: str = "") -> dict:
    return fed.dashboard.report("home", path_to, NOW)


@pytest.mark.parametrize(
    ("mesh", "has_lab", "problems"),
    [
        (HOME.id, True, {"store-failed", "rules-closed"}),
        (LAB.id, True, {"store-failed", "hidden-problem"}),
        ("", True, {"store-failed", "hidden-problem"}),
        ("", False, {"store-failed", "rules-closed"}),
    ],
    ids=["own mesh", "other mesh", "either mesh", "only mesh"],
)
def test_a_problem_of_a_mesh_is_reported_only_to_its_admins(mesh, has_lab, problems):
    found = report(with_problems(mesh, "store-failed", "rules-closed", has_lab=has_lab))
    assert set(found["problems"]) == problems
    assert "secret" not in str(found)


@pytest.mark.parametrize("mesh", ["", HOME.id], ids=["daemon", "mesh"])
def test_private_and_undeclared_problems_are_one_code_and_such_notes_leave_no_trace(mesh):
    healthy = report(FedDashboard())
    private = ["undeclared", *(code for code, kind in KINDS.items() if kind.scope is Scope.PRIVATE)]
    for codes in (private, *([code] for code in private)):
        fed = with_problems(mesh, *codes)
        fed.feed(m.KeysWithoutBackup(frozenset({HOME.id})))
        hidden = ["hidden-problem"] if any(map(is_problem, codes)) else []
        assert report(fed) == healthy | {"problems": hidden}, codes


@pytest.mark.parametrize("mesh", ["", HOME.id, LAB.id], ids=["daemon", "own mesh", "other mesh"])
def test_a_report_has_a_problem_exactly_if_the_node_is_not_healthy(mesh):
    fed = with_problems(mesh, has_lab=True)
    for code in KINDS:
        fed.feed(m.ProblemsChanged(mesh, "exit", (Problem(code, ""),)))
        assert (not report(fed)["problems"]) == fed.dashboard.status(None, NOW)["healthy"], code


def test_a_cause_in_another_mesh_does_not_hide_its_effect_in_this_one():
    cause, effect = next(
        (kind.code, code) for kind in KINDS.values() if kind.scope is Scope.MESH for code in sorted(kind.explains)
    )
    fed = with_problems(LAB.id, cause, has_lab=True)
    fed.feed(m.ProblemsChanged(HOME.id, "exit", (Problem(effect, ""),)))
    found = report(fed)
    assert effect in found["problems"] + found["notes"]


def test_a_path_has_ids_and_codes():
    client, peer, *_ = OTHERS
    fed = FedDashboard(client)
    assert report(fed, node_id(peer.key))["path"]["path"] == "direct"
    relayed = report(fed, node_id(client.key))["path"]
    assert (relayed["path"], relayed["reason"]) == ("relay", "member-is-client")
    assert relayed["relay"] in {node_id(each.key) for each in OTHERS}
    assert report(fed, "stranger")["path"] is None
