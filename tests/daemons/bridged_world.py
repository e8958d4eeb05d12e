"""A simulated world of many meshes that are connected by bridges, and a check of where its packets go.

The daemons are complete and run on the virtual runtime. Their interfaces are only remembered. Whenever an interface
changes, the packets that its host now forwards to another peer are followed: there must not be a loop at any moment.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv6Address, IPv6Network
from random import Random
from typing import Any

import networkx

from actors.control.reports.shared.mesh_view import MeshView
from scenarios.simulated.packets import End, Packets, Walk
from scenarios.simulated.population import populate
from scenarios.simulated.simulation import Host, World
from smeg import messages as m
from smeg.model.routes.advertised_routes import MAX_HOPS
from smeg.model.routes.route_policy import MeshPolicy, RoutePolicy

ALL_PAIRS = 150
"""Addresses up to which every pair is checked."""
Membership = tuple[int, int]
"""The numbers of a host and of one of its meshes. Together they stand for an address."""


@dataclass(frozen=True, slots=True)
class Topology:
    """The meshes of each host. Hosts and meshes have numbers. A host in several meshes bridges them, unless it is a
    bystander."""

    hosts: tuple[tuple[int, ...], ...]
    clients: frozenset[int] = frozenset()
    bystanders: frozenset[int] = frozenset()
    weights: Mapping[int, int] = field(default_factory=dict)
    """The weights of bridges where they are not 1."""

    def policy(self, number: int) -> RoutePolicy:
        bridges = len(self.hosts[number]) > 1 and number not in self.bystanders
        return RoutePolicy(weight=self.weights.get(number, 1), general=MeshPolicy(bridge=bridges))

    @property
    def meshes(self) -> dict[int, list[int]]:
        """The hosts of each mesh."""
        found: dict[int, list[int]] = {}
        for number, within in enumerate(self.hosts):
            for mesh in within:
                found.setdefault(mesh, []).append(number)
        return found


def random_topology(seed: int, meshes: int, hosts: int) -> Topology:
    """A random topology with at most so many meshes and hosts.

    A quarter of the hosts are in two or three meshes. Most of these are bridges, with different weights. Some of the
    other hosts are clients. The first host of each mesh is a peer.
    """
    chance = Random(seed)
    # Worlds of 3 to 30 hosts are as frequent as those of 30 to 300.
    count = round(3 * (hosts / 3) ** chance.random())
    ids = range(chance.randint(2, max(2, min(meshes, count // 3))))
    drawn: list[tuple[int, ...]] = [(mesh,) for mesh in ids]
    for _ in range(count - len(ids)):
        k = 1 if chance.random() < 0.75 else chance.choice([2, 2, 3])
        drawn.append(tuple(chance.sample(ids, min(k, len(ids)))))
    singles = [number for number in range(len(ids), len(drawn)) if len(drawn[number]) == 1]
    several = [number for number, within in enumerate(drawn) if len(within) > 1]
    return Topology(
        tuple(drawn),
        frozenset(chance.sample(singles, len(singles) // 5)),
        frozenset(chance.sample(several, len(several) // 5)),
        {number: chance.choice([1, 1, 2, 7]) for number in several},
    )


def joined(seed: int, meshes: int, each: int, bridges: int) -> Topology:
    """So many meshes with `each` hosts. Some of these hosts are also in a second mesh, and connect all meshes."""
    chance = Random(seed)
    hosts: list[tuple[int, ...]] = [(number // each,) for number in range(meshes * each)]
    links = [(mesh, chance.randrange(mesh)) for mesh in range(1, meshes)]
    while len(links) < bridges:
        a, b = chance.sample(range(meshes), 2)
        links.append((a, b))
    free = {mesh: chance.sample(range(mesh * each, (mesh + 1) * each), each) for mesh in range(meshes)}
    for a, b in links:
        number = free[a].pop()
        hosts[number] = (a, b)
    return Topology(tuple(hosts))


class Bridge(Host):
    """A host that reports each change of its interfaces to the world."""

    world: BridgedWorld

    def on_message(self, message: object) -> None:
        super().on_message(message)
        match message:
            case m.InterfaceApplied():
                self.world.on_device_applied(self, message)
            case m.RoutesChanged():
                self.world.routed_at = self.world.runtime.time
            case m.LivenessChanged():
                self.world.on_liveness(self, message)


class BridgedWorld(World):
    """A world with all meshes of `topology`. The hosts have been members for a long time, and are started by
    `start`."""

    def __init__(self, seed: int, topology: Topology, **settings: Any) -> None:
        self.packets = Packets()
        self.loops: list[str] = []
        self.routed_at = 0.0
        """When a host last chose another route, in virtual seconds."""
        self._noticed: dict[str, dict[str, float]] = {}
        """By host and mesh: when a member first thought the host dead, since the host's last start."""
        self._gone: set[str] = set()
        self._watching = False
        super().__init__(seed, len(topology.hosts), **settings)
        self.runtime.tracing = False
        self.topology = topology
        self.mesh_ids: dict[int, str] = {}
        for mesh, numbers in sorted(topology.meshes.items()):
            ordered = sorted(numbers, key=lambda number: number in topology.clients)
            clients = [self.hosts[number] for number in ordered if number in topology.clients]
            self.mesh_ids[mesh] = populate(self, [self.hosts[number] for number in ordered], clients, f"m{mesh}")
        self._names = {host.key: host.name for host in self.hosts}
        self._numbers = {host.name: number for number, host in enumerate(self.hosts)}

    def make_host(self, number: int) -> Host:
        return Bridge(self, number)

    def start(self) -> None:
        for number in range(len(self.hosts)):
            self.start_host(number)

    def start_host(self, number: int) -> None:
        host = self.hosts[number]
        self._gone.discard(host.name)
        self._noticed.pop(host.name, None)
        role = "client" if number in self.topology.clients else "peer"
        host.start(role=role, routes=self.topology.policy(number))

    def crash(self, number: int) -> None:
        """The host loses its power, and with it all its interfaces."""
        host = self.hosts[number]
        host.crash()
        self._gone.add(host.name)
        self.packets.remove(host.name)

    def alive(self, number: int) -> bool:
        return self.hosts[number].name not in self._gone

    # Reports while the world runs.

    def on_device_applied(self, host: Host, message: m.InterfaceApplied) -> None:
        if host.name in self._gone:
            return
        if self._watching:
            self._find_loops(host, self.packets.moved(host.name, message.mesh, message.plan))
        else:
            self.packets.put(host.name, message.mesh, message.plan)

    def on_liveness(self, host: Host, message: m.LivenessChanged) -> None:
        for key in message.pruned:
            name = self._names[key]
            if name in self._gone:
                self._noticed.setdefault(name, {}).setdefault(message.mesh, self.runtime.time)

    def noticed(self, number: int, otherwise: float) -> float:
        """When the death of a host was known to at least one member in each of its meshes, in virtual seconds. Each
        mesh finds it out by itself."""
        return max(self._noticed.get(self.hosts[number].name, {}).values(), default=otherwise)

    def watch(self) -> None:
        """Look for loops from now on."""
        self._watching = True

    def _find_loops(self, host: Host, moved: Iterable[IPv6Network]) -> None:
        """Check whether a packet that passes this host now goes in a circle. A loop begins where a host has chosen a
        new route."""
        for prefix in moved:
            for to in (prefix[0], prefix[-1]):
                if loop := self.packets.find_loop(host.name, to):
                    self.loops.append(f"{self.runtime.time:.3f} s: {' '.join(loop)}")

    # The present state, and what it should be.

    def address(self, number: int, mesh: int) -> IPv6Address:
        return self.view(number, mesh).table[self.hosts[number].key].address

    def view(self, number: int, mesh: int) -> MeshView:
        """The data that a host has about one of its meshes."""
        return self.hosts[number].dashboard.find(self.mesh_ids[mesh])

    def walk(self, sender: Membership, to: Membership) -> Walk:
        """The path of a packet between two hosts. Each of them is given with the mesh whose address is used."""
        return self.packets.walk(self.hosts[sender[0]].name, self.address(*sender), self.address(*to))

    def graph(self) -> networkx.Graph[Any]:
        """A graph of hosts and meshes, in which each live host is connected with its meshes. Hosts that forward nothing
        are left out."""
        graph: networkx.Graph[Any] = networkx.Graph()
        for number, within in enumerate(self.topology.hosts):
            graph.add_nodes_from(("mesh", mesh) for mesh in within if self.alive(number))
            if self.alive(number) and number not in self.topology.bystanders:
                graph.add_edges_from((("host", number), ("mesh", mesh)) for mesh in within)
        return graph

    def check(self, pairs: Iterable[tuple[Membership, Membership]]) -> list[str]:
        """Finds errors between pairs of addresses. Every packet should arrive if there is a path, and only then, by a
        shortest path."""
        graph, wrong = self.graph(), []
        meshes = [node for node in graph if node[0] == "mesh"]
        lengths = {mesh: networkx.single_source_shortest_path_length(graph, mesh) for mesh in meshes}
        for sender, to in ((sender, to) for sender, to in pairs if sender[0] != to[0]):
            steps = lengths.get(("mesh", sender[1]), {}).get(("mesh", to[1]))
            expected, walk = None if steps is None else steps // 2 + 1, self.walk(sender, to)
            if expected is not None and expected > MAX_HOPS:
                continue
            crossed = self._crossed(walk) if walk.end is End.ARRIVED else None
            # A host in several meshes may be nearer to the destination than the mesh of its source address.
            if (crossed is None) != (expected is None) or (crossed or 0) > (expected or 0):
                path = f"{walk.end}: {' '.join(walk.hosts)}"
                wrong.append(f"from {sender} to {to}: {path}; a shortest path crosses {expected} meshes")
        return wrong

    def _crossed(self, walk: Walk) -> int:
        """How many meshes a packet crossed. Several steps inside one mesh, through the relay of a client, count
        once."""
        crossed, before = 0, None
        for here, there in zip(walk.hosts, walk.hosts[1:], strict=False):
            shared = set(self._within(here)) & set(self._within(there))
            if before is None or not shared & before:
                crossed, before = crossed + 1, shared
            else:
                before = shared & before
        return crossed

    def _within(self, name: str) -> Sequence[int]:
        return self.topology.hosts[self._numbers[name]]

    def pairs(self, chance: Random) -> Iterator[tuple[Membership, Membership]]:
        """All pairs of addresses of live hosts. If there are many, each address is paired with only one address of each
        mesh."""
        hosts = enumerate(self.topology.hosts)
        living = [(number, mesh) for number, within in hosts if self.alive(number) for mesh in within]
        by_mesh: dict[int, list[Membership]] = {}
        for membership in living:
            by_mesh.setdefault(membership[1], []).append(membership)
        for sender in living:
            for memberships in by_mesh.values():
                for to in memberships if len(living) <= ALL_PAIRS else [chance.choice(memberships)]:
                    yield sender, to


SETTLING = 12.0
"""Seconds that a world has to notice a death and to become quiet."""
EVENTS = 4


@dataclass(frozen=True, slots=True)
class Settled:
    """The result of one event."""

    event: str
    failure: bool
    after: float
    """Seconds until the last node changed a route. They count from the moment at which each mesh had noticed a death,
    or from the start of a host."""
    wrong: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result for one topology."""

    topology: Topology
    events: tuple[Settled, ...]
    loops: tuple[str, ...]

    @property
    def wrong(self) -> list[str]:
        """Everything that was wrong in this topology."""
        return [f"{event.event}: {what}" for event in self.events for what in event.wrong] + list(self.loops)


def try_topology(topology: Topology, seed: int, loss: float = 0.0, events: int = EVENTS) -> Verdict:
    """Start all hosts. Then some hosts crash, at most two at the same time, and hosts return. The routes are checked
    after each event."""
    world, chance = BridgedWorld(seed, topology), Random(seed)
    world.network.loss = loss
    world.start()
    world.run(SETTLING)
    world.watch()
    found = [_checked(world, chance, "start", False, 0.0), *(_event(world, chance) for _ in range(events))]
    return Verdict(topology, tuple(found), tuple(world.loops))


def _event(world: BridgedWorld, chance: Random) -> Settled:
    numbers = range(len(world.hosts))
    living = [number for number in numbers if world.alive(number)]
    bridges = [number for number in living if len(world.topology.hosts[number]) > 1] or living
    dead = [number for number in numbers if not world.alive(number)]
    began = world.runtime.time
    if not living or (dead and chance.random() < 0.4):
        back = chance.choice(dead)
        world.start_host(back)
        world.run(SETTLING)
        return _checked(world, chance, f"host {back + 1} returns", False, began)
    gone = chance.sample(bridges, min(len(bridges), chance.choice([1, 1, 2])))
    for number in gone:
        world.crash(number)
    world.run(SETTLING)
    noticed = [world.noticed(number, began) for number in gone]
    names = " and ".join(f"host {number + 1}" for number in gone)
    return _checked(world, chance, f"{names} crash", True, max(noticed))


def _checked(world: BridgedWorld, chance: Random, event: str, failure: bool, since: float) -> Settled:
    wrong = world.check(world.pairs(chance))
    return Settled(event, failure, max(0.0, world.routed_at - since), tuple(wrong))
