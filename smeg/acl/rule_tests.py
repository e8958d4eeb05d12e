"""Runs the `tests:` of an access rules file, which assert that certain connections are allowed or blocked. Each of
a test's two *sides*, its source and its destination, may stand for many entities: members, devices or networks.

- A test fails at the first pair of entities that contradicts it.
- If a side is a set, such as a group or a tag, pairs of an entity with itself are skipped.
- A pair that no rule can block, such as a host and its own device, is a warning. It fails a test of that host alone.
- A port without a protocol must be open for its usual one with `reach: yes`, and closed for both with `reach: no`.
- With `via`, a test must hold at each of these members. Without it, any exit node counts.
- With `reach: yes`, the source covers the same guests as in a rule. With `reach: no`, it covers all that it can mean.
"""

from collections.abc import Iterator

from msgspec import Struct

from smeg.acl.access import Access, indexes
from smeg.acl.entities import Kind
from smeg.acl.exit_access import distinct_exits, members_of
from smeg.acl.guests import NON_GUESTS
from smeg.acl.parser import ALL, PREFIXES, Rules, Test
from smeg.acl.services import EVERYTHING, format_services, intersection, usual_protocol
from smeg.acl.verdicts import Evaluator, Side, Verdict, is_same_location
from smeg.util.replacing import replace


class Finding(Struct, frozen=True):
    line: int
    message: str
    fails: bool = True
    """False for a warning."""
    is_other_protocol: bool = False
    """Whether the test fails only because its port is open for the unusual protocol, which 2.0.0 accepted."""


def run_tests(access: Access, rules: Rules) -> Iterator[Finding]:
    """At most one failure and one warning for each test."""
    evaluator = Evaluator(access, (name for test in rules.tests for name in (test.source, test.destination)))
    for test in rules.tests:
        if any(name.startswith("mesh:") for name in access.leaves([test.destination])):
            message = f"tests: {test.destination} is another mesh; expected this test in the rules of that mesh"
            yield Finding(test.line, message)
        elif test.via:
            yield from _findings_at_exits(access, rules, test, test.via)
        else:
            yield from _findings(evaluator, rules, test)


def _findings_at_exits(access: Access, rules: Rules, test: Test, via: str) -> Iterator[Finding]:
    exits = access.bitmap(via) & members_of(access)
    if not exits:
        yield Finding(test.line, f"tests: nothing is tested, because {via} is no member", fails=test.reach)
    for group in distinct_exits(exits, access):
        evaluator = Evaluator(access.at_exits(group), [test.source])
        name = access.entities[next(indexes(group))].name
        if found := list(_findings(evaluator, rules, test)):
            yield from (replace(each, message=f"{each.message} (via {name})") for each in found)
            return


def _findings(evaluator: Evaluator, rules: Rules, test: Test) -> Iterator[Finding]:
    reach = "yes" if test.reach else "no"
    expectation = f"expected `reach: {reach}`, but"
    sources = [each for each in evaluator.sides(test.source, is_source=True) if each.entity.can_initiate]
    if test.reach:
        sources = evaluator.without_unnamed_guests(sources, test.source)
    destinations = evaluator.sides(test.destination, is_source=False)
    if test.reach and not (sources and destinations):
        empty_side = test.destination if sources else test.source
        yield Finding(test.line, f"tests: {expectation} {empty_side} is nobody")
        return

    names = test.source, test.destination
    names_a_set = any(name in (ALL, NON_GUESTS, *rules.groups) or name.startswith(PREFIXES) for name in names)
    # `via` has the members through which an entity is reached.
    is_about_one_host = len(sources) == 1 and all(each.entity.via & sources[0].entity.via for each in destinations)

    has_warned = False
    services = usual_protocol(test.services) if test.reach else test.services
    contradictions = evaluator.pairs(sources, destinations, services, allowed=not test.reach)
    for source, destination, verdict in contradictions:
        if names_a_set and is_same_location(source.entity, destination.entity):
            continue
        pair = _describe_pair(source, destination, test)
        can_rules_fix_it = not verdict.allowed or verdict.rule is not None
        if can_rules_fix_it or is_about_one_host:
            yield _failure(test, verdict, f"{pair}: {expectation}")
            return
        if not has_warned:
            has_warned = True
            yield Finding(test.line, f"{pair}: this pair is left out, because {verdict.reason}", fails=False)


def _failure(test: Test, verdict: Verdict, start: str) -> Finding:
    if not verdict.allowed and (other := intersection(test.services, verdict.reached)):
        cause = f"only {other[0].protocol.upper()} is allowed; to test that, write `port: {other[0]}`"
        return Finding(test.line, f"{start} {cause}", is_other_protocol=True)
    return Finding(test.line, f"{start} {_cause(verdict)}")


def _cause(verdict: Verdict) -> str:
    if verdict.reason:
        return verdict.reason
    return f"the rule on line {verdict.rule.line} allows it" if verdict.rule else "no rule allows it"


def _describe_pair(source: Side, destination: Side, test: Test) -> str:
    address = destination.address if destination.entity.kind is Kind.INTERNET else None
    services = "anything" if test.services == EVERYTHING else format_services(test.services)
    return f"tests: {source.entity.name} to {address or destination.entity.name}, {services}"
