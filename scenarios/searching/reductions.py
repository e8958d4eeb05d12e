"""Builds the shrinker's candidates: versions of a script with fewer events, groups, meshes or hosts.

Removing an item also removes everything that refers to it. The other events keep their times. A candidate must not be
harder to pass than the original, so a fault must not lose the event that reverts it.
"""

from collections import Counter
from collections.abc import Callable, Collection

from scenarios.script import actions as a
from scenarios.script import expectations as e
from scenarios.script.model import MIN_NODES, Event, Script, When, group_of
from scenarios.script.names import references
from scenarios.script.selectors import EVERYONE, Named
from scenarios.script.values import Seconds
from smeg.util.replacing import replace


def only_checks(script: Script, kinds: Collection[str], lines: Collection[int] = ()) -> Script:
    """The script with only the expectations that use these checks and, if `lines` is given, are on these lines."""
    expect = (one for one in script.expect if e.WORDS[type(one.check)] in kinds)
    return replace(script, expect=tuple(one for one in expect if not lines or one.line in lines))


def without_events(script: Script, indexes: Collection[int]) -> Script | None:
    """The script without these events and all references to them. None if no expectation would remain."""
    removed = {event.name for index, event in enumerate(script.timeline) if index in indexes}
    kept: list[Event] = []
    previous_start = 0.0
    skipped_time = 0.0
    for index, (event, (start, _)) in enumerate(zip(script.timeline, script.schedule(), strict=True)):
        if index in indexes or _events_named_by(event) & removed:
            removed.add(event.name)
            skipped_time += start - previous_start
        else:
            # An event with a relative time also waits for as long as the removed events took.
            waits = Seconds(round(event.wait + skipped_time, 3))
            kept.append(replace(event, wait=waits) if event.at is None else event)
            skipped_time = 0.0
        previous_start = start

    expect = [one for one in script.expect if one.after not in removed]
    expect = [one for one in expect if not references(one.check, "event") & removed]
    if not any(isinstance(event.action, a.Traffic) for event in kept):
        expect = [one for one in expect if not isinstance(one.check, e.TRAFFIC_CHECKS)]
    if not kept:
        expect = [one for one in expect if one.when is not When.EVENTUALLY]
    return _if_expectations_remain(script, replace(script, timeline=tuple(kept), expect=tuple(expect)))


def _events_named_by(event: Event) -> set[str]:
    names = set(references(event.action, "event"))
    if event.after is not None:
        names.update(references(event.after, "event"))
    return names


def without_group(script: Script, name: str) -> Script | None:
    """The script without a group. None if too few hosts would be left, or if this removes all expectations."""
    hosts = tuple(group for group in script.hosts if group.name != name)
    removed = script.group(name).count
    nodes = script.nodes - removed if isinstance(removed, int) else script.nodes
    if not hosts or nodes < MIN_NODES:
        return None

    mesh_groups = {}
    for mesh, groups in script.meshes.items():
        mesh_groups[mesh] = tuple(group for group in groups if group != name)
    bridges = {group: meshes for group, meshes in script.bridges.items() if group != name}
    smaller = replace(script, nodes=nodes, hosts=hosts, meshes=mesh_groups, bridges=bridges)

    def names_group(item: a.Action | e.Check) -> bool:
        return any(name in (one, group_of(one)) for one in references(item, "group or host", "group", "client"))

    return _without_items(script, smaller, names_group)


def without_mesh(script: Script, name: str) -> Script | None:
    """The script without a mesh. Bridges that are left with only one mesh become ordinary members of it. None if this
    is the last mesh, or if nothing useful would be left."""
    mesh_groups = {mesh: groups for mesh, groups in script.meshes.items() if mesh != name}
    if not mesh_groups:
        return None
    bridges = {}
    for group, bridged in script.bridges.items():
        remaining = tuple(mesh for mesh in bridged if mesh != name)
        if len(remaining) > 1:
            bridges[group] = remaining
        elif remaining:
            mesh_groups[remaining[0]] = (*mesh_groups[remaining[0]], group)
    smaller = replace(script, meshes=mesh_groups, bridges=bridges)

    in_meshes = set(bridges).union(*mesh_groups.values())
    meshless = [group.name for group in script.hosts if group.name not in in_meshes]
    found: Script | None = _without_items(script, smaller, lambda item: name in references(item, "mesh"))
    for group in meshless:
        if found is None:
            return None
        found = without_group(found, group)
    return found


def _without_items(before: Script, script: Script, matches: Callable[[a.Action | e.Check], bool]) -> Script | None:
    """The script without the events and expectations for which `matches` is true."""
    expect = tuple(one for one in script.expect if not matches(one.check))
    indexes = {
        index
        for index, event in enumerate(script.timeline)
        if matches(event.action) or (event.after is not None and matches(event.after))
    }
    if before.expect and not expect:
        return None
    found = without_events(replace(script, expect=expect), indexes)
    return _if_expectations_remain(before, found) if found is not None else None


def _if_expectations_remain(before: Script, after: Script) -> Script | None:
    return after if after.expect or not before.expect else None


def resized(script: Script, sizes: dict[str, int]) -> Script:
    """The script with other numbers of hosts in some groups. All groups must then have a fixed number."""
    hosts = tuple(replace(group, count=sizes.get(group.name, group.count)) for group in script.hosts)
    return replace(script, hosts=hosts, nodes=sum(int(group.count) for group in hosts))


def leaves_no_new_fault(before: Script, after: Script) -> bool:
    """Whether every fault that persists to the end of `after` also does so in `before`."""
    return _permanent_faults(after) <= _permanent_faults(before)


def _permanent_faults(script: Script) -> Counter[tuple[object, ...]]:
    """Count the faults that neither expire nor are reverted, by verb, hosts and clock jump."""
    actions = [event.action for event in script.timeline]
    permanent: Counter[tuple[object, ...]] = Counter()
    for index, fault in enumerate(actions):
        if not fault.stays:
            continue
        is_reverted = any(fault.is_ended_by(later) and _may_overlap(later, fault) for later in actions[index + 1 :])
        if not is_reverted:
            jump = fault.jump if isinstance(fault, a.Clock) else 0.0
            permanent[type(fault), fault.selection, jump] += 1
    return permanent


def _may_overlap(one: a.Action, other: a.Action) -> bool:
    """Whether two actions may affect the same host. Only selections by name can be proven disjoint."""
    selectors = [*(one.selection or EVERYONE), *(other.selection or EVERYONE)]
    if not all(isinstance(selector, Named) for selector in selectors):
        return True

    other_names = references(other, "group or host")
    for name in references(one, "group or host"):
        for other_name in other_names:
            if name == other_name or name == group_of(other_name) or other_name == group_of(name):
                return True
    return False
