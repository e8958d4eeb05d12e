"""Compares expected routes with kernel route lookups, and finds the foreign rule or route that causes a mismatch.

Only a wrong lookup result is a problem. A rule is blamed only if it matches the packet and yields that result.
`HostFacts` is a snapshot of the kernel's links, routes and policy routing rules; *foreign* means not smegmesh's.
A `Layout` adds the host's settings and meshes. `SINK_INTERFACE` is the dummy interface of the kill switch.
A route is *default-like* if it is a default route, or one of the few parts into which a VPN splits one.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from itertools import islice

from msgspec import Struct

from actors.host.expected_by_source import expected_by_source, link_at
from actors.host.expected_routes import SAMPLE_PORT, ExpectedRoute, Goal, expected_routes
from actors.host.layout import Layout
from smeg.errors import Problem
from smeg.model.host_setup.host_plan import HostFacts
from smeg.model.host_setup.kernel_routing import (
    LOCAL_TABLE,
    MAIN_TABLE,
    SINK_INTERFACE,
    Address,
    ForeignRule,
    ForeignRuleSummary,
    ListedRoute,
    Packet,
    RouteLookup,
)
from smeg.problems.host import MISROUTED, MISROUTED_BY_SOURCE, NO_DEFAULT_ROUTE, REFUSED_BY_SOURCE, TUNNEL_MISROUTED
from smeg.problems.kind import ProblemKind, without_surrogates
from smeg.problems.routes import SHARED_SUBNET_SHADOWED
from smeg.util.replacing import replace

MAX_PROBLEMS = 4
MAX_BY_SOURCE = 512
"""The maximum number of lookups for samples with a source address."""
_MAX_SUBJECTS = 3
LookUp = Callable[[Packet], RouteLookup]
TunnelPackets = Mapping[str, Collection[Packet]]
"""By peer name, a sample WireGuard packet to each endpoint. Empty for a peer with a host name as an endpoint."""


class _Culprit(Struct, frozen=True):
    """The foreign rule that has decided a lookup, and the route that it has led to."""

    rule: ForeignRule
    route: ListedRoute | None
    """None if the rule itself refuses the packet."""

    @property
    def is_main_rule(self) -> bool:
        return self.rule.table == MAIN_TABLE and self.rule.is_catch_all

    @property
    def is_normal_default_route(self) -> bool:
        """Whether it is only the host's normal default route, whose removal would fix nothing."""
        is_default = self.route is not None and self.route.kind == "unicast" and self.route.prefix.prefixlen == 0
        return is_default and self.is_main_rule


def routing_problems(layout: Layout, tunnels: TunnelPackets, look_up: LookUp) -> list[Problem]:
    """Returns at most one problem for each hint, because one rule often misroutes many kinds of packets."""
    facts = layout.facts
    found: list[Problem | None] = []
    working = []
    for expected in expected_routes(layout):
        packet, routed = _route_of(expected, look_up)
        if _is_as_expected(expected, routed, facts):
            working.append(expected)
        elif _has_own_route(expected, facts):
            found.append(_mismatch_problem(expected, packet, routed, facts))
    found += _source_problems(layout, working, look_up)
    found += _tunnel_problems(facts, tunnels, look_up)

    by_hint: dict[str, Problem] = {}
    for problem in filter(None, found):
        by_hint.setdefault(problem.hint, problem)
    shown_first = (MISROUTED.code, MISROUTED_BY_SOURCE.code)
    return sorted(by_hint.values(), key=lambda problem: problem.code not in shown_first)[:MAX_PROBLEMS]


def resolve_route(destination: Address, look_up: LookUp) -> tuple[Packet, RouteLookup]:
    """A sample packet from this host, and its route. Like the kernel, looks up again after choosing the source."""
    packet = Packet(destination, SAMPLE_PORT)
    routed = look_up(packet)
    if routed.kind == "unicast" and routed.source is not None:
        packet = replace(packet, source=routed.source)
        routed = look_up(packet)
    return packet, routed


def explain_route(packet: Packet, routed: RouteLookup, facts: HostFacts) -> Problem:
    """Why a packet that should enter a mesh does not."""
    symptom = f"packets for {packet.destination} {_describe_result(routed)}"
    culprit = _find_culprit(packet, routed, facts)
    if routed.kind == "local":
        reason = "this host has that address itself"
    elif routed.interface and routed.interface == link_at(packet.destination, facts):
        reason = "this host's own network there has the same addresses, and comes first"
    elif routed.interface and packet.destination in facts.servers:
        reason = "that address is a gateway or a DNS server of this host"
    else:
        return _blame(MISROUTED, symptom, packet, culprit)
    return Problem(SHARED_SUBNET_SHADOWED.code, without_surrogates(f"{symptom}, because {reason}"))


def _route_of(expected: ExpectedRoute, look_up: LookUp) -> tuple[Packet, RouteLookup]:
    """The packet with its final mark and source, and the result of its last route lookup."""
    packet = expected.packet
    routed = look_up(packet)
    if routed.kind == "unicast" and expected.reroute_mark:
        packet = replace(packet, mark=expected.reroute_mark, source=routed.source)
        routed = look_up(packet)
    return packet, routed


def _mismatch_problem(expected: ExpectedRoute, packet: Packet, routed: RouteLookup, facts: HostFacts) -> Problem | None:
    symptom = f"packets for {expected.subject} {_describe_result(routed)}"
    if expected.goal is Goal.THIS_HOST and all(rule.table != LOCAL_TABLE for rule in _matching_rules(packet, facts)):
        message = f"{symptom}, because no routing rule leads to the local table"
        return MISROUTED.problem(message, "local", family=packet.destination.version)

    culprit = _find_culprit(packet, routed, facts)
    if expected.goal is Goal.SHARED_SUBNET and _is_own_network(packet, routed, culprit, facts):
        link = next((each for each in facts.links if each.name == routed.interface), None)
        # It is normal for a host to be in the shared subnet itself, or in a LAN with the same addresses.
        is_surprising = link is None or link.is_tunnel or link.is_for_containers
        message = f"{symptom}, because this host's own routes come first"
        return SHARED_SUBNET_SHADOWED.problem(message, interface=routed.interface) if is_surprising else None
    return _blame(MISROUTED, symptom, packet, culprit)


def _source_problems(layout: Layout, working: Collection[ExpectedRoute], look_up: LookUp) -> Iterator[Problem]:
    """One problem for each culprit. Mismatches without a culprit are ignored: forwarding can fail for many reasons."""
    facts = layout.facts
    at_risk = (each for each in expected_by_source(layout, working) if _matches_other_rules(each.packet, facts))
    by_culprit: dict[tuple[_Culprit, str], list[ExpectedRoute]] = {}
    for expected in islice(at_risk, MAX_BY_SOURCE):
        routed = look_up(expected.packet)
        if _is_as_expected(expected, routed, facts):
            continue
        culprit = _find_culprit(expected.packet, routed, facts)
        if culprit is not None and not culprit.is_normal_default_route:
            by_culprit.setdefault((culprit, _describe_result(routed)), []).append(expected)
    return (_source_problem(culprit, result, samples) for (culprit, result), samples in by_culprit.items())


def _matches_other_rules(packet: Packet, facts: HostFacts) -> bool:
    """Whether foreign rules treat this packet differently from an ordinary local packet. On most hosts they do not."""
    return _matching_rules(packet, facts) != _matching_rules(Packet(packet.destination, packet.port), facts)


def _source_problem(culprit: _Culprit, result: str, samples: Sequence[ExpectedRoute]) -> Problem:
    rule = culprit.rule
    route = culprit.route
    packet = samples[0].packet
    matched_source = None if rule.is_inverted else rule.source
    sender = matched_source or packet.iif or packet.source
    subjects = {each.network: each.subject for each in samples}
    destinations = " and for ".join(islice(subjects.values(), _MAX_SUBJECTS))
    symptom = f"packets from {sender} for {destinations} {result}"

    is_refused = route is None or route.kind != "unicast"
    is_forwarded = all(each.packet.iif and each.goal is not Goal.OWN_NETWORK for each in samples)
    kind = REFUSED_BY_SOURCE if is_refused and is_forwarded else MISROUTED_BY_SOURCE

    leads_to_other_uplink = route is not None and route.is_default_like and route.table != MAIN_TABLE
    if not leads_to_other_uplink or any(each.network is None for each in samples):
        return _blame(kind, symptom, packet, culprit)

    # The rule may be needed, as for a second uplink. So suggest `throw` routes, which continue with the next rule.
    commands = (f"ip -{packet.destination.version} route add throw {each} table {rule.table}" for each in subjects)
    return kind.problem(f"{symptom}, because of {_describe(rule)}", "throw", command=" && ".join(commands))


def _is_as_expected(expected: ExpectedRoute, routed: RouteLookup, facts: HostFacts) -> bool:
    goal = expected.goal
    if routed.kind == "local" or goal is Goal.THIS_HOST:
        return routed.kind == "local"
    if goal is Goal.OWN_NETWORK:
        return routed.interface == link_at(expected.packet.destination, facts)
    return routed.interface in facts.mesh_indexes or (goal is Goal.EXIT and routed.interface == SINK_INTERFACE)


def _has_own_route(expected: ExpectedRoute, facts: HostFacts) -> bool:
    """Whether smegmesh's own route for the packet exists. If not, the actor that owns it restores or reports it."""
    routes = (route for route in facts.routes if expected.packet.destination in route.prefix)
    if expected.goal is Goal.THIS_HOST:
        return any(route.kind == "local" for route in routes)
    own = (route for route in routes if route.is_own and route.kind == "unicast")
    default_route_counts = expected.goal is Goal.EXIT
    return any(default_route_counts or route.prefix.prefixlen > 0 for route in own)


def _is_own_network(packet: Packet, routed: RouteLookup, culprit: _Culprit | None, facts: HostFacts) -> bool:
    addresses = (each for link in facts.links if link.name == routed.interface for each in link.addresses)
    if any(packet.destination in each.network for each in addresses):
        return True
    if culprit is None or routed.table != MAIN_TABLE:
        return False
    return culprit.route is not None and not culprit.route.is_default_like


def _tunnel_problems(facts: HostFacts, tunnels: TunnelPackets, look_up: LookUp) -> Iterator[Problem]:
    """The problems of the peers none of whose endpoints is routed to the underlay. A peer may have addresses only in a
    family that this host lacks, so a missing route to one peer is no fault."""
    dead_ends = {"", SINK_INTERFACE, *facts.mesh_indexes}  # A packet that is not sent has no interface.
    blocked: dict[str, dict[Packet, RouteLookup]] = {}
    reaches_a_peer = False
    for name, packets in tunnels.items():
        lookups = {packet: look_up(packet) for packet in packets}
        is_on_this_host = any(routed.kind == "local" for routed in lookups.values())
        if is_on_this_host:
            continue
        if all(routed.interface in dead_ends for routed in lookups.values()):
            blocked[name] = lookups
        else:
            reaches_a_peer = True

    for name, lookups in blocked.items():
        for packet, routed in lookups.items():
            culprit = _find_culprit(packet, routed, facts)
            if culprit or routed.interface:
                symptom = f"WireGuard's packets for {name} at {packet.destination} {_describe_result(routed)}"
                yield _blame(TUNNEL_MISROUTED, symptom, packet, culprit)

    has_uplink = any(route.is_default_like and route.kind == "unicast" and not route.is_own for route in facts.routes)
    if blocked and not reaches_a_peer and not has_uplink:
        yield NO_DEFAULT_ROUTE.problem("this host has no route to the internet")


def _describe_result(routed: RouteLookup) -> str:
    return f"go to {routed.interface}" if routed.interface else "are not sent"


def _matching_rules(packet: Packet, facts: HostFacts) -> list[ForeignRule]:
    listed = facts.foreign_rules.get(packet.destination.version, ForeignRuleSummary()).listed
    return [rule for rule in listed if rule.matches(packet, facts.user)]


def _find_culprit(packet: Packet, routed: RouteLookup, facts: HostFacts) -> _Culprit | None:
    """The first foreign rule that matches the packet, and whose refusal or best route explains the lookup's result."""
    for rule in _matching_rules(packet, facts):
        if rule.refusal == routed.kind:
            return _Culprit(rule, None)
        routes = (each for each in facts.routes if each.table == rule.table and packet.destination in each.prefix)
        route = max(routes, key=lambda each: (each.prefix.prefixlen, -each.metric), default=None)
        if route is None or route.is_own or route.kind != routed.kind:
            continue
        is_suppressed = route.prefix.prefixlen <= rule.suppress
        if route.kind != "unicast" or (route.table == routed.table and not is_suppressed):
            return _Culprit(rule, route)
    return None


def _blame(kind: ProblemKind, symptom: str, packet: Packet, culprit: _Culprit | None) -> Problem:
    ip = f"ip -{packet.destination.version}"
    if culprit is None or culprit.is_normal_default_route:
        return kind.problem(symptom, "unknown", ip=ip)
    rule = culprit.rule
    route = culprit.route

    # Blame the rule if it refuses the packet, or diverts it to a default route. Otherwise blame the route.
    if route is None or (route.is_default_like and not culprit.is_main_rule):
        command = f"{ip} rule delete priority {rule.priority} {_address_selectors(rule)}{_action(rule)}"
        return kind.problem(f"{symptom}, because of {_describe(rule)}", command=command)

    words = str(route.prefix) if route.kind == "unicast" else f"{route.kind} {route.prefix}"
    table = "" if route.table == MAIN_TABLE else f" in table {route.table}, to which routing rule {rule.priority} leads"
    message = f"{symptom}, because of another program's route {words}{table}"
    return kind.problem(message, command=f"{ip} route delete {words} table {route.table} metric {route.metric}")


def _address_selectors(rule: ForeignRule) -> str:
    """The rule's `from` and `to` in the syntax of `ip rule`, each followed by a space."""
    if rule.is_inverted:
        return ""
    source = f"from {rule.source} " if rule.source else ""
    destination = f"to {rule.destination} " if rule.destination else ""
    return source + destination


def _describe(rule: ForeignRule) -> str:
    return f"another program's routing rule {rule.priority} ({_action(rule)})"


def _action(rule: ForeignRule) -> str:
    return rule.refusal or f"table {rule.table}"
