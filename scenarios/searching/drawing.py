"""Draws random scripts. The same seed always gives the same script, and the expectations of every drawn script must
hold.

A drawn script has a topology (`drawn_hosts`), faults that overlap (`drawn_faults`), and an end at which all faults are
over. After that, the meshes must recover completely.
"""

from __future__ import annotations

from dataclasses import replace
from random import Random

from scenarios.script.model import Begins, Script, group_of
from scenarios.script.reading import parse
from scenarios.script.values import Seconds
from scenarios.script.writing import write
from scenarios.searching.drawn_faults import Faults
from scenarios.searching.drawn_hosts import BEHIND, draw_topology

MENDED = "mended"
WITH_PACKET_CHECKS = 0.5
"""The share of the scripts with one mesh and without exits that also check packets. These checks cost the most."""
RECOVERY_TIME = 25.0
"""seconds that the meshes have for their recovery after the end of all faults, in addition to five heartbeat
intervals."""
DEFAULT_INTERVAL = Seconds(5.0)


def draw(seed: int) -> Script:
    """The script of a seed. It depends on nothing else, and `smeg-scenario check` finds no mistake in it."""
    chance = Random(f"{seed}/script")
    topology = draw_topology(chance)
    settings = _settings(chance) if chance.random() < 0.25 else {}
    interval = settings.get("heartBeatInterval", DEFAULT_INTERVAL)
    faults = Faults(chance, topology, interval)
    for _ in range(chance.randint(1, 12)):
        faults.add_random()
    # The founder is always up, so this event has a host even if nobody is down.
    founder = next(iter(topology.founders(topology.nodes).values()))
    events = [*sorted(faults.events), (faults.quiet_at(), f"start: [{founder}, down]", MENDED)]
    packets = len(topology.meshes) > 1 or topology.has_exits or chance.random() < WITH_PACKET_CHECKS
    lines = [write(replace(topology, name=f"drawn-{seed}", settings=settings)), "timeline:"]
    lines += [f"- {{at: {at:g} s, {text}, as: {name}}}" for at, text, name in events]
    lines += ["expect:", *_expected(topology, faults, RECOVERY_TIME + 5 * interval, packets)]
    return parse("\n".join(lines), f"drawn-{seed}")


def _settings(chance: Random) -> dict[str, Seconds]:
    return {
        "heartBeatInterval": Seconds(chance.choice((2, 5, 10))),
        "suspectAfter": Seconds(chance.choice((3, 4, 6))),
        "restartGrace": Seconds(chance.choice((5, 30, 60))),
        "repairInterval": Seconds(chance.choice((5, 10, 30))),
    }


def _expected(topology: Script, faults: Faults, recovery: float, packets: bool) -> list[str]:
    """The lines of the expectations."""
    changed = {group_of(name) for name in faults.left}
    stable = [group for group in topology.hosts if group.begins is not Begins.OUTSIDE and group.name not in changed]
    names = [group.name for group in stable]
    always = [] if faults.catastrophe else [f"no-live-node-pruned: {mesh}" for mesh in topology.meshes]
    always += ["no-loop: "] if len(topology.meshes) > 1 else []
    later = [f"known-by-all: {{event: {name}, mesh: {mesh}}}, after: {name}, within: {within:g} s"
             for name, mesh, within in faults.expected]  # fmt: skip
    mended = [f"{check}: {{mesh: {mesh}}}" for mesh in topology.meshes for check in ("converged", "one-leader")]
    if packets and sum(int(group.count) for group in stable) > 1:
        mended.append(f"reachable: {{hosts: [{', '.join(names)}], to: [{', '.join(names)}]}}")
        for group in stable:
            others = ", ".join(name for name in names if name != group.name)
            if group.advertises and others:
                mended.append(f'leads-through: {{hosts: [{others}], prefix: "{BEHIND}", over: {group.name}}}')
    later += [f"{check}, after: {MENDED}, within: {recovery:g} s" for check in mended]
    at_end = ["bounded: 5000", *(f"converged: {{mesh: {mesh}}}" for mesh in topology.meshes)]
    at_end += [f"same-address: [{', '.join(names)}]"] if names else []
    at_end += [f"no-interface-left: [{', '.join(sorted(faults.left))}]"] if faults.left and packets else []
    lines = []
    for when, checks in (("always", always), ("eventually", later), ("at-end", at_end)):
        lines += [f"  {when}:", *(f"  - {{{check}}}" for check in checks)] if checks else []
    return lines
