"""Each code is declared once, and the catalogue alone decides how `status` shows it."""

import ast
import re
from pathlib import Path

import pytest

from smeg.errors import Problem
from smeg.problems.catalogue import _SUBJECTS, BY_SUBJECT, KINDS, problems_and_notes
from smeg.problems.kind import DEFAULT_REMEDY, ProblemKind, Scope, Severity

ROOT = Path(__file__).parents[2]
BY_NAME = {
    name: kind for module in _SUBJECTS.values() for name, kind in vars(module).items() if isinstance(kind, ProblemKind)
}


def shown(*codes):
    found = problems_and_notes(Problem(code, "") for code in codes)
    return [[problem.code for problem in part] for part in found]


def test_causes_come_first_and_their_consequences_and_repetitions_are_left_out():
    assert shown("no-forwarding", "slow-relay", "no-permission", "slow-relay") == [
        ["no-permission", "no-forwarding"], ["slow-relay"]
    ]  # fmt: skip
    assert shown("exit-gone", "udp-blocked", "main-rule-missing") == [["main-rule-missing"], []]


def test_a_chain_of_causes_hides_nothing_more_severe_than_its_first_cause_inherits():
    rank = [Severity.EXPLANATION, Severity.NOTE, Severity.PROBLEM].index
    for cause in KINDS.values():
        for direct in map(KINDS.__getitem__, cause.explains):
            for indirect in set(direct.explains) - set(cause.explains):
                assert rank(KINDS[indirect].severity) <= rank(direct.severity), (cause.code, indirect)


def test_every_problem_declares_which_admins_may_learn_of_it():
    assert [code for code, kind in KINDS.items() if not isinstance(kind.scope, Scope)] == []
    with pytest.raises(TypeError):
        ProblemKind("new", Severity.PROBLEM, "Something is wrong.", "repair it")


def test_a_mesh_without_a_peer_hides_nothing_about_another_mesh():
    assert shown("unreachable", "not-alive", "no-peer") == [["no-peer", "unreachable"], ["not-alive"]]


def test_an_unexpected_code_makes_the_node_unhealthy():
    assert shown("never-seen") == [["never-seen"], []]


def test_no_code_is_declared_twice():
    assert len(KINDS) == sum(map(len, BY_SUBJECT.values()))


@pytest.mark.slow
def test_every_kind_is_used_and_gets_the_facts_of_its_remedy():
    """A missing fact would raise an exception just when something else has gone wrong."""
    files = (file for top in ("smeg", "actors") for file in (ROOT / top).rglob("*.py"))
    texts = [file.read_text() for file in files if file.parent.name != "problems"]
    nodes = [node for text in texts if "smeg.problems" in text for node in ast.walk(ast.parse(text))]
    assert BY_NAME.keys() - set(map(_last_name, nodes)) == set()
    for node in nodes:
        match node:
            case ast.Call(ast.Attribute(kind, "problem" | "error"), [_, *chosen], facts) if _last_name(kind) in BY_NAME:
                name = _last_name(kind)
                remedies = BY_NAME[name].remedies
                for remedy in _possible(chosen[0], remedies) if chosen else [DEFAULT_REMEDY]:
                    assert set(re.findall("{(.*?)}", remedies[remedy])) <= {each.arg for each in facts}, name


def _last_name(node):
    match node:
        case ast.Name(name) | ast.Attribute(_, name):
            return name


def _possible(chosen, remedies):
    match chosen:
        case ast.Constant(remedy):
            return [remedy]
        case ast.Name("DEFAULT_REMEDY") | ast.Call(ast.Name("nft_remedy")):
            return [DEFAULT_REMEDY]
        case ast.IfExp(_, one, other):
            return _possible(one, remedies) + _possible(other, remedies)
    return list(remedies)
