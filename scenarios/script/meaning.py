"""Checks that the timeline and the expectations of a script make sense: that each action can affect a host, and that
each check can both fail and hold."""

from __future__ import annotations

from collections.abc import Callable

from scenarios.script import actions as a
from scenarios.script.expectations import OF_ALL_TIME, RATED, Bounded, Check, KnownByAll, Outage, SharesWithin
from scenarios.script.expectations import WORDS as CHECK_WORDS
from scenarios.script.model import Begins, Group, Script, When
from scenarios.script.names import MistakeLog, check_event, check_names
from scenarios.script.selectors import EVERYONE, Named, Part, Rest, Selection, Some
from scenarios.script.values import MOST

CHANGES_NO_MEMBER = (
    a.Loss, a.Delay, a.Duplicate, a.Reorder, a.Roam, a.NatRebind, a.DiskFull, a.CorruptState, a.CopyState, a.Invite,
    a.Advertise, a.Withdraw, a.Traffic, a.MakeAdmin, a.Rules,
)  # fmt: skip
"""Actions after which no host is gone, back, new or no longer a member. So `known-by-all` has nothing to check."""
GONE_OR_BACK = "an event after which hosts are gone, back or new"
SHORTEST = 0.05
"""seconds. The shortest interval at which something may be repeated."""


def check_timeline(script: Script, found: MistakeLog) -> None:
    before: list[str] = []
    last = 0.0
    for index, (event, (begins, _)) in enumerate(zip(script.timeline, script.schedule(), strict=True)):
        verb = a.WORDS[type(event.action)]
        if event.at is not None and event.at < last:
            found.wrong(event.line, verb, f"is at {event.at:g} s, after one at {last:g} s", "events in order")
        last = begins
        check_names(script, found, event.line, verb, event.action, before)
        if event.after is not None:
            check_names(script, found, event.line, "after", event.after, before)
            if isinstance(event.after, OF_ALL_TIME):
                message = f"{CHECK_WORDS[type(event.after)]} cannot begin to hold: it holds until it fails"
                found.wrong(event.line, "after", message, "a check that can start to hold")
            if isinstance(event.after, KnownByAll) and before:
                of = script.place(event.after.event) if event.after.event else index - 1
                _is_known(script, found, event.line, event.after, of)
        match event.action:
            case a.Partition(sides) if len(sides) < 2:
                found.wrong(event.line, verb, f"has {len(sides)} sides", "at least two")
            case a.Partition(sides) if sum(Rest() in side for side in sides) > 1:
                found.wrong(event.line, verb, "has `rest` twice", "it once")
            case a.Flap(_, lasts, down, up) if not lasts or min(down, up) < SHORTEST or lasts > MOST * (down + up):
                message = f"is down {down:g} s and up {up:g} s, for {lasts:g} s"
                found.wrong(event.line, verb, message, f"{SHORTEST:g} s or longer each, at most {MOST} times")
            case a.Traffic(each=each) if each < SHORTEST:
                found.wrong(event.line, verb, f"has {each:g} s between two packets", f"{SHORTEST:g} s or longer")
            case a.Heal(hosts) if hosts != EVERYONE:
                found.wrong(event.line, verb, "always heals all hosts", "`heal:` without hosts")
            case a.Advertise(hosts) | a.Withdraw(hosts) if not _may_mean(
                script, hosts, lambda group: bool(group.advertises)
            ):
                expected = "hosts of a group with `advertises`"
                found.wrong(event.line, verb, "needs hosts that advertise something", expected)
            case a.NatRebind(hosts) if not _may_mean(script, hosts, lambda group: group.nat):
                found.wrong(event.line, verb, "needs hosts behind a NAT", "hosts of a group with `nat: yes`")
            case a.Join(hosts) if not _may_mean(script, hosts, _begins_outside):
                expected = "hosts of a group with `begins: outside`, or some that left"
                if not script.uses(a.Leave, a.Evict):
                    found.wrong(event.line, verb, "needs hosts outside the mesh", expected)
        before.append(event.name)


def _begins_outside(group: Group) -> bool:
    return group.begins is Begins.OUTSIDE


def _may_mean(script: Script, hosts: Selection, which: Callable[[Group], bool]) -> bool:
    """Whether these selectors may mean a host of a group for which `which` is true."""
    those = [group.name for group in script.hosts if which(group)]
    for one in hosts:
        name = one.name if isinstance(one, Named) else one.group if isinstance(one, (Part, Some)) else ""
        if those and (not name or name in those or name.rpartition("-")[0] in those):
            return True
    return False


def check_expectations(script: Script, found: MistakeLog) -> None:
    events = [event.name for event in script.timeline]
    for one in script.expect:
        location = CHECK_WORDS[type(one.check)]
        if one.after:
            check_event(script, found, one.line, location, one.after, events)
        if (one.when is When.EVENTUALLY or isinstance(one.check, KnownByAll)) and not events:
            found.wrong(one.line, location, "has no event to count from", "a timeline with at least one event")
        _can_fail(script, found, one.line, location, one.check)
        if one.when is When.EVENTUALLY and isinstance(one.check, OF_ALL_TIME):
            found.wrong(one.line, location, "would always hold at once", "this check under `always` or `at-end`")
        if isinstance(one.check, KnownByAll) and events:
            _is_known(script, found, one.line, one.check, script.place(one.check.event or one.after))
        check_names(script, found, one.line, location, one.check, events)


def _can_fail(script: Script, found: MistakeLog, line: int, location: str, check: Check) -> None:
    """Report a check that can never fail, or never hold."""
    lasts = max([0.0, *(begins for begins, _ in script.schedule())]) + script.lasts
    match check:
        case Outage() if not script.uses(a.Traffic):
            found.wrong(line, location, "has no packets to count", "`traffic` in the timeline")
        case Bounded(rate=rate) if rate and lasts < RATED:
            message = f"counts messages over {RATED:g} s, but the run may last only {lasts:g} s"
            found.wrong(line, location, message, "a longer `lasts`")
        case SharesWithin(factor=factor) if factor < 1:
            found.wrong(
                line,
                location,
                f"has the factor {factor:g}",
                "at least 1, because the busiest never has less than the average",
            )


def _is_known(script: Script, found: MistakeLog, line: int, check: KnownByAll, event: int) -> None:
    """Report a `known-by-all` whose event changes nothing that the members of its mesh could know."""
    if event < 0:
        return
    action, first = script.timeline[event].action, next(iter(script.meshes), "")
    match action:
        case a.Isolate(receiving=True):
            message = "hosts that receive nothing may be thought dead or alive"
            found.wrong(line, "known-by-all", message, GONE_OR_BACK)
        case a.Join() | a.Leave() | a.Evict() if (action.mesh or first) != (check.mesh or first):
            message = f"is about {check.mesh or first}, and {script.timeline[event].name} about {action.mesh or first}"
            found.wrong(line, "known-by-all", message, f"`mesh: {action.mesh or first}`")
        case _ if isinstance(action, CHANGES_NO_MEMBER):
            message = f"after {a.WORDS[type(action)]} no host is gone, back or new"
            found.wrong(line, "known-by-all", message, GONE_OR_BACK)
