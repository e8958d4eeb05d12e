"""Makes smaller versions of a script: with fewer events, groups, meshes or hosts.

If something is removed, everything that refers to it is removed, too. The other events keep their times. A smaller
script must not expect more than the original one, so events that undo a fault stay with it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection

from scenarios.script import actions as a
from scenarios.script import expectations as e
from scenarios.script.model import MIN_NODES, Event, Script, When, group_of
from scenarios.script.names import references
from scenarios.script.selectors import EVERYONE, Named
from scenarios.script.values import Seconds
from smeg.replacing import replace


def only_checks(script: Script, kinds: Collection[str], lines: Collection[int] = ()) -> Script:
    """The script with only those expectations that use one of these checks. If `lines` is not empty, they must also be
    on one of these lines."""
    expect = (one for one in script.expect if e.WORDS[type(one.check)] in kinds)
    return replace(script, expect=tuple(one for one in expect if not lines or one.line in lines))


def without_events(script: Script, indexes: Collection[int]) -> Script | None:
    """The script without these events, and without everything that refers to them. None if this removes all
    expectations."""
    gone = {event.name for index, event in enumerate(script.timeline) if index in indexes}
    left: list[Event] = []
    before = saved = 0.0
    for index, (event, (begins, _)) in enumerate(zip(script.timeline, script.schedule(), strict=True)):
        names = {name for item in (event.action, event.after) if item for name in references(item, "event")}
        if index in indexes or names & gone:
            gone.add(event.name)
            saved += begins - before
        else:
            # An event that counts from the previous one also waits for as long as the removed ones took.
            waits = Seconds(round(event.wait + saved, 3))
            left.append(replace(event, wait=waits) if event.at is None else event)
            saved = 0.0
        before = begins
    expect = [one for one in script.expect if one.after not in gone and not references(one.check, "event") & gone]
    if not left:
        expect = [one for one in expect if one.when is not When.EVENTUALLY]
    return _unless_empty(script, replace(script, timeline=tuple(left), expect=tuple(expect)))


def without_group(script: Script, name: str) -> Script | None:
    """The script without a group. None if too few hosts would be left, or if this removes all expectations."""
    hosts = tuple(group for group in script.hosts if group.name != name)
    gone = script.group(name).count
    nodes = script.nodes - gone if isinstance(gone, int) else script.nodes
    if not hosts or nodes < MIN_NODES:
        return None
    named = {mesh: tuple(one for one in groups if one != name) for mesh, groups in script.meshes.items()}
    bridges = {group: meshes for group, meshes in script.bridges.items() if group != name}
    smaller = replace(script, nodes=nodes, hosts=hosts, meshes=named, bridges=bridges)

    def names_group(item: a.Action | e.Check) -> bool:
        return any(name in (one, group_of(one)) for one in references(item, "group or host", "group", "client"))

    return _without_items(script, smaller, names_group)


def without_mesh(script: Script, name: str) -> Script | None:
    """The script without a mesh. Bridges that are left with only one mesh become ordinary members of it. None if this
    is the last mesh, or if nothing useful would be left."""
    named = {mesh: groups for mesh, groups in script.meshes.items() if mesh != name}
    if not named:
        return None
    bridges = {}
    for group, bridged in script.bridges.items():
        remaining = tuple(mesh for mesh in bridged if mesh != name)
        if len(remaining) > 1:
            bridges[group] = remaining
        elif remaining:
            named[remaining[0]] = (*named[remaining[0]], group)
    smaller = replace(script, meshes=named, bridges=bridges)
    in_meshes = set(bridges).union(*named.values())
    meshless = [group.name for group in script.hosts if group.name not in in_meshes]
    found: Script | None = _without_items(script, smaller, lambda item: name in references(item, "mesh"))
    for group in meshless:
        found = without_group(found, group) if found is not None else None
    return found


def _without_items(before: Script, script: Script, meant: Callable[[a.Action | e.Check], bool]) -> Script | None:
    """The script without the events and expectations for which `meant` is true."""
    expect = tuple(one for one in script.expect if not meant(one.check))
    indexes = {
        index
        for index, event in enumerate(script.timeline)
        if meant(event.action) or (event.after is not None and meant(event.after))
    }
    found = without_events(replace(script, expect=expect), indexes) if expect or not before.expect else None
    return _unless_empty(before, found) if found is not None else None


def _unless_empty(before: Script, after: Script) -> Script | None:
    return after if after.expect or not before.expect else None


def resized(script: Script, sizes: dict[str, int]) -> Script:
    """The script with other numbers of hosts in some groups. All groups must then have a fixed number."""
    hosts = tuple(replace(group, count=sizes.get(group.name, group.count)) for group in script.hosts)
    return replace(script, hosts=hosts, nodes=sum(int(group.count) for group in hosts))


def leaves_no_new_fault(before: Script, after: Script) -> bool:
    """Whether `after` has no fault that lasts to the end, unless `before` has it, too."""
    return _lasting_faults(after) <= _lasting_faults(before)


def _lasting_faults(script: Script) -> Counter[tuple[object, ...]]:
    """The faults that neither end by themselves nor are undone: their kinds, their hosts, and the jumps of clocks."""
    actions = [event.action for event in script.timeline]
    return Counter(
        (type(fault), fault.selection, fault.jump if isinstance(fault, a.Clock) else 0.0)
        for index, fault in enumerate(actions)
        if fault.stays
        and not any(fault.is_ended_by(later) and _may_share(later, fault) for later in actions[index + 1 :])
    )


def _may_share(one: a.Action, other: a.Action) -> bool:
    """Whether two actions may affect the same host. They cannot if both name all their groups and hosts, and have none
    in common."""
    selectors = [*(one.selection or EVERYONE), *(other.selection or EVERYONE)]
    if not all(isinstance(selector, Named) for selector in selectors):
        return True
    mine, theirs = (references(action, "group or host") for action in (one, other))
    return any(name in (host, group_of(host)) or host == group_of(name) for name in mine for host in theirs)
