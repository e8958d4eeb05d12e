"""Implements the REST operations that create and join meshes, and that check the impact of removing a member.

A mesh's root key appoints its admins, each of which has an admin key.
"""

from typing import Annotated, NotRequired, TypedDict

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.client.codes.short_codes import is_code, parse_code
from smeg.client.joining import join_arguments
from smeg.client.new_mesh import create_mesh
from smeg.commands.declaration import Http
from smeg.commands.meshes import JOIN_MESH, REMOVAL_LOSSES, JoinedMesh, Losses, LossesRequest
from smeg.commands.values import Constraints

router = APIRouter()


class NewMesh(TypedDict):
    name: Annotated[str, Constraints("dns label", example="paris")]
    ipv4: NotRequired[Annotated[str, Constraints("ipv4 or none", example="10.20.0.0/16")] | None]
    """The IPv4 network of the members, or `none`. Default: an unused one."""


@operation(router, Http("POST /meshes", status=201))
def new_mesh(daemon: Daemon, arguments: NewMesh) -> JoinedMesh:
    """Create a mesh. This node becomes its first member and has its admin key."""
    return create_mesh(daemon.ask, arguments["name"], arguments.get("ipv4"))


class JoinRequest(TypedDict):
    token: Annotated[str, Constraints("token or code", example="smeg1.AAAA")]
    """A token, also with other text around it; or a short code."""


@operation(router, Http("POST /meshes/join", status=201))
def join_mesh(daemon: Daemon, arguments: JoinRequest) -> JoinedMesh:
    """Join a mesh with a token or a short code. Answers when this node is a member, or with the reason why not."""
    text = arguments["token"]
    return daemon.ask(JOIN_MESH(join_arguments(daemon.ask, parse_code(text) if is_code(text) else text)))


@operation(router, Http("GET /meshes/{mesh}/losses"))
def losses(daemon: Daemon, arguments: LossesRequest) -> Losses:
    """Whether a mesh would lose its last admin, its root key or devices if a member is evicted or leaves."""
    return daemon.ask(REMOVAL_LOSSES(arguments))
