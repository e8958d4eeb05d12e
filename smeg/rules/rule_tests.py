"""Runs the `tests:` of an access rules file, which assert that certain connections are allowed or blocked. Each of
a test's two *sides*, its source and its destination, may stand for many entities: members, devices or networks."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from smeg.rules.access import Access
from smeg.rules.entities import Kind
from smeg.rules.parser import ALL, PREFIXES, Rules, Test
from smeg.rules.services import EVERYTHING, format_services
from smeg.rules.verdicts import Evaluator, Side, is_same_location


class Finding(Struct, frozen=True):
    line: int
    message: str
    fails: bool = True
    """False for a warning."""


def run_tests(access: Access, rules: Rules) -> Iterator[Finding]:
    """At most one failure and one warning for each test."""
    evaluator = Evaluator(access, (name for test in rules.tests for name in (test.source, test.destination)))
    for test in rules.tests:
        ungrouped_names = access.leaves([test.destination])
        if any(name.startswith("mesh:") for name in ungrouped_names):
            message = f"tests: {test.destination} is another mesh; expected this test in the rules of that mesh"
            yield Finding(test.line, message)
        else:
            yield from _findings(evaluator, rules, test)


def _findings(evaluator: Evaluator, rules: Rules, test: Test) -> Iterator[Finding]:
    expectation = f"expected `reach: {'yes' if test.reach else 'no'}`, but"
    sources = [each for each in evaluator.sides(test.source, is_source=True) if each.entity.can_initiate]
    destinations = evaluator.sides(test.destination, is_source=False)
    if test.reach and not (sources and destinations):
        yield Finding(test.line, f"tests: {expectation} {test.destination if sources else test.source} is nobody")
        return
    # `via` are the members that route to an entity. If all pairs share one, no pair may be left out.
    is_within_one_member = len(sources) == 1 and all(each.entity.via & sources[0].entity.via for each in destinations)
    names = test.source, test.destination
    names_a_set = any(name in (ALL, *rules.groups) or name.startswith(PREFIXES) for name in names)
    counterexamples = evaluator.pairs(sources, destinations, test.services, allowed=not test.reach)
    warning = None
    for source, destination, verdict in counterexamples:
        if names_a_set and is_same_location(source.entity, destination.entity):
            continue
        pair = _describe_pair(source, destination, test)
        is_exempt_from_rules = verdict.allowed and verdict.rule is None
        if is_within_one_member or not is_exempt_from_rules:
            by_rules = f"the rule on line {verdict.rule.line} allows it" if verdict.rule else "no rule allows it"
            yield Finding(test.line, f"{pair}: {expectation} {verdict.reason or by_rules}")
            return
        if warning is None:
            # No rule could fix this, and the test still says something about the other pairs.
            warning = Finding(test.line, f"{pair}: this pair is left out, because {verdict.reason}", fails=False)
            yield warning


def _describe_pair(source: Side, destination: Side, test: Test) -> str:
    address = destination.address if destination.entity.kind is Kind.INTERNET else None
    services = "anything" if test.services == EVERYTHING else format_services(test.services)
    return f"tests: {source.entity.name} to {address or destination.entity.name}, {services}"
