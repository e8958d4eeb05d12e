"""Declares the commands for subnet routers (`share`), and for the members' IPv4 addresses.

A "site" names the location of a subnet. Subnet routers with the same subnet and site fail over to each other.
"""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.commands.declaration import Command
from smeg.commands.exits import ADVERTISE_TIMEOUT_SECONDS, Advertiser
from smeg.commands.values import (
    CHANGE_TIMEOUT_SECONDS,
    Changed,
    Constraints,
    Ipv4Conflict,
    MeshName,
    NodeName,
    OfflineInMesh,
    ProblemRow,
)

NetworkText = Annotated[str, Constraints("subnet", example="192.168.1.0/24")]


class ShareRow(Advertiser):
    network: str
    range: str
    """The mapped subnet (1:1 NAT), which tells two sites with the same subnet apart."""
    site: str
    first_site: str
    """The site to which the real addresses of an IPv4 subnet lead: the one that shared it first."""
    translated: bool
    """Whether the subnet router uses source NAT, so that the subnet needs no route back to the mesh."""
    used: bool  # Whether this node routes the subnet through this subnet router.
    both_ways: bool
    """Whether machines in the network may open connections to members. For an IPv6 network, only the member that shares
    it knows this."""
    declined: bool
    """Whether `importRoutes` keeps this node from using the network."""
    impairment: NotRequired[str]
    """Why the subnet router is only a last resort for the network. Empty while it reports no fault."""


class WithheldShare(Advertiser):  # A subnet that is configured, but not advertised.
    network: str
    reason: str
    """The reason that the member gives for not sharing the network at the moment."""


class ProviderRow(NodeName):
    state: Literal["healthy", "daemon-down", "failing", "offline", "pending", "removed"]
    """`healthy` offers the address, `failing` has withdrawn it or is a last resort, `pending` has reported neither, and
    `removed` is no member any more. The offer of `daemon-down` stands, but its check does not run."""
    reason: str
    """Why the provider does not serve. Empty if it is healthy."""
    used: bool
    """Whether this node's connections go to this provider."""
    last_resort: bool
    """Whether it is `failing`, but still gets the users if no provider is healthy."""


class ServiceAddressRow(TypedDict):  # One address that several members serve: `name add --served-by`.
    name: str
    mesh: str
    address: str
    ports: list[str]
    check: str
    """The health check, as `--check` takes it: a path, a URL without a host, or `none`. Empty for the default."""
    selection: Literal["any", "ordered", "failback", "balance"]
    """How users choose among the healthy providers. With `any`, the order of the providers has no effect."""
    providers: list[ProviderRow]


class MeshOfShare(MeshName, Ipv4Conflict):  # A mesh, with this node's permissions in it.
    prefix: str
    """The IPv6 network of the mesh."""
    ipv4_network: str
    may_share: bool
    """Whether this node may share the networks of the request in the mesh."""
    exported: bool
    """Whether `exportRoutes` lets this node advertise the first network of the request in the mesh."""
    ipv4_for_all: bool
    """Whether an admin has given all members IPv4 addresses, or this node asks the members to have them."""
    ipv4_wanted: bool
    """Whether all members have IPv4 addresses anyway, for a device, a shared IPv4 subnet or a member's request."""
    may_ask_for_ipv4: bool  # Whether this node's certificate lets it send the request `ipv4`.


class SharesRequest(TypedDict):
    networks: NotRequired[list[str]]
    site: NotRequired[str]
    """The site at which this node is about to share the first network. The request fails if that needs an upgrade."""
    node: NotRequired[str]
    """With `site`: the id of the member that is about to share it, if that is not this node."""


class ShareList(TypedDict):
    shares: list[ShareRow]
    withheld: list[WithheldShare]
    """Networks that members are set to share, but cannot now."""
    meshes: list[MeshOfShare]
    default_site: NotRequired[str]
    """With `site` in the request: that name, followed by the start of this node's id if it is another's site."""
    conflicts: NotRequired[dict[str, ProblemRow]]
    """With `site` in the request: by the id of a mesh, why the networks would not be offered there at that site."""
    service_addresses: list[ServiceAddressRow]
    """The services with failover. Their addresses are not among `shares` and `withheld`."""


SHARES = Command(
    "shares", SharesRequest, ShareList, "The subnets that members share, and the providers of each service.",
    actor="control", access="viewers", requires=("members",),
)  # fmt: skip


class SubnetArguments(TypedDict):
    network: NetworkText
    """A network that this host reaches."""


class ShareRequest(SubnetArguments):
    site: str
    translated: bool  # Use source NAT.
    range: NotRequired[str]  # The mapped subnet (1:1 NAT).
    both_ways: NotRequired[bool]  # Site-to-site: allow connections from the subnet into the mesh.


SHARE = Command(
    "share", ShareRequest, Changed, "Make this host a subnet router for a network.",
    actor="host", effect="update", timeout_seconds=ADVERTISE_TIMEOUT_SECONDS,
)  # fmt: skip
UNSHARE = Command(
    "unshare", SubnetArguments, Changed, "Stop sharing a subnet.",
    actor="host", effect="update", timeout_seconds=ADVERTISE_TIMEOUT_SECONDS,
)  # fmt: skip


class Ipv4Request(TypedDict):
    on: bool


IPV4 = Command(
    "ipv4", Ipv4Request, Changed, "Ask the members of all meshes to have IPv4 addresses, or stop that.",
    actor="host", effect="update",
)  # fmt: skip


class SetIpv4Request(OfflineInMesh):
    range: NotRequired[str]
    """The IPv4 network of the members, or `none`. An empty string keeps the current network."""


class SignedIpv4Network(Changed):
    range: str  # The IPv4 network of the members, not a mapped subnet as in `ShareRow`.


SET_IPV4 = Command(
    "set-ipv4", SetIpv4Request, SignedIpv4Network,
    "Sign the IPv4 network of a mesh. Needs the mesh's admin key on this node.",
    actor="mesh", effect="update", requires=("documents", "sync"),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip
