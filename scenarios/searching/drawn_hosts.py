"""Draws random topologies: scripts with groups of hosts, their meshes and the bridges between these, but no events."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import IPv6Network
from itertools import pairwise
from random import Random

from scenarios.script.model import Begins, Group, Script
from scenarios.script.values import Seconds, Share

BEHIND = IPv6Network("2001:db8:1::/48")
Meshes = dict[str, tuple[str, ...]]


def _script(groups: list[Group], meshes: Meshes | None = None, bridges: Meshes | None = None) -> Script:
    """Without `meshes`, all groups are in one mesh."""
    meshes = meshes or {"m": tuple(group.name for group in groups)}
    nodes = sum(int(group.count) for group in groups)
    return Script("drawn", "drawn at random", nodes, tuple(groups), meshes, bridges or {})


def draw_topology(chance: Random) -> Script:
    kinds = (_flat, _bridged, _chain, _exits)
    (kind,) = chance.choices(kinds, (10, 5, 3, 3))
    return kind(chance)


def _flat(chance: Random) -> Script:
    groups = [Group("peers", chance.randint(3, 10))]
    if chance.random() < 0.6:
        groups.append(_clients(chance, chance.randint(1, 4)))
    if chance.random() < 0.3:
        latency, loss = Seconds(chance.randint(5, 30) / 100), Share(chance.randint(0, 3) / 100)
        groups.append(Group("far", chance.randint(1, 2), latency=latency, loss=loss))
    if chance.random() < 0.2:
        groups.append(Group("sleepers", chance.randint(1, 2), begins=Begins.OFF))
    if chance.random() < 0.5:
        groups.append(Group("guests", chance.randint(1, 3), begins=Begins.OUTSIDE))
    return _script(groups)


def _bridged(chance: Random) -> Script:
    groups = [Group("left", chance.randint(2, 6)), Group("right", chance.randint(2, 5))]
    meshes: Meshes = {"a": ("left",), "b": ("right",)}
    if chance.random() < 0.4:
        groups.append(_clients(chance, chance.randint(1, 3)))
        meshes["a"] += ("clients",)
    if chance.random() < 0.3:
        groups.append(Group("guests", chance.randint(1, 2), begins=Begins.OUTSIDE))
    groups.append(Group("edge", chance.randint(1, 3)))
    return _script(groups, meshes, {"edge": ("a", "b")})


def _chain(chance: Random) -> Script:
    """Three or four meshes in a row, or in a ring."""
    names = "abcd"[: chance.randint(3, 4)]
    groups = [Group(f"in-{name}", chance.randint(1, 3)) for name in names]
    meshes: Meshes = {name: (f"in-{name}",) for name in names}
    pairs = list(pairwise(names))
    if chance.random() < 0.5:
        pairs.append((names[-1], names[0]))
    bridges: Meshes = {f"from-{one}-to-{other}": (one, other) for one, other in pairs}
    groups += [Group(name, chance.randint(1, 2)) for name in bridges]
    return _script(groups, meshes, bridges)


def _exits(chance: Random) -> Script:
    groups = [Group("peers", chance.randint(3, 6)), Group("exits", 2, advertises=(BEHIND,))]
    if chance.random() < 0.5:
        groups.append(_clients(chance, chance.randint(1, 2)))
    return _script(groups)


def _clients(chance: Random, count: int) -> Group:
    group = Group("clients", count, role="client", nat=True)
    return replace(group, latency=Seconds(chance.randint(1, 10) / 100)) if chance.random() < 0.3 else group
