"""Implements the REST operations that query and export the member list, ask a member, and evict a person."""

from typing import Annotated, NotRequired, TypedDict

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.api.query import evaluate
from smeg.client import inventories
from smeg.client.member_query import MAX_EXPRESSION_CHARACTERS
from smeg.client.member_reports import MemberReport, MemberReports, find_member
from smeg.client.owners import EvictedOwner, access_to_end, end_access
from smeg.client.users import Usage, users_of
from smeg.commands.declaration import Http
from smeg.commands.members import MEMBERS
from smeg.commands.values import Constraints, InMesh, NodeRef

router = APIRouter()


class QueryRequest(InMesh):
    expression: Annotated[str, Constraints(low=1, high=MAX_EXPRESSION_CHARACTERS, example="[?leader].name")]
    """JMESPath."""


class Found(TypedDict):
    found: object
    """The result of the expression."""


@operation(router, Http("GET /meshes/{mesh}/query"))
def query(daemon: Daemon, arguments: QueryRequest) -> Found:
    """Evaluate a JMESPath expression over the members, with at most five seconds and 1 GiB."""
    return {"found": evaluate(arguments["expression"], daemon.ask(MEMBERS({"mesh": arguments["mesh"]}))["members"])}


@operation(router, Http("GET /meshes/{mesh}/inventory"))
def inventory(daemon: Daemon, arguments: InMesh) -> dict[str, object]:
    """The members as the answer of an inventory script of Ansible, with a group for each tag."""
    return inventories.inventory(daemon.ask, arguments["mesh"])


class TargetsRequest(InMesh):
    port: NotRequired[Annotated[int, Constraints(low=1, high=65535, example=9478)]]
    """The port to scrape on every member. Give this or `service`."""
    service: NotRequired[Annotated[str, Constraints("service name")]]
    """Scrape the members that announce this service, at its port."""
    tag: NotRequired[Annotated[list[str], Constraints("tags")]]
    """Only members with all of these tags."""


@operation(router, Http("GET /meshes/{mesh}/targets"))
def targets(daemon: Daemon, arguments: TargetsRequest) -> list[inventories.TargetGroup]:
    """The members as targets for `http_sd` of Prometheus, including the offline ones."""
    port = arguments.get("port")
    service = arguments.get("service")
    tags = arguments.get("tag", ())
    return inventories.targets(daemon.ask, arguments["mesh"], port, service, tags)


class Reports(TypedDict):
    members: list[MemberReport]


@operation(router, Http("GET /meshes/{mesh}/reports"))
def member_reports(daemon: Daemon, arguments: InMesh) -> Reports:
    """Ask all members for their problems and exit nodes, like `status --all`. Needs an admin key on this node."""
    source = MemberReports(daemon.ask, arguments["mesh"])
    members = source.members_with(())
    reports = {report["node"]: report for report in source.of_each(members)}
    return {"members": [reports[node] for node in members]}


class MemberReportRequest(InMesh):
    node: NodeRef
    path_to: NotRequired[NodeRef]
    """Also ask for the member's path to this member."""


@operation(router, Http("GET /meshes/{mesh}/members/{node}/report"))
def member_report(daemon: Daemon, arguments: MemberReportRequest) -> MemberReport:
    """Ask a member for its problems and exit nodes. Needs an admin key on this node, unless it is the member."""
    mesh, member = find_member(daemon.ask, arguments["mesh"], arguments["node"])
    path_to = find_member(daemon.ask, mesh["id"], arguments["path_to"])[1] if "path_to" in arguments else None
    return MemberReports(daemon.ask, mesh["id"]).of(member, path_to)


class UsersRequest(InMesh):
    node: NodeRef
    exit: NotRequired[bool]
    """Ask who uses the member as an exit node."""
    prefixes: NotRequired[Annotated[list[str], Constraints(high=64)]]
    """Ask who uses its subnets within these networks. `::/0` stands for all."""
    subnet: NotRequired[Annotated[str, Constraints(high=64, example="192.168.1.0/24")]]
    """Ask who uses exactly this subnet."""


class Users(TypedDict):
    usages: list[Usage]
    """One for each of these that the member offers now."""


@operation(router, Http("GET /meshes/{mesh}/members/{node}/users"))
def member_users(daemon: Daemon, arguments: UsersRequest) -> Users:
    """Who uses an exit node or a subnet, and would lose it. Without an admin key on this node, much is unknown."""
    usages = users_of(
        daemon.ask,
        arguments["mesh"],
        arguments["node"],
        exit_=arguments.get("exit", False),
        prefixes=arguments.get("prefixes", ()),
        subnet=arguments.get("subnet", ""),
    )
    return {"usages": usages}


class EvictOwnerRequest(InMesh):
    owner: Annotated[str, Constraints("name or id", example="ada")]
    reason: NotRequired[Annotated[str, Constraints(high=200, example="left")]]
    """The reason for the evictions, which every member can read."""
    shown: NotRequired[list[str]]
    """From the list of owners: the ids of her machines and tokens, the keys of her admin roles, and her reach. If she
    has anything else, the request is refused."""


@operation(router, Http("POST /meshes/{mesh}/owners/{owner}/evictions", status=201))
def evict_owner(daemon: Daemon, arguments: EvictOwnerRequest) -> EvictedOwner:
    """Cancel one person's tokens, and evict her members and devices. Needs an admin key on this node."""
    access = access_to_end(daemon.ask, arguments["mesh"], arguments["owner"])
    return end_access(daemon.ask, arguments["mesh"], access, arguments.get("reason", ""), arguments.get("shown"))
