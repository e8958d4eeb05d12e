"""Generates random scripts for the soak test. A seed always gives the same script, whose expectations must all hold.

A script has a random topology, overlapping faults (`random_faults.py`), and a final event that restarts all stopped
hosts. After that event, the meshes must recover completely. The scripts of even seeds send traffic
instead, and come from `random_traffic.py`.
"""

from ipaddress import IPv6Network
from itertools import pairwise
from random import Random

from scenarios.script.model import Begins, Group, Script, group_of
from scenarios.script.reading import parse
from scenarios.script.values import Seconds, Share
from scenarios.script.writing import write
from scenarios.searching.random_faults import FaultGenerator
from scenarios.searching.random_traffic import TrafficScript
from smeg.util.replacing import replace

RECOVERY_EVENT = "mended"
WITH_PACKET_CHECKS = 0.5
"""The fraction of the scripts with one mesh and no exit node that also run the expensive data plane checks."""
RECOVERY_TIME = 25.0
"""Seconds allowed for recovery after the last fault, in addition to five heartbeat intervals."""
DEFAULT_INTERVAL = Seconds(5.0)
ADVERTISED_PREFIX = IPv6Network("2001:db8:1::/48")
Meshes = dict[str, tuple[str, ...]]


def draw(seed: int) -> Script:
    """Generate the script for a seed. It depends on nothing else, and passes `smeg-scenario check`."""
    rng = Random(f"{seed}/script")
    if seed % 2 == 0:
        return _draw_with_traffic(rng, f"drawn-{seed}")

    topology = draw_topology(rng)
    settings = _settings(rng) if rng.random() < 0.25 else {}
    interval = settings.get("heartBeatInterval", DEFAULT_INTERVAL)
    faults = FaultGenerator(rng, topology, interval)
    for _ in range(rng.randint(1, 12)):
        faults.add_random()

    # The founder is always up, so this event has a host even if nobody is down.
    founder = next(iter(topology.founders(topology.nodes).values()))
    events = [*sorted(faults.events), (faults.quiet_at(), f"start: [{founder}, down]", RECOVERY_EVENT)]
    packets = len(topology.meshes) > 1 or topology.has_exits or rng.random() < WITH_PACKET_CHECKS
    expectations = _expectation_lines(topology, faults, RECOVERY_TIME + 5 * interval, packets)
    return _assemble(replace(topology, name=f"drawn-{seed}", settings=settings), events, expectations)


def _draw_with_traffic(rng: Random, name: str) -> Script:
    parts = TrafficScript(rng)
    topology = replace(parts.topology, name=name, lasts=Seconds(1.0))
    return _assemble(topology, parts.events(RECOVERY_EVENT), parts.expectation_lines(RECOVERY_EVENT))


def _assemble(topology: Script, events: list[tuple[float, str, str]], expectations: list[str]) -> Script:
    timeline = [f"- {{at: {at:g} s, {text}, as: {name}}}" for at, text, name in events]
    lines = [write(topology), "timeline:", *timeline, "expect:", *expectations]
    return parse("\n".join(lines), topology.name)


def _settings(rng: Random) -> dict[str, Seconds]:
    return {
        "heartBeatInterval": Seconds(rng.choice((2, 5, 10))),
        "suspectAfter": Seconds(rng.choice((3, 4, 6))),
        "restartGrace": Seconds(rng.choice((5, 30, 60))),
        "repairInterval": Seconds(rng.choice((5, 10, 30))),
    }


def _expectation_lines(topology: Script, faults: FaultGenerator, recovery: float, packets: bool) -> list[str]:
    """The YAML lines under `expect`. `packets`: whether to check the data plane too."""
    changed = {group_of(name) for name in faults.left}
    stable = [group for group in topology.hosts if group.begins is not Begins.OUTSIDE and group.name not in changed]

    always = []
    if not faults.has_mass_outage:
        always += [f"no-live-node-pruned: {mesh}" for mesh in topology.meshes]
    if len(topology.meshes) > 1:
        always.append("no-loop: ")

    eventually = []
    for event, mesh, within in faults.expected:
        eventually.append(f"known-by-all: {{event: {event}, mesh: {mesh}}}, after: {event}, within: {within:g} s")
    for check in _recovery_checks(topology, stable, packets):
        eventually.append(f"{check}, after: {RECOVERY_EVENT}, within: {recovery:g} s")

    at_end = ["bounded: 5000"]
    at_end += [f"converged: {{mesh: {mesh}}}" for mesh in topology.meshes]
    if stable:
        at_end.append(f"same-address: [{', '.join(group.name for group in stable)}]")
    if faults.left and packets:
        at_end.append(f"no-interface-left: [{', '.join(sorted(faults.left))}]")

    lines = []
    for when, checks in (("always", always), ("eventually", eventually), ("at-end", at_end)):
        if checks:
            lines.append(f"  {when}:")
            lines += [f"  - {{{check}}}" for check in checks]
    return lines


def _recovery_checks(topology: Script, stable: list[Group], packets: bool) -> list[str]:
    """The checks that must pass after the last fault. `stable`: the groups whose hosts neither join nor leave."""
    checks = []
    for mesh in topology.meshes:
        checks.append(f"converged: {{mesh: {mesh}}}")
        checks.append(f"one-leader: {{mesh: {mesh}}}")
    if not packets or sum(int(group.count) for group in stable) < 2:
        return checks

    names = [group.name for group in stable]
    checks.append(f"reachable: {{hosts: [{', '.join(names)}], to: [{', '.join(names)}]}}")
    for group in stable:
        others = ", ".join(name for name in names if name != group.name)
        if group.advertises and others:
            checks.append(f'leads-through: {{hosts: [{others}], prefix: "{ADVERTISED_PREFIX}", over: {group.name}}}')
    return checks


# Topologies: scripts with groups, meshes and bridges, but without events.


def _script(groups: list[Group], meshes: Meshes | None = None, bridges: Meshes | None = None) -> Script:
    """Without `meshes`, all groups are in one mesh."""
    meshes = meshes or {"m": tuple(group.name for group in groups)}
    nodes = sum(int(group.count) for group in groups)
    return Script("drawn", "drawn at random", nodes, tuple(groups), meshes, bridges or {})


def draw_topology(rng: Random) -> Script:
    kinds = (_flat, _bridged, _chain, _exits)
    (kind,) = rng.choices(kinds, weights=(10, 5, 3, 3))
    return kind(rng)


def _flat(rng: Random) -> Script:
    groups = [Group("peers", rng.randint(3, 10))]
    if rng.random() < 0.6:
        groups.append(_clients(rng, rng.randint(1, 4)))
    if rng.random() < 0.3:
        latency = Seconds(rng.randint(5, 30) / 100)
        loss = Share(rng.randint(0, 3) / 100)
        groups.append(Group("far", rng.randint(1, 2), latency=latency, loss=loss))
    if rng.random() < 0.2:
        groups.append(Group("sleepers", rng.randint(1, 2), begins=Begins.OFF))
    if rng.random() < 0.5:
        groups.append(Group("guests", rng.randint(1, 3), begins=Begins.OUTSIDE))
    return _script(groups)


def _bridged(rng: Random) -> Script:
    groups = [Group("left", rng.randint(2, 6)), Group("right", rng.randint(2, 5))]
    meshes: Meshes = {"a": ("left",), "b": ("right",)}
    if rng.random() < 0.4:
        groups.append(_clients(rng, rng.randint(1, 3)))
        meshes["a"] += ("clients",)
    if rng.random() < 0.3:
        groups.append(Group("guests", rng.randint(1, 2), begins=Begins.OUTSIDE))
    groups.append(Group("edge", rng.randint(1, 3)))
    return _script(groups, meshes, {"edge": ("a", "b")})


def _chain(rng: Random) -> Script:
    """Three or four meshes in a row, or in a ring."""
    names = "abcd"[: rng.randint(3, 4)]
    groups = [Group(f"in-{name}", rng.randint(1, 3)) for name in names]
    meshes: Meshes = {name: (f"in-{name}",) for name in names}
    pairs = list(pairwise(names))
    if rng.random() < 0.5:
        pairs.append((names[-1], names[0]))
    bridges: Meshes = {f"from-{one}-to-{other}": (one, other) for one, other in pairs}
    groups += [Group(name, rng.randint(1, 2)) for name in bridges]
    return _script(groups, meshes, bridges)


def _exits(rng: Random) -> Script:
    groups = [Group("peers", rng.randint(3, 6)), Group("exits", 2, advertises=(ADVERTISED_PREFIX,))]
    if rng.random() < 0.5:
        groups.append(_clients(rng, rng.randint(1, 2)))
    return _script(groups)


def _clients(rng: Random, count: int) -> Group:
    group = Group("clients", count, role="client", nat=True)
    return replace(group, latency=Seconds(rng.randint(1, 10) / 100)) if rng.random() < 0.3 else group
