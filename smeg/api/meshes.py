"""Operations that list, create, join and leave meshes."""

from __future__ import annotations

from typing import Annotated, Literal

from fastapi import APIRouter, Query, Response
from pydantic import BaseModel, Field

from smeg.api.bodies import Body
from smeg.api.daemon import DaemonParam
from smeg.api.models import Mesh, MeshName, Problem
from smeg.api.notations import (
    Invitation,
    Label,
    MeshInPath,
    MeshRange,
    Name,
)
from smeg.api.responses import json
from smeg.cli.joining import JOIN_TIMEOUT, join_arguments
from smeg.cli.losses import losses_of
from smeg.cli.new_mesh import create_mesh
from smeg.local.codes import is_code, parse_code

router = APIRouter()


class NewMesh(Body):
    name: Label = Field(examples=["paris"])
    ipv4: MeshRange | Literal["none"] | None = Field(
        None, description="The IPv4 network of the members. Default: an unused one.", examples=["10.20.0.0/16"]
    )


class Joining(Body):
    token: Invitation = Field(
        description="A token, also with other text around it; or a short code.", examples=["smeg1.AAAA"]
    )


class Meshes(BaseModel):
    meshes: list[Mesh]


class MadeMesh(BaseModel):
    mesh: MeshName
    address: str
    interface: str


class LeftMesh(BaseModel):
    mesh: MeshName
    keys: str | None = Field(None, description="The folder that its root and admin keys are kept in.")


class Losses(BaseModel):
    losses: list[Problem]


@router.get("/meshes", response_model=Meshes)
def list_meshes(daemon: DaemonParam) -> Response:
    """The meshes of this node."""
    return json(daemon.ask("list-meshes"))


@router.post("/meshes", status_code=201, response_model=MadeMesh)
def new_mesh(daemon: DaemonParam, body: NewMesh) -> Response:
    """Create a mesh. This node becomes its first member and has its admin key."""
    return json(create_mesh(daemon.ask, body.name, body.ipv4), 201)


@router.post("/meshes/join", status_code=201, response_model=MadeMesh)
def join_mesh(daemon: DaemonParam, body: Joining) -> Response:
    """Join a mesh with a token or a short code. Answers when this node is a member, or with the reason why not."""
    invitation = parse_code(body.token) if is_code(body.token) else body.token
    return json(daemon.ask("join-mesh", join_arguments(daemon.ask, invitation), JOIN_TIMEOUT), 201)


@router.get("/meshes/{mesh}/losses", response_model=Losses)
def losses(
    daemon: DaemonParam,
    mesh: MeshInPath,
    node: Annotated[Name | None, Query(description="The member to evict. Default: this node, if it leaves.")] = None,
) -> Response:
    """Whether a mesh would lose its last admin or its root key if a member is evicted or leaves."""
    return json({"losses": losses_of(daemon.ask, mesh, node)})


@router.delete("/meshes/{mesh}", response_model=LeftMesh)
def leave_mesh(daemon: DaemonParam, mesh: MeshInPath) -> Response:
    """Leave a mesh, and remove its interface and keys from this node. Root and admin keys stay on disk."""
    return json(daemon.ask("leave-mesh", {"mesh": mesh}))
