"""Caches the newest state that each actor of a mesh has sent, so that responses are built without asking the actors.

A new message needs a case in `MeshView.update`, and a place in the `Inbox` of `actors/control/mailbox.py`.
"""

from collections.abc import Collection, Iterator, Mapping
from ipaddress import IPv4Network
from math import inf

from msgspec import Struct, field

from actors.control.mailbox import Update
from actors.control.reports.shared.gone_hosts import GoneHosts
from actors.control.reports.shared.path_history import PathHistory
from smeg import messages as m
from smeg.commands.exits import Advertiser
from smeg.commands.members import MemberState
from smeg.commands.values import SHORT_ID_LENGTH, Ipv4Conflict, MeshName, NodeName, problem_row
from smeg.crdt.admins import admin_members
from smeg.crdt.former_members import FormerMembers
from smeg.crdt.inventory import Inventory
from smeg.dns.index import MeshNames
from smeg.documents.addresses import node_id
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import PREFIX_BYTES, Member, Route
from smeg.errors import Problem
from smeg.model.host_setup.host_plan import Ipv4Clash
from smeg.model.membership.members import Members
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes.shares import Share
from smeg.model.settings.rules_value import summary
from smeg.model.tunnels.interface import InterfaceState, PeerStats, Quality
from smeg.model.tunnels.path_state import PathState
from smeg.paths.relays import Relays
from smeg.problems.admin_names import with_admin_names, with_recovery_hint
from smeg.util.replacing import replace


class MeshView(Struct):
    """One mesh as the actors last reported it. A pruned member is one that the failure detector has declared dead."""

    id: str
    name: str
    phase: str = "starting"
    """`joining`, `starting`, `restarting` or `paused`, and `started` once the Mesh actor has reported its start."""
    own: NodeKey | None = None
    """This node, once the members are known."""
    is_member: bool = False
    """Whether this node is among the members. Otherwise the WireGuard device actor has nothing to set up."""
    interface_reported: bool = False
    """Whether the WireGuard device actor has set up the interface since its start, or has failed to."""
    has_contact: bool = True
    """False from the daemon's start until another member is heard. Until then the others' liveness is unknown."""
    first_contact_at: float = -inf
    """When that happened, in monotonic seconds. Minus infinity if this node did not have to wait for it."""
    loaded_at: int | None = None
    """When the other members were read from disk, in Unix time. None if the mesh was created or joined in this run."""
    interface: str = ""
    backend: str = ""
    address: str = ""
    epoch: int = 0
    """The number of the leader's latest mesh-wide liveness round."""
    started: m.MeshStarted | None = None
    """The Mesh actor's latest report of its start. Unlike the phase `started`, it is kept during a restart."""
    members: m.MembersChanged | None = None
    """The newest member list. `table` has its members by key. None until the members are known."""
    admin_count: int = 1
    liveness: m.LivenessChanged | None = None
    dead_since: Mapping[NodeKey, int] = field(default_factory=dict)
    """Since when each pruned member has been offline, in Unix time."""
    observed_failures: frozenset[bytes] = frozenset()
    """The key prefixes of the members whose time of failure was observed, and is not just an upper bound."""
    snapshot: m.FactsChanged | None = None
    """The newest `MeshFacts`, together with the admins' certificates (`authority`)."""
    digest: bytes = b""
    """The root digest of this node's replica."""
    comparison: m.ReplicasCompared | None = None
    """Which of the monitored members have the same digest as this node."""
    advertisements: m.AdvertisementsChanged | None = None
    routes: m.RoutesChanged | None = None
    ipv4_clash: Ipv4Clash | None = None
    """While there is one, the host has neither the IPv4 address nor the IPv4 routes in `routes`."""
    plan: InterfaceState | None = None
    """The configuration that was last applied to the WireGuard interface."""
    occupied_port: int = 0
    """The mesh's usual UDP port, if another process has taken it. Otherwise 0."""
    peer_stats: dict[bytes, PeerStats] = field(default_factory=dict)
    """The last handshake, the endpoint and the traffic of each tunnel, by the WireGuard key of its other end."""
    path_states: Mapping[NodeKey, PathState] = field(default_factory=dict)
    """Relay, TCP fallback and failure state, by member. No entry if the path works without negotiation."""
    role_reason: str = ""
    """The reason for this node's role, if its record does not contain it."""
    unpublished_endpoints: tuple[Endpoint, ...] | None = None
    """The present WireGuard endpoints of this node, while it may sign no record after a restore."""
    history: PathHistory = field(default_factory=PathHistory)
    former_members: FormerMembers = field(default_factory=FormerMembers)
    gone_hosts: GoneHosts = field(default_factory=GoneHosts)
    preshared: m.PresharedKeyStatuses = field(default_factory=lambda: m.PresharedKeyStatuses(""))
    found_at: Mapping[bytes, Endpoint] = field(default_factory=dict)
    """Where a member has answered when this node used its join code (`up CODE`), by CurveZMQ key."""
    path_quality: Mapping[NodeKey, Quality] = field(default_factory=dict)
    """The quality of the paths to members with which this host exchanges packets."""
    is_isolated: bool = False  # Whether this node hears no member.
    dialled: tuple[m.DialledEndpoint, ...] = ()
    """The results of dialling peers while this node hears no member."""
    last_contact: m.FirstContact | None = None
    """This node's endpoints when it last heard a member. The message is repeated after each change of endpoints."""
    wireguard_version: str = ""
    is_overloaded: bool = False
    name_index: MeshNames = field(default_factory=MeshNames)
    """A cache of the DNS labels, which `refreshed_names` updates."""
    peer_rtts: Mapping[NodeKey, float] = field(default_factory=dict)
    relay_choice: m.RelayChoiceChanged = field(default_factory=lambda: m.RelayChoiceChanged(""))

    def update(self, message: Update, node: NodeKey, wall: int = 0, now: float = 0.0) -> None:
        """Store a message about this mesh. `node` is this node, `wall` Unix time, and `now` monotonic seconds."""
        self.history.update(message, wall, now)
        match message:
            case m.MeshAnnounced():
                self.phase = message.state
                self.interface_reported = False
                # A node that joins is talking to a member.
                self.has_contact = message.state not in ("starting", "restarting")
            case m.FirstContact():
                if not self.has_contact:
                    self.first_contact_at = now
                self.has_contact = True
                self.last_contact = message
            case m.PeersDialled():
                self.dialled = message.endpoints
            case m.IsolationChanged():
                self.is_isolated = message.is_isolated
            case m.OverloadChanged():
                self.is_overloaded = message.is_overloaded
            case m.MeshStarted():
                self.started = message
                self.phase = "started"
                self.address = message.address
                self.interface = message.interface
            case m.MembersChanged():
                self.former_members.remember(self.table, message.gone)
                self.former_members.past_end = message.past_end
                self.members = message
                self._on_members_loaded(node, wall)
                self.own = node
                self.is_member = node in self.table
                self.address = str(self.table[node].address) if self.is_member else self.address
            case m.LivenessChanged():
                self.liveness = message
            case m.DeadSinceChanged():
                self.dead_since = message.since
                self.observed_failures = message.witnessed
            case m.FactsChanged():
                if self.snapshot is not None:
                    self.gone_hosts.remember(self.snapshot.facts, message.facts)
                self.snapshot = message
                self.admin_count = len({admin.key for admin in message.authority.admins})
            case m.AdvertisementsChanged():
                self.advertisements = message
            case m.RoutesChanged():
                self.routes = message
            case m.Ipv4Checked():
                self.ipv4_clash = message.clash
            case m.RoleReason():
                self.role_reason = message.why
                self.unpublished_endpoints = message.unpublished_endpoints
            case m.DigestChanged():
                self.digest = message.root
            case m.ReplicasCompared():
                self.comparison = message
            case m.EpochSeen():
                self.epoch = message.epoch
            case m.InterfaceReady():
                self.interface = message.interface
                self.backend = message.backend
                self.wireguard_version = message.program_version
                self.occupied_port = message.occupied_port
            case m.InterfaceApplied():
                self.plan = message.plan
                self.interface_reported = True
            case m.InterfaceFailed():
                self.interface_reported = True
            case m.PeerStatsRead():
                self.peer_stats = dict(message.stats)
            case m.PathStates():
                self.path_states = message.states
            case m.PresharedKeyStatuses():
                self.preshared = message
            case m.MembersFoundAt():
                self.found_at = message.endpoints
            case m.PeersMeasured():
                self.peer_rtts = message.rtts
            case m.RelayChoiceChanged():
                self.relay_choice = message
            case m.PathsMeasured():
                self.path_quality = message.paths

    def _on_members_loaded(self, own: NodeKey, wall: int) -> None:
        if len(self.table) == 1 and own in self.table:
            # The only member has nobody to hear from, so its view is complete.
            self.has_contact = True
        elif self.table and not self.has_contact and self.loaded_at is None:
            self.loaded_at = wall

    @property
    def state(self) -> str:
        """`joining`, `starting`, `restarting`, `paused` or `active`."""
        if self.phase != "started":
            return self.phase
        return "starting" if self.awaits_first_reports else "active"

    @property
    def is_loading(self) -> bool:
        """Whether the members are still to be reported. Before the mesh has started, an empty table does not count."""
        knows_members = self.members is not None and (self.started is not None or bool(self.table))
        return self.phase != "paused" and not knows_members

    @property
    def awaits_first_reports(self) -> bool:
        """Whether the mesh has started, but its other actors have not reported the members and the interface yet."""
        awaits_interface = self.is_member and not self.interface_reported
        return self.phase == "started" and (self.members is None or awaits_interface)

    @property
    def table(self) -> Members:
        return self.members.members if self.members is not None else Members()

    @property
    def facts(self) -> MeshFacts:
        """The mesh state that follows from the signed documents: settings, devices and shared subnets."""
        return self.snapshot.facts if self.snapshot is not None else MeshFacts.without_documents(self.id)

    @property
    def service_networks(self) -> frozenset[IPv4Network]:
        """The service addresses, each as the /32 that its providers advertise."""
        return frozenset(service.network for service in self.facts.settings.service_addresses.values())

    def subnets_of(self, key: NodeKey) -> list[Share]:
        """The IPv4 subnets that a member shares as a subnet router, without the service addresses that it offers."""
        return [share for share in self.facts.shares.get(key, ()) if share.network not in self.service_networks]

    def refreshed_names(self) -> MeshNames:
        self.name_index.set_members(self.table)
        self.name_index.set_pruned(self.pruned)
        self.name_index.devices.replace_all(self.facts.devices, self.facts.device_tenures)
        self.name_index.dns_records = self.facts.settings.dns_records.labels
        return self.name_index

    def inventory(self, wall: int) -> Inventory:
        if self.snapshot is None:
            return Inventory(self.facts, m.MembersChanged(self.id, Members()), m.AuthorityChanged(self.id, {}, ()))
        return Inventory(self.facts.at(wall), self.snapshot.members, self.snapshot.authority)

    @property
    def rules_trial_until(self) -> int:
        """When unconfirmed access rules roll back, in Unix time. 0 if there are none."""
        rules = self.facts.settings.rules.setting
        return summary(rules).until if rules is not None else 0

    @property
    def silent_tunnels(self) -> dict[NodeKey, m.Silence]:
        """The members whose direct tunnels get no response."""
        return {key: state.silence for key, state in self.path_states.items() if state.silence is not None}

    @property
    def pruned(self) -> frozenset[NodeKey]:
        """The failed members, including ephemeral ones that have been offline long enough to be left out of `table`."""
        return self.liveness.pruned if self.liveness is not None else frozenset()

    @property
    def visible_pruned(self) -> list[NodeKey]:
        return [key for key in self.pruned if key in self.table]

    @property
    def down(self) -> frozenset[NodeKey]:
        """The members whose hosts respond, but whose daemons do not."""
        return self.liveness.down if self.liveness is not None else frozenset()

    @property
    def relays(self) -> Relays:
        return Relays(self.table, self.pruned, self.down)

    def endpoints_of(self, member: Member) -> tuple[Endpoint, ...]:
        """The WireGuard endpoints of a member."""
        if member.key == self.own and self.unpublished_endpoints is not None:
            return self.unpublished_endpoints
        return member.record.wireguard

    def state_of(self, key: NodeKey) -> MemberState:
        if key in self.pruned:
            return "pruned"
        if key in self.down:
            return "daemon-down"
        return "alive" if self.has_contact or key == self.own else "unknown"

    def last_seen(self, key: NodeKey) -> int | None:
        """When a pruned member was last seen alive, in Unix time. None if the time of its failure was not observed."""
        is_observed_failure = key in self.pruned and key[:PREFIX_BYTES] in self.observed_failures
        return self.dead_since.get(key) if is_observed_failure else None

    @property
    def alive_count(self) -> int:
        if not self.has_contact:
            # Only this node is known to be alive.
            return 1 if self.is_member else 0
        return len(self.table) - len(self.visible_pruned) - len(self.down)

    def member_states(self) -> Iterator[tuple[Member, MemberState]]:
        """Each member with its state, including those that are quarantined because their token was overused."""
        for member in self.table.values():
            yield member, self.state_of(member.key)
        for member in self.quarantined:
            yield member, "quarantined"

    @property
    def quarantined(self) -> Collection[Member]:
        return self.members.quarantined.values() if self.members is not None else ()

    @property
    def past_end(self) -> Mapping[NodeKey, Member]:
        """The nodes whose access has expired."""
        return self.members.past_end if self.members is not None else {}

    @property
    def leader(self) -> NodeKey | None:
        return self.liveness.leader if self.liveness is not None else None

    @property
    def listen_port(self) -> int | None:
        """The UDP port of the interface. None until it is set up."""
        return self.plan.listen_port if self.plan is not None else None

    @property
    def chosen_routes(self) -> tuple[Route, ...]:
        return self.routes.routes if self.routes is not None else ()

    @property
    def reference(self) -> MeshName:
        """The fields by which a response refers to this mesh."""
        return {"name": self.name, "id": self.id}

    def node_reference(self, key: NodeKey) -> NodeName:
        return {"node": node_id(key), "name": self.display_name(key)}

    def advertiser(self, key: NodeKey, own: NodeKey) -> Advertiser:
        """The row for an exit node or subnet router. With only its daemon down, it still forwards packets."""
        state = "self" if key == own else self.state_of(key)
        shown_state = "alive" if state == "daemon-down" else state
        return {**self.node_reference(key), "mesh": self.name, "state": shown_state}

    def record_name(self, key: NodeKey) -> str:
        """The name in a member's own record. Empty if the node is not a member."""
        return self.table[key].record.name if key in self.table else ""

    @property
    def ipv4_conflict(self) -> Ipv4Conflict:
        return {"ipv4_clash": problem_row(self.ipv4_clash.problem)} if self.ipv4_clash is not None else {}

    @property
    def admin_nodes(self) -> frozenset[NodeKey]:
        return admin_members(self.snapshot.authority.admins if self.snapshot is not None else (), self.table)

    @property
    def admin_names(self) -> list[str]:
        """The admins that are alive, or all admins if none is."""
        keys = self.admin_nodes
        alive = keys - self.pruned - self.down
        return sorted(map(self.display_name, alive or keys))

    def with_admin_hint(self, problem: Problem) -> Problem:
        """The problem, with the names of this mesh's admins inserted into its hint."""
        if "an admin" not in problem.hint:
            return problem
        hint = with_admin_names(problem.hint, self.admin_names)
        admins = self.admin_nodes
        is_only_admin_offline = len(admins) == 1 and admins <= self.pruned | self.down
        if problem.code == "not-an-admin" and is_only_admin_offline:
            hint = with_recovery_hint(hint, self.admin_names[0])
        return replace(problem, hint=hint)

    def display_name(self, key: NodeKey) -> str:
        """The name of a member, or the short id of any other node."""
        return self.table[key].record.name if key in self.table else node_id(key)[:SHORT_ID_LENGTH]
