"""Declares the commands for DNS records and split DNS ("forwarded") domains.

Admins define the records. A host resolves those outside the mesh's own zone only after it has accepted their domain.
A "site" is the name of a shared subnet's location, which tells overlapping subnets apart.
"""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.commands.declaration import Command, Http
from smeg.commands.values import Changed, Constraints, InMesh, MeshName, NodeRef, ProblemRow

NameText = Annotated[str, Constraints(low=1, high=256, example="wiki")]
DomainText = Annotated[str, Constraints(low=1, high=256, example="office.lan")]
NameState = Literal[
    "active", "not-accepted", "needs-dns", "not-served", "no-target", "endpoint", "not-found", "unchecked",
    "proxy-only", "needs-kernel",
]  # fmt: skip
NEEDS_ROOT = "needs-root"
"""The error code of an unprivileged daemon that cannot write the file of accepted domains."""


class NameRow(TypedDict):
    name: str
    """The full name."""
    forwarded: bool
    """Whether the target is the DNS server of this domain."""
    target: str
    """The name of a member, or the address of a machine at its site or beyond a bridge."""
    node: str | None
    """The id of the member, if the target is a member."""
    site: str | None
    servers: list[str]
    """For a forwarded domain: its one or two servers, each with its port unless that is 53."""
    served_by: list[str]
    """For a service address: the names of its providers, healthy or not."""
    state: NameState
    """Whether the name works on this host. With `not-accepted`, the host has not accepted the domain. With `needs-dns`,
    the name needs DNS, but the host has only a hosts file. With `not-served`, the host has neither. With `no-target`,
    the member or bridge is gone, or the network is not shared. With `endpoint`, the name keeps its public meaning, as
    the endpoint of a member. With `not-found`, a lookup through the host's resolver has failed. With `unchecked`, the
    daemon does not provide the name yet, or has no result of such a lookup. With userspace networking, a name is
    `proxy-only`, and a forwarded domain `needs-kernel`."""


class NameList(TypedDict):
    mesh: MeshName
    names: list[NameRow]
    accepted: list[str]
    """The domains outside the mesh's zone in which this host accepts the mesh's DNS records."""
    applied: bool
    """Whether the accepted domains are already in force in the hosts file and in systemd-resolved."""
    undecided: list[str]  # The short form of wiki.home.smeg is wiki. It waits for a check for conflicts.
    """The names that may still get a short form on this host."""
    older_members: list[str]
    """Always empty."""
    notes: list[ProblemRow]
    warnings: list[str]
    """Always empty."""


LIST_NAMES = Command(
    "list-names", InMesh, NameList, "The DNS records, and whether this host uses them.",
    actor="control", access="viewers", requires=("members",), http=Http("GET /meshes/{mesh}/names"),
)  # fmt: skip


class RecordArguments(InMesh):
    name: NameText
    """A label in the mesh's zone, or a full name, which may begin with `*.`."""


class DomainArguments(TypedDict):
    domain: DomainText


class TargetArguments(InMesh):
    target: Annotated[str, Constraints("name or id", example="web")]
    """A member, or the IPv4 address of a machine in a shared subnet. A DNS server may end in `:PORT`. A record
    may also have the IPv6 address of a machine beyond a bridge."""
    site: NotRequired[Annotated[str, Constraints("dns label", example="office")] | None]
    """The site of the target machine. It is needed if several sites have the same address. For a DNS server that is
    a member, it is the site whose addresses are in the answers."""
    replace: NotRequired[bool]
    """Change the target of an existing record."""


class AddRecordRequest(RecordArguments, TargetArguments):
    """Points the record `name` at `target`."""


class ForwardDomainRequest(DomainArguments, TargetArguments):
    second: NotRequired[Annotated[str, Constraints("name or id", example="192.168.1.2")] | None]
    """A second DNS server, which is asked if the first does not answer."""


class ChangedName(Changed):
    name: str
    """The full name."""
    domain: str | None
    """The domain that each host has to accept. It is null for a name in the mesh's own zone."""
    refused: list[str]
    """For a forwarded domain: the members that the access rules block from one of its servers."""
    servers: list[str]
    """For a forwarded domain: its one or two servers, each with its port unless that is 53."""
    warnings: list[str]
    """Reasons why the name may not work as intended. The members in `refused` are among these reasons."""
    replaced: str | None
    """What the name was before, in words, if this has replaced or removed a record."""


class AddServiceAddressRequest(InMesh):
    name: Annotated[str, Constraints(low=1, high=256, example="shop")]
    """A label in the mesh's zone. Access rules name the service as `site:NAME`."""
    providers: NotRequired[list[Annotated[str, Constraints("name or id", example="web")]]]
    """The members that serve the address, each while its health check passes. New users take the first healthy one."""
    ports: NotRequired[list[Annotated[str, Constraints(low=1, high=40, example="8080")]]]
    """As in access rules: `53` is TCP and UDP, and `7000/udp` only UDP. The check connects to the first TCP port."""
    check: NotRequired[Annotated[str, Constraints(low=1, high=270, example="/healthz")] | None]
    """A path, or a URL without a host such as `https://:443/healthz`, for an HTTP GET that wants the status 2xx or 3xx.
    `tcp` is the default check, `tcp://:PORT` the same at another port, and `none` turns the check off."""
    failback: NotRequired[bool | None]
    """All users return to an earlier provider when it is healthy again."""
    balance: NotRequired[bool | None]
    """Spread the users over the healthy providers. It excludes `failback`."""
    replace: NotRequired[bool]
    """Change an existing record. A service keeps its address, and all that is not given. A new one needs `providers`
    and `ports`."""


class ChangedServiceAddress(Changed):
    name: str
    """The full name."""
    address: str
    ports: list[str]
    warnings: list[str]
    """Reasons why the service may not fail over as intended."""
    changes: list[str]
    """What `replace` has changed in an existing service."""
    replaced: str | None
    """What the name was before, in words, if it was a record and no service."""


ADD_SERVICE_ADDRESS = Command(
    "add-service-address", AddServiceAddressRequest, ChangedServiceAddress,
    "Give several members one name and one address, with failover. Needs the mesh's admin key on this node.",
    actor="mesh", effect="update", requires=("documents",), http=Http("PUT /meshes/{mesh}/service-addresses/{name}"),
)  # fmt: skip
ADD_NAME = Command(
    "add-name", AddRecordRequest, ChangedName,
    "Add a DNS record for a member, or a shared or bridged address. Needs the mesh's admin key on this node.",
    actor="mesh", effect="update", requires=("documents",), http=Http("PUT /meshes/{mesh}/names/{name}"),
)  # fmt: skip
FORWARD_DOMAIN = Command(
    "forward-domain", ForwardDomainRequest, ChangedName,
    "Forward a domain to a DNS server in the mesh (split DNS). Needs the mesh's admin key on this node.",
    actor="mesh", effect="update", requires=("documents",), http=Http("PUT /meshes/{mesh}/forwarded-domains/{domain}"),
)  # fmt: skip
REMOVE_NAME = Command(
    "remove-name", RecordArguments, ChangedName,
    "Remove a DNS record, a service address or a split DNS domain. Needs the mesh's admin key on this node.",
    actor="mesh", effect="update", requires=("documents",), http=Http("DELETE /meshes/{mesh}/names/{name}"),
)  # fmt: skip


class NamePreview(TypedDict):
    name: str
    """The full name."""
    meant: str | None
    """For a name outside the mesh's zone, such as `git.web`: the name in that zone which was probably meant."""
    warnings: list[str]
    """What breaks if the present record of this name is removed."""


CHECK_NAME = Command(
    "check-name", RecordArguments, NamePreview, "How a name is read, and what depends on it. Nothing is changed.",
    actor="mesh", requires=("documents",), http=Http("GET /meshes/{mesh}/names/{name}/preview"),
)  # fmt: skip


class StrandedRecordsRequest(InMesh):
    node: NotRequired[NodeRef]
    """The subnet router. Default: this node."""
    prefixes: NotRequired[Annotated[list[str], Constraints("prefixes")]]
    """The permissions that it would lose."""
    network: NotRequired[Annotated[str, Constraints("subnet", example="192.168.1.0/24")]]
    """The subnet that it would stop sharing."""


class StrandedRecords(TypedDict):
    warnings: list[str]


STRANDED_RECORDS = Command(
    "stranded-records", StrandedRecordsRequest, StrandedRecords,
    "The DNS records that would lose their target by `revoke` or `unshare`. Nothing is changed.",
    actor="mesh", requires=("documents",), http=Http("GET /meshes/{mesh}/stranded-records"),
)  # fmt: skip


class AcceptDomainRequest(DomainArguments, InMesh):
    """Lets `mesh` define names in `domain` on this host."""


class ChangedDomain(Changed):
    domain: str


ACCEPT_DOMAIN = Command(
    "accept-domain", AcceptDomainRequest, ChangedDomain,
    "Accept a mesh's DNS records in a domain on this host. For the system's service, only `sudo smeg-cli` can do this.",
    actor="node", effect="update", http=Http("PUT /meshes/{mesh}/accepted-domains/{domain}"),
)  # fmt: skip
DECLINE_DOMAIN = Command(
    "decline-domain", DomainArguments, ChangedDomain,
    "Stop accepting a domain on this host. For the system's service, only `sudo smeg-cli` can do this.",
    actor="node", effect="update", http=Http("DELETE /accepted-domains/{domain}"),
)  # fmt: skip
