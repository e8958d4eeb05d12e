"""The simulated world as a stage: real actors in virtual time, and thousands of hosts. The same seed gives the same
run."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from hashlib import blake2b
from ipaddress import IPv6Network
from itertools import combinations
from math import ceil, inf

from actors.address import ActorKind
from scenarios.playing.stage import Limit, Observer, PacketPath, PlannedAct, Seen
from scenarios.script import expectations as e
from scenarios.script.actions import Rules, Traffic
from scenarios.script.model import SETTINGS, Begins, Group, Script
from scenarios.simulated.actions import SimulatedActions
from scenarios.simulated.internet import Internet
from scenarios.simulated.landscape import needs_nats, place
from scenarios.simulated.later_version import UNKNOWN_FIELDS
from scenarios.simulated.limits import limits
from scenarios.simulated.population import populate
from scenarios.simulated.simulated_host import DaemonView, SimulatedHost
from scenarios.simulated.simulation import Host, World
from scenarios.simulated.tracing import Tracer
from scenarios.simulated.tunnels import Tunnels
from scenarios.simulated.wireguard import WireGuard
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.membership.core import Membership
from smeg.model.device import DeviceState, WgPeer
from smeg.model.load_sharing import DEFAULT
from smeg.model.members import Members
from smeg.model.route_policy import MeshPolicy, RoutePolicy

WARM_UP = 12.0
"""seconds that hosts need at least after their start until they are idle."""
IDLE_TIMEOUT = 60.0
HANDSHAKE_INTERVAL = 5.0
"""seconds, as in the daemon."""
NEEDS_DEVICES = (e.Reachable, e.Unreachable, e.NoLoop, e.SharesWithin, e.LeadsThrough, e.NoInterfaceLeft, Traffic)


class ScriptWorld(World):
    """The hosts of a script, with the names that the script gives them."""

    def __init__(self, seed: int, names: Iterable[str], stage: SimulatedStage, planned: bool, with_nats: bool) -> None:
        self._names = list(names)
        self._stage = stage
        self._planned = planned
        super().__init__(seed, len(self._names), handshake_interval=HANDSHAKE_INTERVAL if with_nats else 0.0)
        self.runtime.tracing = False

    def make_host(self, number: int) -> Host:
        return SimulatedHost(self, number, self._names[number - 1], self._stage, self._planned)


class SimulatedStage:
    kind = "simulated"

    def __init__(self, script: Script, nodes: int, seed: int) -> None:
        self._script = script
        self.groups: dict[str, Group] = dict(script.names(nodes))
        self._nodes = nodes
        with_nats = needs_nats(script)
        self._planned = with_nats or script.uses(*NEEDS_DEVICES)
        clients = (name for name, group in self.groups.items() if group.role == "client")
        self._tunnel_clients = frozenset(clients if self._planned else ())
        self._checks_loops = script.uses(e.NoLoop)
        self.world = ScriptWorld(seed, self.groups, self, self._planned, with_nats)
        self.players = {host.name: host for host in self.world.hosts if isinstance(host, SimulatedHost)}
        self.names = {player.key: name for name, player in self.players.items()}
        self.internet: Internet | None = None
        """Set only if the paths of packets depend on the networks."""
        self.tunnels: Tunnels | WireGuard = self._build_networks() if with_nats else Tunnels(self.world.network)
        self.tracer = Tracer(self.players, self.world.network, self.tunnels)
        self.packets = self.tracer.packets
        self.ids: dict[str, str] = {}
        """The ids of the meshes, by name."""
        self._mesh_names: dict[str, str] = {}
        self.founders: dict[str, SimulatedHost] = {}
        self._observer: Observer | None = None
        self._idle_at = inf
        self._trace = blake2b(digest_size=16)
        self._marks: list[str] = []
        self._silent: tuple[frozenset[NodeKey], frozenset[str]] = (frozenset(), frozenset())
        self._actions = SimulatedActions(self)
        self.world.network.recorder = self._sent

    def _build_networks(self) -> WireGuard:
        runtime, network = self.world.runtime, self.world.network
        self.internet = Internet(lambda: runtime.time, network.connects, place(self.groups), network.tcp)
        wireguard, sites = WireGuard(runtime, self.internet), self.internet.sites
        for name, player in self.players.items():
            player.place_at(sites[name], wireguard)
        network.separate((one, other) for one, other in combinations(sites, 2) if not sites[one].meets(sites[other]))
        return wireguard

    def limits(self, script: Script) -> list[Limit]:
        return limits(script)

    @property
    def now(self) -> float:
        return self.world.runtime.time - self._idle_at

    # Running.

    def set_up(self, observer: Observer) -> None:
        self._observer = observer
        for name, group in self.groups.items():
            self.players[name].later = group.speaks == "later"
        for mesh in self._script.meshes:
            self._make_mesh(mesh)
        default = any(DEFAULT in group.advertises for group in self._script.hosts)
        settings = {SETTINGS[key]: value for key, value in self._script.settings.items()}
        for name, group in self.groups.items():
            player = self.players[name]
            player.has_documents = group.begins is not Begins.OUTSIDE
            player.has_rules = self._script.uses(Rules)
            player.behind = frozenset(group.advertises)
            policy = MeshPolicy(bridge=group.name in self._script.bridges, accept_defaults=default)
            routes = RoutePolicy(player.behind, probed=bool(player.behind), general=policy)
            player.arguments = {**settings, "role": group.role, "routes": routes}
            self._actions.set_link(player, own_delay=group.latency, own_loss=group.loss)
            if group.begins is not Begins.OFF:
                player.begin()
        self.run(self._warm_up)
        end = self.world.runtime.time + IDLE_TIMEOUT
        while not self._is_idle():
            if self.world.runtime.time > end:
                what = f"{self._script.name} is not at rest {IDLE_TIMEOUT:g} s after its start"
                raise LocalError("never-at-rest", what, "see whether its meshes and settings can work")
            self.run(1.0)
        self._idle_at = self.world.runtime.time

    @property
    def _warm_up(self) -> float:
        return WARM_UP * min(2, len(self._script.meshes))

    def _make_mesh(self, mesh: str) -> None:
        ordered = [self.players[name] for name in self._script.first_members(mesh, self._nodes)]
        clients = [host for host in ordered if self._is_client(host)]
        trusted = self._script.has_exits
        terms = {host: self.groups[host.name].certified for host in ordered[1:]}
        certified: dict[Host, int] = {host: ceil(term + self._warm_up) for host, term in terms.items() if term}
        later: dict[Host, Mapping[str, str]] = {host: UNKNOWN_FIELDS for host in ordered if host.later}
        found = populate(self.world, ordered, clients, mesh, trusted, certified, later)
        self.ids[mesh], self._mesh_names[found] = found, mesh
        self.founders[mesh] = ordered[0]

    def _is_client(self, player: SimulatedHost) -> bool:
        return self.groups[player.name].role == "client"

    def _begins_off(self, player: SimulatedHost) -> bool:
        return self.groups[player.name].begins is Begins.OFF

    def _is_idle(self) -> bool:
        off = frozenset(player.key for player in self.players.values() if self._begins_off(player))
        for player in self.players.values():
            meshes = self._script.meshes_of(self.groups[player.name])
            for mesh in meshes if player.key not in off else ():
                seat = self._seat(player.name, mesh)
                members = seat.members.members if seat is not None and seat.members is not None else {}
                if (
                    seat is None
                    or seat.leader is None
                    or seat.silent - self._without_common_family(player) != off & members.keys()
                ):
                    return False
        return True

    def _without_common_family(self, player: SimulatedHost) -> frozenset[NodeKey]:
        """The hosts that have no address family in common with this one. A client thinks that their daemons are
        down."""
        apart = self.world.network.apart
        return frozenset(self.players[other].key for one, other in apart if one == player.name)

    def run(self, seconds: float) -> None:
        """Let time pass. Raises `LocalError` if an actor fails by itself."""
        try:
            self.world.run(seconds)
        except RuntimeError as failure:
            what = f"{failure}: {failure.__cause__!r}"
            raise LocalError("actor-failed", what, "that is a defect of the daemon: see the traceback") from failure
        while len(self._marks) + 1 <= self.now + 1e-9:
            self._marks.append(self._trace.hexdigest()[:16])

    def do(self, act: PlannedAct) -> None:
        self._actions.do(act)

    def close(self) -> None:
        pass

    # Callbacks of the hosts.

    def _sent(self, source: str, target: str, payload: bytes) -> None:
        self._trace.update(f"{self.world.runtime.time:.9f} {source} {target} {len(payload)} ".encode() + payload)
        if source in self._tunnel_clients:
            self.players[source].dial(self.players[target])

    def add_to_trace(self, *words: str) -> None:
        """Add something that happened to the digest of the run."""
        self._trace.update(f"{self.world.runtime.time:.9f} {' '.join(words)}\n".encode())

    def liveness_changed(
        self,
        player: SimulatedHost,
        mesh: str,
        gone: frozenset[NodeKey],
        back: frozenset[NodeKey],
        pruned: frozenset[NodeKey],
    ) -> None:
        lost, found, ended = (tuple(sorted(self.names[key] for key in keys)) for keys in (gone, back, pruned))
        called = self._mesh_names.get(mesh, mesh)
        self.add_to_trace(player.name, called, "-", *lost, "+", *found, "x", *ended)
        if self._observer is not None:
            self._observer.report_liveness(player.name, called, lost, found, ended)

    def device_applied(self, player: SimulatedHost, mesh: str, plan: DeviceState) -> None:
        self.add_to_trace(player.name, "applied", mesh, str(len(plan.peers)))
        if not self._checks_loops or self.now < 0:
            self.packets.put(player.name, mesh, plan)
            return
        for prefix in self.packets.moved(player.name, mesh, plan):
            for to in (prefix[0], prefix[-1]):
                circle = self.packets.circle(player.name, to)
                if circle and self._observer is not None:
                    self._observer.report_loop(circle)

    def keepalive_sent(self, player: SimulatedHost, key: bytes, peer: WgPeer) -> bool:
        to = self.tunnels.find(player.name, peer)
        if to is None or not self.world.network.connects(player.name, to):
            return False
        there = self.packets.states.get(to, {}).values()
        taken = any(state.public_key == peer.public_key and key in state.peers for state in there)
        if taken:
            self.tunnels.spoke(player.name, key, to)
        return taken

    def removed(self, player: SimulatedHost, device: DeviceState) -> None:
        states = self.packets.states.get(player.name, {})
        for mesh in [mesh for mesh, state in states.items() if state.public_key == device.public_key]:
            del states[mesh]
        self.tunnels.removed(player.name, device)

    def noticed(self, player: SimulatedHost, what: str) -> None:
        if self._observer is not None:
            self._observer.noticed(player.name, what)

    # Observations.

    def _seat(self, host: str, mesh: str) -> DaemonView | None:
        return self.players[host].mesh_views.get(self.ids[mesh])

    def seen(self, host: str, mesh: str) -> Seen | None:
        player, seat = self.players[host], self._seat(host, mesh)
        if seat is None or player.console is None:
            return None
        core = self._membership(player, self.ids[mesh])
        if core is None:
            return None
        leader = self.names.get(seat.leader) if seat.leader is not None else None
        # Equal documents should also lead to equal lists of members.
        listed = seat.members.members.ranks.tag if seat.members is not None else b""
        return Seen((core.ledger.replica.digest.of(), listed), self._named(seat.silent), leader)

    def _named(self, keys: frozenset[NodeKey]) -> frozenset[str]:
        """The names of these members. The last result is kept, because most hosts think the same members dead."""
        if self._silent[0] != keys:
            self._silent = keys, frozenset(self.names[key] for key in keys)
        return self._silent[1]

    def _membership(self, player: SimulatedHost, mesh: str) -> Membership | None:
        found = (actor for actor in player.runtime.actors if actor.role is ActorKind.MEMBERSHIP and actor.mesh == mesh)
        core = getattr(next(found, None), "core", None)
        return core if isinstance(core, Membership) else None

    def members(self, host: str, mesh: str) -> Mapping[str, str]:
        seat = self._seat(host, mesh)
        if seat is None or seat.members is None:
            return {}
        return {self.names[key]: str(member.address) for key, member in seat.members.members.items()}

    def is_member(self, host: str, mesh: str, name: str) -> bool:
        seat = self._seat(host, mesh)
        return seat is not None and seat.members is not None and self.players[name].key in seat.members.members

    def succession(self, mesh: str) -> tuple[str, ...]:
        found = self._seat(self.founders[mesh].name, mesh)
        seats = [found, *(player.mesh_views.get(self.ids[mesh]) for player in self.players.values())]
        tables = (seat.members.members for seat in seats if seat is not None and seat.members is not None)
        table = next(tables, Members())
        return tuple(self.names[key] for key in sorted(table) if not self._is_client(self.players[self.names[key]]))

    def relay(self, client: str) -> str | None:
        for seat in self.players[client].mesh_views.values():
            member = seat.members.members.get(self.players[client].key) if seat.members is not None else None
            if member is not None and member.record.via:
                return self.names[member.record.via[0]]
        return None

    def ways(self, pairs: Sequence[tuple[str, str]]) -> list[PacketPath]:
        return [self.tracer.ping(*pair) for pair in pairs]

    def traceroutes(self, pairs: Sequence[tuple[str, str]]) -> list[PacketPath]:
        return self.ways(pairs)

    def path(self, sender: str, to: str) -> str:
        return self.players[sender].paths(self.tracer.shared_meshes(sender, to)[0]).get(to, "none")

    def trace_to_prefix(self, senders: Sequence[str], prefix: IPv6Network) -> list[PacketPath]:
        return [self.tracer.ping_prefix(sender, prefix) for sender in senders]

    def longest_outage(self) -> tuple[float, str]:
        return self._actions.traffic.longest()

    def interfaces(self, host: str) -> int:
        return len(self.players[host].devices)

    def deepest_queue(self) -> int:
        return max(player.deepest_queue() for player in self.players.values())

    def largest_memory(self) -> float | None:
        return None

    def sent(self) -> Mapping[str, tuple[int, int]]:
        stations = {name: player.station for name, player in self.players.items()}
        return {name: (station.messages, station.volume) for name, station in stations.items()}

    def marks(self) -> tuple[str, ...]:
        return (*self._marks, self._trace.hexdigest()[:16])
