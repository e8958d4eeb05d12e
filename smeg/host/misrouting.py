"""Compares the expected routes with the kernel's answers, and names the rule or route that is to blame.

Only the kernel's answer makes a problem. A rule is named only if it applies to the packet and leads to that answer.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from itertools import islice

from msgspec import Struct

from smeg.errors import Problem
from smeg.host.expected_by_source import expected_by_source, link_at
from smeg.host.expected_routes import SAMPLE_PORT, ExpectedRoute, Goal, expected_routes
from smeg.host.layout import Layout
from smeg.model.host_setup.host_plan import HostFacts
from smeg.model.host_setup.kernel_routing import (
    DEAD_END,
    LOCAL_TABLE,
    MAIN_TABLE,
    Address,
    ForeignRule,
    ForeignRuleSummary,
    ListedRoute,
    Packet,
    RouteLookup,
)
from smeg.problems.host import MISROUTED, MISROUTED_BY_SOURCE, NO_DEFAULT_ROUTE, REFUSED_BY_SOURCE, TUNNEL_MISROUTED
from smeg.problems.kind import ProblemKind, encodable
from smeg.problems.routes import SHARE_HIDDEN
from smeg.replacing import replace

MAX_PROBLEMS = 4
MAX_BY_SOURCE = 512
"""The most packets from certain senders that are looked up."""
_MAX_SUBJECTS = 3
LookUp = Callable[[Packet], RouteLookup]
TunnelPackets = Mapping[str, Collection[Packet]]
"""For the names of some peers, a packet of WireGuard to each of their endpoints. There is none for a host name."""


class _Culprit(Struct, frozen=True):
    rule: ForeignRule
    route: ListedRoute | None
    """None if the rule itself refuses the packet."""


def routing_problems(layout: Layout, tunnels: TunnelPackets, look_up: LookUp) -> list[Problem]:
    """At most one problem for each remedy, because one rule often takes many kinds of packets."""
    facts = layout.facts
    found: list[Problem | None] = []
    working = []
    for expected in expected_routes(layout):
        packet, routed = _route_of(expected, look_up)
        if _is_right(expected, routed, facts):
            working.append(expected)
        elif _is_set_up(expected, facts):
            found.append(_problem(expected, packet, routed, facts))
    found += _source_problems(layout, working, look_up)
    by_remedy: dict[str, Problem] = {}
    for problem in (*filter(None, found), *_tunnel_problems(facts, tunnels, look_up)):
        by_remedy.setdefault(problem.hint, problem)
    first = (MISROUTED.code, MISROUTED_BY_SOURCE.code)
    return sorted(by_remedy.values(), key=lambda problem: problem.code not in first)[:MAX_PROBLEMS]


def resolve_route(destination: Address, look_up: LookUp) -> tuple[Packet, RouteLookup]:
    """A packet of a connection from this host, and where it goes. The kernel routes again once it has chosen the source
    address."""
    packet = Packet(destination, SAMPLE_PORT)
    routed = look_up(packet)
    if routed.kind == "unicast" and routed.source is not None:
        packet = replace(packet, source=routed.source)
        routed = look_up(packet)
    return packet, routed


def explain_route(packet: Packet, routed: RouteLookup, facts: HostFacts) -> Problem:
    """Why a packet does not enter a mesh, although the plan says so."""
    seen = f"packets for {packet.destination} {_fate(routed)}"
    culprit = _culprit(packet, routed, facts)
    if routed.kind == "local":
        reason = "this host has that address itself"
    elif routed.interface and routed.interface == link_at(packet.destination, facts):
        reason = "this host's own network there has the same addresses, and comes first"
    elif routed.interface and packet.destination in facts.servers:
        reason = "that address is a gateway or a DNS server of this host"
    else:
        return _blame(MISROUTED, seen, packet, culprit)
    return Problem(SHARE_HIDDEN.code, encodable(f"{seen}, because {reason}"))


def _route_of(expected: ExpectedRoute, look_up: LookUp) -> tuple[Packet, RouteLookup]:
    """The packet as the kernel routes it last, and the kernel's answer."""
    packet = expected.packet
    routed = look_up(packet)
    if routed.kind == "unicast" and expected.later_mark:
        packet = replace(packet, mark=expected.later_mark, source=routed.source)
        routed = look_up(packet)
    return packet, routed


def _problem(expected: ExpectedRoute, packet: Packet, routed: RouteLookup, facts: HostFacts) -> Problem | None:
    seen = f"packets for {expected.subject} {_fate(routed)}"
    if expected.goal is Goal.THIS_HOST and all(rule.table != LOCAL_TABLE for rule in _rules(packet, facts)):
        message = f"{seen}, because no routing rule leads to the local table"
        return MISROUTED.problem(message, "local", family=packet.destination.version)
    culprit = _culprit(packet, routed, facts)
    if expected.goal is Goal.SHARE and _is_own_network(packet, routed, culprit, facts):
        link = next((each for each in facts.links if each.name == routed.interface), None)
        # A host at the shared site itself, or in a home with the same addresses, is nothing unusual.
        is_surprising = link is None or link.is_tunnel or link.is_for_containers
        message = f"{seen}, because this host's own routes come first"
        return SHARE_HIDDEN.problem(message, interface=routed.interface) if is_surprising else None
    return _blame(MISROUTED, seen, packet, culprit)


def _source_problems(layout: Layout, working: Collection[ExpectedRoute], look_up: LookUp) -> Iterator[Problem]:
    """One problem for each culprit. The kernel has many other reasons not to forward a packet."""
    facts = layout.facts
    at_risk = (each for each in expected_by_source(layout, working) if _meets_other_rules(each.packet, facts))
    taken: dict[tuple[_Culprit, str], list[ExpectedRoute]] = {}
    for expected in islice(at_risk, MAX_BY_SOURCE):
        routed = look_up(expected.packet)
        culprit = None if _is_right(expected, routed, facts) else _culprit(expected.packet, routed, facts)
        if culprit is not None and not _is_ordinary(culprit):
            taken.setdefault((culprit, _fate(routed)), []).append(expected)
    return (_source_problem(culprit, fate, samples) for (culprit, fate), samples in taken.items())


def _meets_other_rules(packet: Packet, facts: HostFacts) -> bool:
    """Whether other programs' rules tell this packet from an ordinary packet of this host. On most hosts none does."""
    return _rules(packet, facts) != _rules(Packet(packet.destination, packet.port), facts)


def _source_problem(culprit: _Culprit, fate: str, samples: Sequence[ExpectedRoute]) -> Problem:
    rule, route, packet = culprit.rule, culprit.route, samples[0].packet
    sender = rule.source if rule.source and not rule.is_inverted else packet.iif or packet.source
    subjects = {each.network: each.subject for each in samples}
    seen = f"packets from {sender} for {' and for '.join(islice(subjects.values(), _MAX_SUBJECTS))} {fate}"
    is_refused = route is None or route.kind != "unicast"
    is_inside = all(each.packet.iif and each.goal is not Goal.OWN_NETWORK for each in samples)
    kind = REFUSED_BY_SOURCE if is_refused and is_inside else MISROUTED_BY_SOURCE
    if route is None or None in subjects or not route.is_wide or route.table == MAIN_TABLE:
        return _blame(kind, seen, packet, culprit)
    # The rule has its purpose, such as a second uplink. After a route of the type `throw`, the later rules apply.
    commands = (f"ip -{packet.destination.version} route add throw {each} table {rule.table}" for each in subjects)
    return kind.problem(f"{seen}, because of {_described(rule)}", "throw", command=" && ".join(commands))


def _is_right(expected: ExpectedRoute, routed: RouteLookup, facts: HostFacts) -> bool:
    goal = expected.goal
    if routed.kind == "local" or goal is Goal.THIS_HOST:
        return routed.kind == "local"
    if goal is Goal.OWN_NETWORK:
        return routed.interface == link_at(expected.packet.destination, facts)
    return routed.interface in facts.mesh_indexes or (goal is Goal.EXIT and routed.interface == DEAD_END)


def _is_set_up(expected: ExpectedRoute, facts: HostFacts) -> bool:
    """Whether the route exists that the packet should take. Otherwise its owner restores it, or reports why it
    cannot."""
    routes = (route for route in facts.routes if expected.packet.destination in route.prefix)
    if expected.goal is Goal.THIS_HOST:
        return any(route.kind == "local" for route in routes)
    own = (route for route in routes if route.is_own and route.kind == "unicast")
    return any(expected.goal is Goal.EXIT or route.prefix.prefixlen for route in own)


def _is_own_network(packet: Packet, routed: RouteLookup, culprit: _Culprit | None, facts: HostFacts) -> bool:
    addresses = (each for link in facts.links if link.name == routed.interface for each in link.addresses)
    route = culprit.route if culprit is not None and routed.table == MAIN_TABLE else None
    return (route is not None and not route.is_wide) or any(packet.destination in each.network for each in addresses)


def _tunnel_problems(facts: HostFacts, tunnels: TunnelPackets, look_up: LookUp) -> Iterator[Problem]:
    """A peer may have addresses only in a family that this host lacks, so a missing route to one peer is no fault."""
    answers = {name: {packet: look_up(packet) for packet in packets} for name, packets in tunnels.items()}
    others = {name: found for name, found in answers.items() if all(each.kind != "local" for each in found.values())}
    blocked = {name: found for name, found in others.items() if not any(_leaves(one, facts) for one in found.values())}
    for name, found in blocked.items():
        for packet, routed in found.items():
            if (culprit := _culprit(packet, routed, facts)) or routed.interface:
                seen = f"WireGuard's packets for {name} at {packet.destination} {_fate(routed)}"
                yield _blame(TUNNEL_MISROUTED, seen, packet, culprit)
    has_uplink = any(route.is_wide and route.kind == "unicast" and not route.is_own for route in facts.routes)
    if others and blocked == others and not has_uplink:
        yield NO_DEFAULT_ROUTE.problem("this host has no route to the internet")


def _leaves(routed: RouteLookup, facts: HostFacts) -> bool:
    return routed.interface not in ("", DEAD_END, *facts.mesh_indexes)


def _fate(routed: RouteLookup) -> str:
    return f"go to {routed.interface}" if routed.interface else "are not sent"


def _rules(packet: Packet, facts: HostFacts) -> list[ForeignRule]:
    listed = facts.other_rules.get(packet.destination.version, ForeignRuleSummary()).listed
    return [rule for rule in listed if rule.matches(packet, facts.user)]


def _culprit(packet: Packet, routed: RouteLookup, facts: HostFacts) -> _Culprit | None:
    for rule in _rules(packet, facts):
        if rule.refusal == routed.kind:
            return _Culprit(rule, None)
        routes = (each for each in facts.routes if each.table == rule.table and packet.destination in each.prefix)
        route = max(routes, key=lambda each: (each.prefix.prefixlen, -each.metric), default=None)
        if route is None or route.is_own or route.kind != routed.kind:
            continue
        if route.kind != "unicast" or (route.table == routed.table and route.prefix.prefixlen > rule.suppress):
            return _Culprit(rule, route)
    return None


def _blame(kind: ProblemKind, seen: str, packet: Packet, culprit: _Culprit | None) -> Problem:
    ip = f"ip -{packet.destination.version}"
    if culprit is None or _is_ordinary(culprit):
        return kind.problem(seen, "unknown", ip=ip)
    rule, route = culprit.rule, culprit.route
    if route is None or (route.is_wide and not (route.table == MAIN_TABLE and rule.is_catch_all)):
        sender = f"from {rule.source} " if rule.source and not rule.is_inverted else ""
        to = f"to {rule.destination} " if rule.destination and not rule.is_inverted else ""
        command = f"{ip} rule delete priority {rule.priority} {sender}{to}{_action(rule)}"
        return kind.problem(f"{seen}, because of {_described(rule)}", command=command)
    words = str(route.prefix) if route.kind == "unicast" else f"{route.kind} {route.prefix}"
    table = "" if route.table == MAIN_TABLE else f" in table {route.table}, to which routing rule {rule.priority} leads"
    message = f"{seen}, because of another program's route {words}{table}"
    return kind.problem(message, command=f"{ip} route delete {words} table {route.table} metric {route.metric}")


def _described(rule: ForeignRule) -> str:
    return f"another program's routing rule {rule.priority} ({_action(rule)})"


def _action(rule: ForeignRule) -> str:
    return rule.refusal or f"table {rule.table}"


def _is_ordinary(culprit: _Culprit) -> bool:
    """Every packet ends at the host's default route if nothing else takes it. Removing that route is no remedy."""
    route = culprit.route
    is_default = route is not None and route.kind == "unicast" and not route.prefix.prefixlen
    return is_default and culprit.rule.table == MAIN_TABLE and culprit.rule.is_catch_all
