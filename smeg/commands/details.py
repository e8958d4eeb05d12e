"""Declares `show`, which looks up one member, device or DNS record (`given_name` in the JSON)."""

from typing import Annotated, NotRequired, TypedDict

from smeg.commands.declaration import Command, Http
from smeg.commands.members import DeviceRow, MemberRow
from smeg.commands.names import NameRow
from smeg.commands.values import Constraints, InAnyMesh, MeshName, ProblemRow


class ShowRequest(InAnyMesh):
    name: NotRequired[Annotated[str, Constraints(low=1, high=256, example="web")] | None]
    """The name, id or address of a member or a device, or a DNS record. The default is this node."""


class Details(TypedDict):
    mesh: MeshName
    address: str | None
    """The IPv6 address to which the name resolves, if there is one."""
    ipv4: str | None
    """The IPv4 address to which the name resolves, if there is one."""
    member: MemberRow | None
    device: DeviceRow | None
    given_name: NameRow | None
    """Set if the name is a DNS record. If it points to a member, `member` is set as well."""
    names: list[str]
    """All DNS records that point to the member."""
    problem: ProblemRow | None
    """Why a DNS record resolves to no address."""


SHOW = Command(
    "show", ShowRequest, Details, "All that this node knows about a member, a device or a DNS record.",
    actor="control", access="viewers", requires=("members",), http=Http("GET /show"),
)  # fmt: skip
