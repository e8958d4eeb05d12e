"""Defines the routing policy: what a node advertises and accepts in each mesh, and which meshes it bridges."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network, IPv6Network

from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.addressing.ipv4 import mapped
from smeg.model.per_mesh_config import SHORT_ID, entry_for_mesh
from smeg.model.routes.exit_choice import ExitExceptions
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.shares import Share
from smeg.util.replacing import replace


@dataclass(frozen=True, slots=True)
class PrefixRule:
    """Permits (`passes`) or denies all prefixes within `prefix`."""

    prefix: IPv4Network | IPv6Network
    passes: bool

    def __str__(self) -> str:
        return f"{'' if self.passes else '!'}{self.prefix}"


@dataclass(frozen=True, slots=True)
class PrefixFilter:
    """An ordered prefix list: the first rule that contains a route decides. Without a match, the route passes only if
    there is no permit rule. Only the rules of the route's IP family apply."""

    rules: tuple[PrefixRule, ...] = ()

    def permits(self, prefix: IPv4Network | IPv6Network) -> bool:
        rules = [rule for rule in self.rules if rule.prefix.version == prefix.version]
        for rule in rules:
            if rule.prefix.prefixlen <= prefix.prefixlen and prefix.network_address in rule.prefix:
                return rule.passes
        return not any(rule.passes for rule in rules)


@dataclass(frozen=True, slots=True)
class MeshPolicy:
    bridge: bool = False
    """Whether this node routes between this mesh and its other bridged meshes."""
    accept_defaults: bool = False
    """Whether to use a default route through an exit node of the mesh."""
    imports: PrefixFilter = PrefixFilter()
    exports: PrefixFilter = PrefixFilter()
    exit: str = ""
    """The only node whose default route is used: see `matches_exit`. Empty for any."""
    ipv4_address: IPv4Address | None = None
    """The address that the user has chosen for this node. Only its last two octets count."""
    is_bridge_configured: bool = False
    """Whether `advertiseRoutes` is written for this mesh, so that `RoutePolicy.bridged` does not apply."""

    def accepts_exit(self, node: str, name: str = "") -> bool:
        return self.accept_defaults and (not self.exit or matches_exit(self.exit, node, name))

    def accepts_member_as_exit(self, key: NodeKey, members: Mapping[NodeKey, Member]) -> bool:
        """Like `accepts_exit`, but a name does not count if it is a prefix of a member's id."""
        is_named = key in members and members[key].record.name == self.exit
        is_id = is_named and any(matches_exit(self.exit, node_id(each), name="") for each in members)
        return self.accepts_exit(node_id(key), self.exit if is_named and not is_id else "")


def matches_exit(text: str, node: str, name: str) -> bool:
    """Whether `text` is the node's name, its id `node`, or the id prefix that `smeg-cli members` shows.
    If a name equals another member's id prefix, `exits_matching` and `accepts_member_as_exit` ignore it."""
    if len(text) == len(node):
        # A member must not take the place of an exit by using its id as a name.
        return text == node
    return text == name or (len(text) >= SHORT_ID and node.startswith(text))


@dataclass(frozen=True, slots=True)
class RoutePolicy:
    behind: frozenset[IPv6Network] = frozenset()
    """The IPv6 prefixes that lie behind this node, and that it originates. For an exit, they include `::/0`."""
    weight: int = 1
    """The share of the traffic that this node gets among redundant bridges and exits, relative to their weights."""
    shard_bits: int = 0
    """A prefix for which there are several exits is split into `2**shard_bits` subnets for load balancing."""
    probed: bool = False
    """Whether this node probes its prefixes with a health check, and advertises them only while that succeeds."""
    general: MeshPolicy = MeshPolicy()
    meshes: Mapping[str, MeshPolicy] = field(default_factory=dict)
    """The policies of single meshes, by name or id, where they differ from `general`."""
    ipv4: bool = False
    """Whether this node needs IPv4 addresses in its meshes: to use or be an IPv4 exit, or at its user's request."""
    shares: tuple[Share, ...] = ()
    """The IPv4 subnets to share as a subnet router. Their automatic mapped subnets are not allocated yet."""
    ipv4_for_all: bool = False
    """Whether this node asks all members to have IPv4 addresses."""
    paused_until: int = 0
    """The end of `exit off --for`, in seconds since 1970; 0 if there is no such pause."""
    both_ways: frozenset[IPv4Network | IPv6Network] = frozenset()
    """The subnets whose hosts may initiate connections into the mesh (`--both-ways`)."""
    chains_exits: bool = False
    """Whether this node uses an exit even if it is one itself. Only `smeg-cli exit use` asks for that."""
    or_direct: bool = False
    """Whether traffic may leave directly while there is no exit, which disables the kill switch."""
    local_names: bool = False
    """Whether queries to the local network's DNS server bypass the exit."""
    awaits_host: bool = False
    """Whether a new offer is advertised only after `AdvertisementsChecked` has said that the host is set up for it."""
    dns_zone: str = "smeg"
    """The health check of a service address sends the service's name in this zone."""
    exit_exceptions: ExitExceptions = field(default_factory=ExitExceptions)
    """The traffic that bypasses the exit. It does not affect the choice of routes."""
    bridged: frozenset[str] = frozenset()
    """The ids of the meshes from `smeg-cli bridge on`."""
    without_site: frozenset[IPv4Network] = field(default=frozenset(), compare=False)
    """The `shares` whose site is only this node's name, and may differ in each mesh (`default_site.py`)."""
    exit_meshes: frozenset[str] = frozenset()
    """The ids of the meshes to which the name in `exitUse` is pinned. Empty if it is not pinned."""
    exit_domain: str = ""
    """What follows the node's name in `exitUse`, such as `home.smeg`. Only the mesh of that name has the exit node."""

    def may_name_exit_in(self, mesh_name: str) -> bool:
        return not self.exit_domain or self.exit_domain.partition(".")[0] == mesh_name

    def allows_exit_in(self, mesh: str) -> bool:
        return not self.exit_meshes or mesh in self.exit_meshes

    def of(self, mesh: str, name: str) -> MeshPolicy:
        policy = entry_for_mesh(self.meshes, mesh, name) or self.general
        if not self.allows_exit_in(mesh) or not self.may_name_exit_in(name):
            policy = replace(policy, accept_defaults=False)
        by_command = mesh in self.bridged and not policy.is_bridge_configured
        return replace(policy, bridge=True) if by_command else policy

    @property
    def is_bridge(self) -> bool:
        policies = self.general, *self.meshes.values()
        by_command = bool(self.bridged) and not all(policy.is_bridge_configured for policy in policies)
        return by_command or any(policy.bridge for policy in policies)

    @property
    def forwards_for_others(self) -> bool:
        return bool(self.behind or self.shares) or self.is_bridge

    @property
    def offers(self) -> frozenset[IPv6Network]:
        """The prefixes that this node originates, with IPv4 as IPv4-mapped prefixes."""
        return self.behind.union(mapped(share.network) for share in self.shares)

    @property
    def is_exit(self) -> bool:
        return DEFAULT_ROUTE in self.behind

    @property
    def uses_exit(self) -> bool:
        accepts = any(each.accept_defaults for each in (self.general, *self.meshes.values()))
        return accepts and (self.chains_exits or not self.is_exit)

    @property
    def is_chained_exit(self) -> bool:
        """Whether this node is an exit that forwards the traffic to another exit."""
        return self.is_exit and self.uses_exit
