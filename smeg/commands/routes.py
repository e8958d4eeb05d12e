"""Declares `routes` (the routing table), `plan` (an interface's desired state) and `why` (the hops of a packet).

Field docstrings are published in the OpenAPI document. Comments are only for readers of this file.
"""

from typing import Annotated, NotRequired, TypedDict

from smeg.commands.declaration import Command, Http
from smeg.commands.members import PathFields
from smeg.commands.values import Constraints, DnsName, InAnyMesh, InMesh, MeshName, NodeRef


class RouteRow(TypedDict):
    mesh: str
    prefix: str
    via: str | None
    """The name of the member that advertises the route. It is null for a mesh of this node."""
    node: str | None  # The id of the member `via`.
    path: list[str]
    """The meshes that the route crosses."""
    bridges: list[str]  # The bridges along `path`.
    state: str
    """`chosen` (in use), `longer` (than the best), `standby` (equally short), `waiting` (to be installed) or
    `ignored` (because its advertiser or this node is a guest)."""
    parts: list[str]
    """The subnets of the prefix for which this node uses the route. Load balancing splits a prefix among routes."""
    rule: str
    """The reason for the state, in words. It has nothing to do with the rules of the mesh."""


class OfferRow(TypedDict):
    mesh: str
    prefix: str
    path: list[str]  # The meshes that the advertised route crosses.
    behind: str  # "behind NODE" for a prefix that NODE originates; empty for the prefix of a mesh.


class RouteList(TypedDict):
    routes: list[RouteRow]
    offers: list[OfferRow]  # The routes that this node advertises.


ROUTES = Command(
    "routes", InAnyMesh, RouteList,
    "The routes that members advertise, which of them are used and why; and what this node advertises.",
    actor="control", access="viewers", requires=("members",), http=Http("GET /routes"),
)  # fmt: skip


class PlanRequest(InMesh):
    without: NotRequired[Annotated[list[NodeRef], Constraints(high=64)]]
    """Show only what would change if these members failed."""


class PeerRow(TypedDict):
    name: str
    public_key: str
    endpoint: str | None
    allowed_ips: list[str]
    keepalive: int


class OperationRow(TypedDict):
    operation: str
    subject: str
    gains: list[str]  # What the operation adds to `subject`, such as allowed IPs of a WireGuard peer.
    loses: list[str]  # What it removes.


class InterfacePlan(TypedDict):
    mesh: MeshName
    interface: str
    public_key: str
    listen_port: int
    mtu: int
    addresses: list[str]
    routes: list[str]
    ipv4: NotRequired[str]
    """The IPv4 network of the mesh, if this node has an address in it."""
    own_routes: list[str]  # Unlike `routes`, these apply only to packets from this node's own address.
    peers: list[PeerRow]
    changes: list[OperationRow]


PLAN = Command(
    "plan", PlanRequest, InterfacePlan,
    "The configuration of a mesh's interface, and what would change: now, or if some nodes were gone.",
    actor="control", access="viewers", requires=("members", "interface"), http=Http("GET /meshes/{mesh}/plan"),
)  # fmt: skip


class TraceRequest(TypedDict):
    destination: NodeRef
    """The name or id of a member, or an address."""


Step = TypedDict("Step", {"mesh": str, "from": str, "to": str, "rule": str})  # One hop; `rule` is its reason.


class AttemptRow(TypedDict):
    endpoint: str
    by: str  # The protocol that tried the endpoint: `wireguard` or `gossip`.
    result: str  # The outcome of the attempt.
    age: float | None
    """The seconds since the attempt."""


class Trace(DnsName, PathFields):
    destination: str  # The address to which the packet is traced.
    name: str
    reached: bool
    steps: list[Step]
    problem: str
    endpoints: list[AttemptRow]
    """For a member: the endpoints that were tried."""
    addresses: list[str]
    """The address in `destination`. For the name of a member or a device, its IPv4 address follows."""
    notes: list[str]
    interface: NotRequired[str]
    """The interface to which the kernel sends the packets; empty if it refuses them. The field is missing if the kernel
    was not asked."""
    hint: NotRequired[str]
    """The remedy, if the kernel does not follow the plan."""
    excluded_lans: list[str]
    """The networks that this host routes, but whose machines reach the mesh only after `share --both-ways`."""


WHY = Command(
    "why", TraceRequest, Trace, "The hops of a packet to a destination, and the reason for each hop.",
    actor="control", access="viewers", requires=("members",), http=Http("GET /why"),
)  # fmt: skip
