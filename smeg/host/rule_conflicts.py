"""Lives with the routing rules of other programs, and names those rules that are in the way.

A VPN for all traffic would also take the packets for shared networks. wg-quick puts its rules just before the first
rule that it finds, so no fixed priority wins. smegmesh therefore *overtakes* such a diversion: it adds rules just
before it (`routing_rules.py`), and removes them when the diversion goes.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterator

from smeg.errors import Problem
from smeg.host.layout import Layout
from smeg.host.routing_rules import EXIT_RULES, PREEMPTING_PRIORITIES
from smeg.model.host_setup.host_plan import HostFacts
from smeg.model.host_setup.kernel_routing import Diversion
from smeg.problems.host import EXIT_DIVERTED, MAIN_RULE_MISSING, SHARES_DIVERTED

LOWEST_PRIORITY = 3
"""Below it, wg-quick still has room for its two rules."""
MAX_MOVES = 3
MOVES_SECONDS = 60.0
"""If a program overtakes smegmesh's rules more than `MAX_MOVES` times within this time, smegmesh gives up the race."""


class RulePreemption:
    """Decides for one family which diversion is overtaken. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._moved_at: deque[float] = deque(maxlen=MAX_MOVES)
        self._priority: int | None = None
        self._has_given_up = False

    def update(self, diversion: Diversion | None, now: float) -> int | None:
        """The priority before which smegmesh's rules have to be. None if no such rules are needed, or possible."""
        if diversion is None or diversion.priority - PREEMPTING_PRIORITIES < LOWEST_PRIORITY:
            self._priority, self._has_given_up = None, False
        elif self._priority is None or diversion.priority >= self._priority:
            self._priority, self._has_given_up = diversion.priority, False
        elif len(self._moved_at) == MAX_MOVES and now < self._moved_at[0] + MOVES_SECONDS:
            self._has_given_up = True
        elif not self._has_given_up:
            self._moved_at.append(now)
            self._priority = diversion.priority
        return self._priority


def conflicting_vpn_problem(facts: HostFacts, families: Collection[int]) -> Problem | None:
    """The problem if a diversion keeps these families from an exit. Even a VPN whose rule comes after the exit's rules
    does that, because each of the two tunnels would run through the other."""
    for family, rules in facts.other_rules.items():
        found = rules.diversion
        if family in families and found and (found.is_tunnel or found.priority < EXIT_RULES.stop):
            message = f"this host cannot use an exit node, because {_described(found, family)}"
            return EXIT_DIVERTED.problem(message, interface=found.interface)
    return None


def rule_problems(layout: Layout) -> Iterator[Problem]:
    facts = layout.facts
    missing = [family for family, rules in facts.other_rules.items() if not rules.has_main_rule]
    if missing:
        message = f"the routing rule for the main table is missing for {' and '.join(f'IPv{each}' for each in missing)}"
        commands = " && ".join(f"ip -{family} rule add priority 32766 lookup main" for family in missing)
        yield MAIN_RULE_MISSING.problem(message, commands=commands)
    if 4 in layout.exit_families and (problem := conflicting_vpn_problem(facts, layout.exit_families)):
        yield problem
    for family, rules in facts.other_rules.items():
        found, has_shares = rules.diversion, any(each.version == family for each in layout.shared)
        if found and has_shares and found.priority != facts.overtaken.get(family):
            message = f"this host cannot reach shared subnets, because {_described(found, family)}"
            yield SHARES_DIVERTED.problem(message, interface=found.interface)


def _described(diversion: Diversion, family: int) -> str:
    rule = f"another program's routing rule {diversion.priority} (table {diversion.table})"
    return f"{rule} sends all of IPv{family} to {diversion.interface}"
