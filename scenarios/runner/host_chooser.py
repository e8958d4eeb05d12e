"""Finds the hosts that a selection means at a moment. Random choices follow from the seed of the run."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from random import Random
from typing import TypeVar

from scenarios.runner.ground_truth import GroundTruth
from scenarios.runner.testbed import Testbed, most_followed_leader
from scenarios.script import selectors as s
from scenarios.script.model import Script
from scenarios.script.selectors import Selection, Selector

T = TypeVar("T")


class HostChooser:
    def __init__(self, script: Script, truth: GroundTruth, stage: Testbed, seed: int) -> None:
        self._script = script
        self._truth = truth
        self._stage = stage
        self._random = Random(f"{seed}/choosing")
        self.subjects: dict[int, tuple[str, ...]] = {}
        """The hosts of each event, by its index in the timeline."""
        self._drawn: dict[int, tuple[str, ...]] = {}
        """The hosts that were drawn for each selector of a check."""

    def hosts(self, selection: Selection) -> tuple[str, ...]:
        """The hosts that any of these selectors means, in order and without duplicates."""
        found = dict.fromkeys(host for selector in selection for host in self._resolve(selector))
        return tuple(found)

    def stable_hosts(self, selection: Selection) -> tuple[str, ...]:
        """Like `hosts`, for a check. Hosts that were drawn stay the same until one of them is not running. Otherwise
        a check could pass merely because other hosts are drawn each time."""
        found = dict.fromkeys(host for selector in selection for host in self._resolve_stable(selector))
        return tuple(found)

    def _resolve_stable(self, selector: Selector) -> Iterable[str]:
        if not isinstance(selector, (s.Part, s.Some, s.BridgeBetween)):
            return self._resolve(selector)
        drawn = self._drawn.get(id(selector), ())
        if not drawn or not all(self._truth.running(host) for host in drawn):
            drawn = self._drawn[id(selector)] = tuple(self._resolve(selector))
        return drawn

    def sides(self, sides: Iterable[Selection]) -> tuple[tuple[str, ...], ...]:
        """The sides of a partition. `rest` means all hosts that no other side names. Without `rest`, these hosts are a
        side of their own."""
        made: list[tuple[str, ...]] = []
        assigned: set[str] = set()
        rest_side: int | None = None
        for number, side in enumerate(sides):
            if s.Rest() in side:
                rest_side = number
            chosen = self.hosts(Selection(tuple(one for one in side if not isinstance(one, s.Rest))))
            made.append(tuple(host for host in chosen if host not in assigned))
            assigned.update(made[-1])
        left = tuple(host for host in self._truth.hosts if host not in assigned)
        if rest_side is not None:
            made[rest_side] += left
        elif left:
            made.append(left)
        return tuple(made)

    def sample(self, among: Sequence[T], count: int) -> list[T]:
        """At most `count` of these, drawn at random."""
        return self._random.sample(among, min(count, len(among)))

    def leader(self, mesh: str) -> str | None:
        mesh = self._script.mesh(mesh)
        return most_followed_leader(self._stage.seen(host, mesh) for host in self._truth.running_members(mesh))[0]

    def _resolve(self, selector: Selector) -> Iterable[str]:
        truth = self._truth
        match selector:
            case s.Everyone():
                return truth.hosts
            case s.Running():
                return self._running(truth.hosts)
            case s.Down():
                return [host for host in truth.hosts if not truth.running(host)]
            case s.Named(name):
                return [name] if name in truth.groups else self._group(name)
            case s.Of(event):
                return self.subjects.get(self._script.index_of(event), ())
            case s.OfRole(role):
                return [host for host in truth.hosts if truth.groups[host].role == role]
            case s.Leader(mesh):
                leader = self.leader(mesh)
                return [leader] if leader is not None else []
            case s.Next(count, mesh):
                return self._next(count, mesh)
            case s.Part(share, group):
                running = self._running(self._group(group) if group else truth.hosts)
                return self.sample(running, max(1, round(share * len(running))))
            case s.Some(count, group):
                return self.sample(self._running(self._group(group)), count)
            case s.PeerOf(client):
                relay = self._stage.relay(client) if client in truth.groups else None
                return [relay] if relay is not None else []
            case s.BridgeBetween(one, other):
                groups = {group for group, meshes in self._script.bridges.items() if one in meshes and other in meshes}
                joined = [host for host, group in truth.groups.items() if group.name in groups]
                return self.sample(self._running(joined), 1)
            case s.Rest():
                return []

    def _next(self, count: int, mesh: str) -> list[str]:
        leader = self.leader(mesh)
        order = self._running(self._stage.succession(self._script.mesh(mesh)))
        return [host for host in order if host != leader][:count]

    def _group(self, name: str) -> list[str]:
        return [host for host, group in self._truth.groups.items() if group.name == name]

    def _running(self, hosts: Iterable[str]) -> list[str]:
        return [host for host in hosts if self._truth.running(host)]
