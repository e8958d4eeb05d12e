"""Resolves a script's selectors, such as `leader` or `2 of peers`, to host names. Random choices use the run's seed."""

from collections.abc import Iterable, Sequence
from random import Random

from scenarios.runner.ground_truth import GroundTruth
from scenarios.runner.testbed import Testbed, most_followed_leader
from scenarios.script import selectors as s
from scenarios.script.model import Script
from scenarios.script.selectors import Selection, Selector


class HostChooser:
    """Resolves selectors during one run, and remembers the hosts of past events and the random samples of checks."""

    def __init__(self, script: Script, truth: GroundTruth, testbed: Testbed, seed: int) -> None:
        self._script = script
        self._truth = truth
        self._testbed = testbed
        self._random = Random(f"{seed}/choosing")
        self.subjects: dict[int, tuple[str, ...]] = {}
        """The hosts of each event, by its index in the timeline."""
        self._samples: dict[int, tuple[str, ...]] = {}
        """By `id` of a check's random selector: its current sample."""

    def hosts(self, selection: Selection) -> tuple[str, ...]:
        """The union of the selectors' hosts, in order and without duplicates."""
        found = dict.fromkeys(host for selector in selection for host in self._resolve(selector))
        return tuple(found)

    def stable_hosts(self, selection: Selection) -> tuple[str, ...]:
        """Like `hosts`, but a random sample is kept until one of its hosts stops running. Otherwise a polled check
        could pass merely because other hosts were sampled."""
        found = dict.fromkeys(host for selector in selection for host in self._resolve_stable(selector))
        return tuple(found)

    def _resolve_stable(self, selector: Selector) -> Iterable[str]:
        if not isinstance(selector, (s.Part, s.Some, s.BridgeBetween)):
            return self._resolve(selector)
        sampled = self._samples.get(id(selector), ())
        if not sampled or not all(self._truth.running(host) for host in sampled):
            sampled = tuple(self._resolve(selector))
            self._samples[id(selector)] = sampled
        return sampled

    def sides(self, sides: Iterable[Selection]) -> tuple[tuple[str, ...], ...]:
        """Resolve the sides of a partition. Unselected hosts join the side with `rest`, or else form their own."""
        resolved: list[tuple[str, ...]] = []
        assigned: set[str] = set()
        rest_side: int | None = None
        for number, side in enumerate(sides):
            if s.Rest() in side:
                rest_side = number
            selectors = tuple(one for one in side if not isinstance(one, s.Rest))
            hosts = tuple(host for host in self.hosts(Selection(selectors)) if host not in assigned)
            resolved.append(hosts)
            assigned.update(hosts)

        unassigned = tuple(host for host in self._truth.hosts if host not in assigned)
        if rest_side is not None:
            resolved[rest_side] += unassigned
        elif unassigned:
            resolved.append(unassigned)
        return tuple(resolved)

    def sample[T](self, among: Sequence[T], count: int) -> list[T]:
        return self._random.sample(among, min(count, len(among)))

    def leader(self, mesh: str) -> str | None:
        mesh = self._script.mesh(mesh)
        views = (self._testbed.daemon_view(host, mesh) for host in self._truth.running_members(mesh))
        return most_followed_leader(views)[0]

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
                return self._successors(count, mesh)
            case s.Part(share, group):
                running = self._running(self._group(group) if group else truth.hosts)
                return self.sample(running, max(1, round(share * len(running))))
            case s.Some(count, group):
                return self.sample(self._running(self._group(group)), count)
            case s.PeerOf(client):
                relay = self._testbed.relay(client) if client in truth.groups else None
                return [relay] if relay is not None else []
            case s.BridgeBetween(one, other):
                groups = {group for group, meshes in self._script.bridges.items() if one in meshes and other in meshes}
                bridge_hosts = [host for host, group in truth.groups.items() if group.name in groups]
                return self.sample(self._running(bridge_hosts), 1)
            case s.Rest():
                return []

    def _successors(self, count: int, mesh: str) -> list[str]:
        leader = self.leader(mesh)
        order = self._running(self._testbed.succession(self._script.mesh(mesh)))
        return [host for host in order if host != leader][:count]

    def _group(self, name: str) -> list[str]:
        return [host for host, group in self._truth.groups.items() if group.name == name]

    def _running(self, hosts: Iterable[str]) -> list[str]:
        return [host for host in hosts if self._truth.running(host)]
