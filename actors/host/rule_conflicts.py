"""Resolves and reports conflicts with foreign policy routing rules.

A full-tunnel VPN has a rule that captures all traffic (a *diversion*), including that for shared subnets. wg-quick
inserts its rules just before the first existing rule, so no fixed priority wins. smegmesh therefore *preempts* the
foreign rule: it keeps its own rules just before it (`routing_rules.py`) for as long as that rule exists.
"""

from collections import deque
from collections.abc import Collection, Iterator

from actors.host.layout import Layout
from actors.host.routing_rules import EXIT_RULES, PREEMPTING_PRIORITIES
from smeg.errors import Problem
from smeg.model.host_setup.host_plan import HostFacts
from smeg.model.host_setup.kernel_routing import FullTunnelRule
from smeg.problems.host import EXIT_DIVERTED, MAIN_RULE_MISSING, SHARES_DIVERTED

LOWEST_PRIORITY = 3
"""The lowest priority number that smegmesh uses. It leaves room for the two rules of wg-quick."""
MAX_MOVES = 3
MOVES_SECONDS = 60.0
"""If another tool preempts smegmesh's rules more than `MAX_MOVES` times in this period, smegmesh stops competing."""


class RulePreemption:
    """Tracks the foreign rule to preempt, for one IP version. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._moved_at: deque[float] = deque(maxlen=MAX_MOVES)
        self._priority: int | None = None
        self._has_given_up = False

    def update(self, diversion: FullTunnelRule | None, now: float) -> int | None:
        """Returns the priority that smegmesh's rules have to precede. None if there is no diversion, or no room before
        it. After giving up, the rules stay where they are, and `rule_problems` reports the conflict."""
        has_moved_too_often = len(self._moved_at) == MAX_MOVES and now < self._moved_at[0] + MOVES_SECONDS
        if diversion is None or diversion.priority - PREEMPTING_PRIORITIES < LOWEST_PRIORITY:
            self._priority = None
            self._has_given_up = False
        elif self._priority is None or diversion.priority >= self._priority:  # It has not jumped ahead of smegmesh.
            self._priority = diversion.priority
            self._has_given_up = False
        elif self._has_given_up or has_moved_too_often:
            self._has_given_up = True
        else:
            self._moved_at.append(now)
            self._priority = diversion.priority
        return self._priority


def conflicting_vpn_problem(facts: HostFacts, families: Collection[int]) -> Problem | None:
    """The problem if a foreign VPN prevents these IP versions from using an exit node. If IPv4 is among them, that
    includes a VPN whose rule follows the exit node's rules, because each tunnel would run through the other."""
    for family, rules in facts.foreign_rules.items():
        diversion = rules.diversion
        would_loop = 4 in families and diversion and diversion.is_tunnel
        if family in families and diversion and (would_loop or diversion.priority < EXIT_RULES.stop):
            message = f"this host cannot use an exit node, because {_describe(diversion, family)}"
            return EXIT_DIVERTED.problem(message, interface=diversion.interface)
    return None


def rule_problems(layout: Layout) -> Iterator[Problem]:
    facts = layout.facts
    missing = [family for family, rules in facts.foreign_rules.items() if not rules.has_main_rule]
    if missing:
        message = f"the routing rule for the main table is missing for {' and '.join(f'IPv{each}' for each in missing)}"
        commands = " && ".join(f"ip -{family} rule add priority 32766 lookup main" for family in missing)
        yield MAIN_RULE_MISSING.problem(message, commands=commands)
    if problem := conflicting_vpn_problem(facts, layout.exit_families):
        yield problem
    for family, rules in facts.foreign_rules.items():
        diversion = rules.diversion
        has_shares = any(each.version == family for each in layout.remote_subnets)
        if diversion and has_shares and diversion.priority != facts.preempted_priority.get(family):
            message = f"this host cannot reach shared subnets, because {_describe(diversion, family)}"
            yield SHARES_DIVERTED.problem(message, interface=diversion.interface)


def _describe(diversion: FullTunnelRule, family: int) -> str:
    rule = f"another program's routing rule {diversion.priority} (table {diversion.table})"
    return f"{rule} sends all of IPv{family} to {diversion.interface}"
