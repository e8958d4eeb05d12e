"""Compiles each mesh's access rules (ACL) into an nftables table. A sans-I/O state machine (`smeg.core`).

1. The rules are a mesh setting that an admin has signed. They arrive in `FactsChanged`, and so does a rollback.
2. `rules_of` unpacks the setting: the YAML text, and the id that each name had when it was signed.
3. `KnownEntities` lists the members, devices and subnets, and `targets` computes which of their addresses may reach
   which local ports. This is repeated when members or annexes change.
4. `rules_filter` renders chains and sets. The Host actor loads them, and replies with `FilterLoaded`.
5. `RulesEnforced` reports the version or the error to the other members, for `smeg-cli rules status`.

A new interface gets a deny-all table until its rules are known. After a boot, its tunnels wait for that table; during a
join they do not. The previous daemon's table stays until the rules replace it. A node that has lost the rules along
with its database denies everything.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import count
from random import Random
from typing import NamedTuple

from msgspec import Struct, field

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.host.dry_run import DryRunRulesTable
from smeg.host.rules_filter import open_filter, rules_filter
from smeg.model.addressing.ipv4 import exported_device_network
from smeg.model.mesh_facts import MeshFacts
from smeg.model.settings.enforced_rules import FallbackPolicy, differ_only_in_reports, enforcement_problems
from smeg.rules.entities import Entity, KnownEntities, Network
from smeg.rules.named_members import NamedMembers
from smeg.rules.senders import Senders, senders
from smeg.rules.signed_rules import SignedRules, rules_of
from smeg.rules.targets import Targets, targets
from smeg.schedule import Schedule, Scheduled

PAUSE_AFTER_UPDATE = 5.0
"""The pause after an update, as a multiple of its duration. It delays membership changes, but not new rules."""
REPORTS_PER_SECOND = 500.0
"""Members report new rules after a random delay, so that a whole mesh sends about this many reports a second."""
DryRunTables = Callable[[str], DryRunRulesTable]
"""Returns the in-memory table of an interface."""


class _Enforcement(NamedTuple):
    version: int = 0
    error: str = ""
    fallback: FallbackPolicy = FallbackPolicy.OPEN
    """The filtering that applies instead, if the rules could not be loaded."""


class _TableInputs(NamedTuple):
    interface: str
    former_interface: str
    version: int
    targets: Targets | None  # None if the mesh has no rules, which allows everything.
    gossip_port: int
    networks: tuple[Network, ...]
    senders: Senders


class _Mesh(Struct):
    """The table of one mesh, and everything that it is computed from."""

    id: str
    entities: KnownEntities
    facts: MeshFacts  # The members, annexes and settings that follow from the mesh's documents.
    started: bool = False
    has_facts: bool = False
    interface: str | None = None
    """None until the interface is ready."""
    former_interface: str = ""
    is_outdated: bool = True
    paused_until: float = 0.0
    named_members: NamedMembers | None = None
    inputs: tuple[SignedRules, Sequence[Entity], tuple[Network, ...]] | None = None
    """The values from which `targets` was computed."""
    targets: Targets = ()
    senders: Senders = field(default_factory=Senders)
    networks: tuple[Network, ...] = ()
    last_sent: _TableInputs | None = None
    """The inputs of the last `FilterWanted`, to skip an unchanged table."""
    loading: tuple[int, float] | None = None
    """The sequence number and the time of the `FilterWanted` that awaits its `FilterLoaded`."""
    enforced: _Enforcement = _Enforcement()
    reported: _Enforcement = _Enforcement()
    """The value of `enforced` that the other members know."""
    report_at: float | None = None

    def update_facts(self, facts: MeshFacts) -> None:
        before, self.facts, self.has_facts = self.facts, facts, True
        if facts.settings is not before.settings:
            self.is_outdated, self.paused_until = True, 0.0
        same_members = facts.members is before.members and before.is_valid_at(facts.wall)
        self.is_outdated = (
            self.is_outdated or not same_members or not differ_only_in_reports(before.annexes, facts.annexes)
        )

    @property
    def knows_rules(self) -> bool:
        """Whether the rules have arrived. A joining node gets them together with the member list."""
        return (self.started and self.has_facts) or len(self.facts.members) > 1

    @property
    def rules(self) -> SignedRules:
        """The rules to enforce. Lost rules count as empty, which denies everything."""
        settings = self.facts.settings
        return SignedRules("") if settings.are_rules_lost else rules_of(settings.rules.setting)


class Rules(Scheduled):
    def __init__(
        self, own: NodeKey, random: Random, stopwatch: Callable[[], float], dry_run: DryRunTables | None = None
    ) -> None:
        """`stopwatch` gives monotonic seconds, to measure an update. `dry_run` is for a node without a Host actor."""
        self._own = own
        self._random = random
        self._stopwatch = stopwatch
        self._dry_run = dry_run
        self._meshes: dict[str, _Mesh] = {}
        self._gossip_port = 0
        self._sequence_numbers = count(1)

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.FactsChanged():
                self._mesh(message.mesh).update_facts(message.facts)
            case m.InterfaceReady():
                self._mesh(message.mesh).former_interface = message.former_interface
                return self._set_interface(self._mark_outdated(message.mesh), message.interface)
            case m.MeshStarted():
                self._mark_outdated(message.mesh).started = True
            case m.MeshStopped():
                stopped = self._meshes.pop(message.mesh, None)
                if stopped is not None and stopped.interface and self._dry_run is not None:
                    self._dry_run(stopped.interface).remove()
            case m.GossipReady():
                self._gossip_port = message.port
                for mesh in self._meshes.values():
                    mesh.is_outdated = True
            case m.FilterLoaded() if message.mesh in self._meshes:
                self._record_loaded(self._meshes[message.mesh], message, now)
        return []

    def act(self, schedule: Schedule) -> Iterator[Message]:
        for mesh in self._meshes.values():
            if mesh.is_outdated and mesh.interface and mesh.knows_rules and schedule.is_due(mesh.paused_until):
                yield from self._update(mesh, mesh.interface, schedule.now)
            if schedule.is_due(mesh.report_at):
                mesh.report_at = None
                mesh.reported = mesh.enforced
                yield m.RulesEnforced(mesh.id, mesh.enforced.version, mesh.enforced.error)

    def problems_by_mesh(self) -> dict[str, list[Problem]]:
        return {mesh.id: enforcement_problems(*mesh.enforced) for mesh in self._meshes.values()}

    def _mesh(self, mesh_id: str) -> _Mesh:
        if mesh_id not in self._meshes:
            self._meshes[mesh_id] = _Mesh(mesh_id, KnownEntities(mesh_id), MeshFacts.without_documents(mesh_id))
        return self._meshes[mesh_id]

    def _mark_outdated(self, mesh_id: str) -> _Mesh:
        mesh = self._mesh(mesh_id)
        mesh.is_outdated = True
        return mesh

    def _set_interface(self, mesh: _Mesh, interface: str) -> list[Message]:
        """Record the mesh's interface. If it is new, deny all connections on it until the rules are known."""
        is_new = mesh.interface != interface
        mesh.interface = interface
        mesh.paused_until = 0.0
        if not is_new or (mesh.knows_rules and mesh.rules.text is None):
            return []
        if self._dry_run is None:
            return [m.FilterWanted(mesh.id, interface, None, former_interface=mesh.former_interface)]
        self._dry_run(interface).block_if_missing()
        return []

    def _update(self, mesh: _Mesh, interface: str, now: float) -> Iterator[Message]:
        mesh.is_outdated = False
        signed, settings = mesh.rules, mesh.facts.settings
        setting = None if settings.are_rules_lost or signed.text is None else settings.rules.setting
        version = setting.version if setting is not None else 0
        allowed = self._update_targets(mesh, signed) if signed.text is not None else None
        ended = self._stopwatch()
        mesh.paused_until = ended + PAUSE_AFTER_UPDATE * (ended - now)
        if self._dry_run is not None:
            self._dry_run(interface).enforce(allowed)
            self._record_loaded(mesh, m.FilterLoaded(mesh.id, 0, version), now)
            return
        former = mesh.former_interface
        inputs = _TableInputs(interface, former, version, allowed, self._gossip_port, mesh.networks, mesh.senders)
        if inputs == mesh.last_sent:
            return
        if allowed is None:
            wanted = open_filter(interface, former)
        else:
            wanted = rules_filter(interface, allowed, self._gossip_port, former, mesh.networks, mesh.senders)
        number = next(self._sequence_numbers)
        mesh.last_sent, mesh.loading = inputs, (number, now)
        yield m.FilterWanted(mesh.id, interface, wanted, number, version, former)

    def _record_loaded(self, mesh: _Mesh, loaded: m.FilterLoaded, now: float) -> None:
        number, sent_at = mesh.loading or (None, now)
        if number == loaded.number:
            if mesh.paused_until:  # Unless new rules have cancelled the pause, it covers the time of loading, too.
                mesh.paused_until = now + PAUSE_AFTER_UPDATE * (now - sent_at)
            mesh.loading = None
        mesh.enforced = _Enforcement(loaded.version, loaded.error, loaded.fallback)
        if mesh.enforced != mesh.reported and mesh.report_at is None:
            mesh.report_at = now + self._random.uniform(0, len(mesh.facts.members) / REPORTS_PER_SECOND)

    def _update_targets(self, mesh: _Mesh, signed: SignedRules) -> Targets:
        """Update `mesh.targets` and `mesh.senders` if their inputs have changed, which is rare. Returns the targets."""
        mesh.entities.update(mesh.facts)
        if mesh.named_members is None or mesh.named_members.signed != signed:
            mesh.named_members = NamedMembers(signed, self._own)
        entities = mesh.named_members.relevant(mesh.entities.of_members, mesh.entities.others)
        networks = overlay_prefix(mesh.id), mesh.facts.network, exported_device_network(mesh.id)
        if mesh.inputs != (signed, entities, networks):
            mesh.inputs = signed, entities, networks
            access, mesh.networks = signed.access(entities), networks
            mesh.targets, mesh.senders = targets(access, self._own, networks), senders(access, self._own, networks)
        return mesh.targets
