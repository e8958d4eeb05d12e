"""The core that works out the rules of this host's meshes: it makes one table of nftables for each mesh interface.

1. The rules are a setting of the mesh that an admin has signed. Gossip delivers it, in `AuthorityChanged`. That
   message also comes when a trial is over.
2. `rules_of` unpacks it: the YAML text, and the id that each name had when it was signed.
3. `KnownEntities` lists the members, phones and networks, and `targets` computes which of their addresses may reach
   which ports here. This is repeated when members or annexes change.
4. `rules_filter` makes chains and sets of that. The Host actor loads them, restores them when another program has
   changed nftables, and answers with `FilterLoaded`.
5. `RulesEnforced` reports the version or the error to the other members, for `smeg-cli rules status`.

A new interface gets a closed table until its rules are known. After a boot its tunnels wait for that table; those of a
node that joins do not. A table that an earlier daemon has left stays until the rules replace it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import count
from random import Random

from msgspec import Struct, field

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import overlay_prefix
from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.documents.removes import AdminDocument
from smeg.documents.signed_settings import Setting
from smeg.errors import Problem
from smeg.host.dry_run import DryRunRulesTable
from smeg.host.rules_filter import open_filter, rules_filter
from smeg.model.enforced_rules import SETTING, Instead, equal_but_for_reports, not_enforced
from smeg.model.ipv4 import network_of, static_client_network
from smeg.model.members import Members
from smeg.model.standing import NO_CLOCK, SettingsClock, standing_of
from smeg.rules.access import Targets, targets
from smeg.rules.entities import KnownEntities, Network
from smeg.rules.named_members import NamedMembers
from smeg.rules.senders import Senders, senders
from smeg.rules.signed_rules import SignedRules, rules_of
from smeg.schedule import Schedule, Scheduled

EXPIRY_EVERY = 30.0
"""Seconds between two updates without a cause, because phones expire by the wall clock."""
PAUSE_AFTER_UPDATE = 5.0
"""The least time until the next update for changed members, as a multiple of the time that the last one took. Changes
that admins have signed do not wait."""
REPORTS_PER_SECOND = 500.0
"""Members report new rules after a random delay, so that a whole mesh sends about this many reports a second."""
DryRunTables = Callable[[str], DryRunRulesTable]
"""Gives the table in memory for the name of an interface."""


class _Mesh(Struct):
    """The table of one mesh, and everything that it is computed from."""

    id: str
    entities: KnownEntities
    members: Members = field(default_factory=Members)
    annexes: Mapping[NodeKey, Mapping[str, Annex]] = field(default_factory=dict)
    admin_documents: Mapping[NodeKey, AdminDocument] = field(default_factory=dict)
    clock: SettingsClock = NO_CLOCK
    started: bool = False
    interface: str | None = None
    """None until the interface is ready."""
    former_interface: str = ""
    changed: bool = True
    paused_until: float = 0.0
    named: NamedMembers | None = None
    inputs: object = None
    """The values from which `targets` was computed."""
    targets: Targets = ()
    senders: Senders = field(default_factory=Senders)
    networks: tuple[Network, ...] = ()
    sent: object = None
    """The values from which the last `FilterWanted` was made."""
    loading: tuple[int, float] | None = None
    """The number of that message and the time of its update, until the answer has come."""
    enforced: tuple[int, str, Instead] = (0, "", Instead.OPEN)
    """The version of the rules. If they could not be written, also the error, and what the table does instead."""
    reported: tuple[int, str, Instead] = (0, "", Instead.OPEN)
    """The value of `enforced` that the other members know."""
    report_at: float | None = None

    def setting(self) -> Setting | None:
        """The version of the rules that counts."""
        return standing_of(SETTING, self.admin_documents.values(), self.clock).setting

    @property
    def knows_rules(self) -> bool:
        """A node that joins gets the rules together with the other members."""
        return self.started or len(self.members) > 1


class Rules(Scheduled):
    def __init__(
        self,
        own: NodeKey,
        random: Random,
        stopwatch: Callable[[], float],
        wall: Callable[[], int],
        dry_run: DryRunTables | None = None,
    ) -> None:
        """`stopwatch` gives monotonic seconds, to measure an update. `dry_run` is for a node without a Host actor."""
        self._own = own
        self._random = random
        self._stopwatch = stopwatch
        self._wall = wall
        self._dry_run = dry_run
        self._meshes: dict[str, _Mesh] = {}
        self._gossip_port = 0
        self._numbers = count(1)
        self._expiry_at: float | None = None if dry_run is not None else stopwatch() + EXPIRY_EVERY

    def begin(self, now: float) -> Iterable[Message]:
        return ()

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.MembersChanged():
                self._mark_changed(message.mesh).members = message.members
            case m.AnnexesChanged():
                mesh = self._mesh(message.mesh)
                if not equal_but_for_reports(mesh.annexes, message.annexes):
                    mesh.changed = True
                mesh.annexes = message.annexes
            case m.AuthorityChanged():
                mesh = self._mark_changed(message.mesh)
                if mesh.admin_documents is not message.admin_documents or mesh.clock != message.clock:
                    mesh.admin_documents, mesh.clock = message.admin_documents, message.clock
                    mesh.paused_until = 0.0
            case m.InterfaceReady():
                self._mesh(message.mesh).former_interface = message.former_interface
                return self._close_until_known(self._mark_changed(message.mesh), message.interface)
            case m.MeshStarted():
                self._mark_changed(message.mesh).started = True
            case m.MeshStopped():
                stopped = self._meshes.pop(message.mesh, None)
                if stopped is not None and stopped.interface and self._dry_run is not None:
                    self._dry_run(stopped.interface).remove()
            case m.GossipReady():
                self._gossip_port = message.port
                for mesh in self._meshes.values():
                    mesh.changed = True
            case m.FilterLoaded() if message.mesh in self._meshes:
                self._loaded(self._meshes[message.mesh], message, now)
        return []

    def act(self, schedule: Schedule) -> Iterator[Message]:
        if schedule.is_due(self._expiry_at):
            for mesh in self._meshes.values():
                mesh.changed = True
            self._expiry_at = schedule.now + EXPIRY_EVERY
        for mesh in self._meshes.values():
            if mesh.changed and mesh.interface and mesh.knows_rules and schedule.is_due(mesh.paused_until):
                yield from self._update(mesh, mesh.interface, schedule.now)
            if schedule.is_due(mesh.report_at):
                mesh.report_at = None
                mesh.reported = mesh.enforced
                yield m.RulesEnforced(mesh.id, *mesh.enforced[:2])

    def problems_by_mesh(self) -> dict[str, list[Problem]]:
        return {mesh.id: not_enforced(*mesh.enforced) for mesh in self._meshes.values()}

    def _mesh(self, mesh_id: str) -> _Mesh:
        if mesh_id not in self._meshes:
            self._meshes[mesh_id] = _Mesh(mesh_id, KnownEntities(mesh_id))
        return self._meshes[mesh_id]

    def _mark_changed(self, mesh_id: str) -> _Mesh:
        """Mark a mesh for an update, and return it."""
        mesh = self._mesh(mesh_id)
        mesh.changed = True
        return mesh

    def _close_until_known(self, mesh: _Mesh, interface: str) -> list[Message]:
        """Close a new interface until the rules are known."""
        is_new = mesh.interface != interface
        mesh.interface = interface
        mesh.paused_until = 0.0
        if not is_new or (mesh.knows_rules and rules_of(mesh.setting()).text is None):
            return []
        if self._dry_run is None:
            return [m.FilterWanted(mesh.id, interface, None, former_interface=mesh.former_interface)]
        self._dry_run(interface).block_if_missing()
        return []

    def _update(self, mesh: _Mesh, interface: str, now: float) -> Iterator[Message]:
        mesh.changed = False
        setting = mesh.setting()
        signed = rules_of(setting)
        version, allowed = 0, None
        if setting is not None and signed.text is not None:
            version, allowed = setting.version, self._targets(mesh, signed)
        ended = self._stopwatch()
        mesh.paused_until = ended + PAUSE_AFTER_UPDATE * (ended - now)
        if self._dry_run is not None:
            self._dry_run(interface).enforce(allowed)
            self._loaded(mesh, m.FilterLoaded(mesh.id, 0, version), now)
            return
        former = mesh.former_interface
        arguments = self._gossip_port, former, mesh.networks, mesh.senders
        if mesh.sent != (interface, version, allowed, arguments):
            number = next(self._numbers)
            mesh.sent, mesh.loading = (interface, version, allowed, arguments), (number, now)
            wanted = open_filter(interface, former) if allowed is None else rules_filter(interface, allowed, *arguments)
            yield m.FilterWanted(mesh.id, interface, wanted, number, version, former)

    def _loaded(self, mesh: _Mesh, loaded: m.FilterLoaded, now: float) -> None:
        if mesh.loading is not None and mesh.loading[0] == loaded.number:
            if mesh.paused_until:
                mesh.paused_until = now + PAUSE_AFTER_UPDATE * (now - mesh.loading[1])
            mesh.loading = None
        mesh.enforced = loaded.version, loaded.error, loaded.instead
        if mesh.enforced != mesh.reported and mesh.report_at is None:
            mesh.report_at = now + self._random.uniform(0, len(mesh.members) / REPORTS_PER_SECOND)

    def _targets(self, mesh: _Mesh, signed: SignedRules) -> Targets:
        """The result is cached, because most changes of members and annexes do not affect it."""
        admin_documents = mesh.admin_documents.values()
        mesh.entities.update(mesh.members, mesh.annexes, admin_documents, self._wall())
        if mesh.named is None or mesh.named.signed != signed:
            mesh.named = NamedMembers(signed, self._own)
        entities = mesh.named.relevant(mesh.entities.of_members, mesh.entities.others)
        networks = overlay_prefix(mesh.id), network_of(mesh.id, admin_documents).network, static_client_network(mesh.id)
        if mesh.inputs != (signed, entities, networks):
            mesh.inputs = signed, entities, networks
            access, mesh.networks = signed.access(entities), networks
            mesh.targets, mesh.senders = targets(access, self._own, networks), senders(access, self._own, networks)
        return mesh.targets
