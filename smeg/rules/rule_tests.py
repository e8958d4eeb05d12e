"""Runs the `tests:` of an access rules file, which assert that certain connections are allowed or blocked."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from smeg.rules.access import Access
from smeg.rules.entities import Kind
from smeg.rules.parser import ALL, PREFIXES, Rules, Test
from smeg.rules.services import EVERYTHING, format_services
from smeg.rules.verdicts import Evaluator, is_same_location


class Finding(Struct, frozen=True):
    line: int
    message: str
    fails: bool = True
    """False for a warning."""


def run_tests(access: Access, rules: Rules) -> Iterator[Finding]:
    """At most one failure and one warning for each test."""
    evaluator = Evaluator(access, (name for test in rules.tests for name in (test.source, test.destination)))
    for test in rules.tests:
        if any(name.startswith("mesh:") for name in access.leaves([test.destination])):
            message = f"tests: {test.destination} is another mesh; expected this test in the rules of that mesh"
            yield Finding(test.line, message)
        else:
            yield from _findings(evaluator, rules, test)


def _findings(evaluator: Evaluator, rules: Rules, test: Test) -> Iterator[Finding]:
    services_text = "anything" if test.services == EVERYTHING else format_services(test.services)
    expectation = f"expected `reach: {'yes' if test.reach else 'no'}`, but"
    sources = [each for each in evaluator.sides(test.source, is_source=True) if each.entity.can_initiate]
    destinations = evaluator.sides(test.destination, is_source=False)
    if test.reach and not (sources and destinations):
        yield Finding(test.line, f"tests: {expectation} {test.destination if sources else test.source} is nobody")
        return
    is_single_host = len(sources) == 1 and all(each.entity.via & sources[0].entity.via for each in destinations)
    names = test.source, test.destination
    names_a_set = any(name in (ALL, *rules.groups) or name.startswith(PREFIXES) for name in names)
    warned = False
    for source, destination, verdict in evaluator.pairs(sources, destinations, test.services, allowed=not test.reach):
        source_entity, target = source.entity, destination.entity
        if names_a_set and is_same_location(source_entity, target):
            continue
        shown = destination.address if target.kind is Kind.INTERNET and destination.address else target.name
        pair = f"tests: {source_entity.name} to {shown}, {services_text}"
        if verdict.allowed and verdict.rule is None and not is_single_host:
            # No rule could fix this, and the test still says something about the other pairs.
            if not warned:
                yield Finding(test.line, f"{pair}: this pair is left out, because {verdict.reason}", fails=False)
            warned = True
            continue
        by_rules = "no rule allows it" if verdict.rule is None else f"the rule on line {verdict.rule.line} allows it"
        yield Finding(test.line, f"{pair}: {expectation} {verdict.reason or by_rules}")
        return
