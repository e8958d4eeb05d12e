"""Operations on admins, on the rights of members, and on the history of a mesh."""

from __future__ import annotations

from typing import Annotated, Literal

from fastapi import APIRouter, Path, Query, Response
from pydantic import BaseModel, Field

from smeg.api.bodies import Body, Granting, Revoking
from smeg.api.daemon import DaemonParam
from smeg.api.models import Answer, NodeName
from smeg.api.notations import (
    DURATION,
    MeshInPath,
    Name,
    Truth,
)
from smeg.api.responses import json
from smeg.cli.settings import only_set
from smeg.limits import LIFETIME

router = APIRouter()

Node = Annotated[Name, Path(description="A member, or the beginning of an admin's key.", examples=["tokyo"])]


class NewAdmin(Body):
    node: Name = Field(description="A member.", examples=["tokyo"])


class Admin(NodeName):
    key: str
    since: int = Field(description="seconds since 1970")
    expires: int = Field(description="seconds since 1970")
    self: bool


class Admins(BaseModel):
    mesh: str = Field(description="The id of the mesh.")
    admins: list[Admin]
    root: bool = Field(description="Whether the root key is on this node.")


class MadeAdmin(BaseModel):
    admin: str = Field(description="Its name.")
    node: str


class RemovedAdmin(BaseModel):
    removed: str = Field(description="Its name; empty if it is no member.")
    key: str


class ForgottenRoot(BaseModel):
    mesh: str


class RightsOfNode(NodeName):
    role: Literal["peer", "client"]
    prefixes: list[str] = Field(description="`::/0` stands for any prefix.")
    exit: bool
    tags: list[str] | None = Field(None, description="All its tags; only if the request has some.")


class HistoryEntry(BaseModel):
    at: int = Field(description="Seconds since 1970, by the signer's clock; 0 if unknown.")
    what: str = Field(examples=["admitted"])
    name: str = Field(description="The node that it is about; empty for a token.")
    id: str
    by: str = Field(description="Who signed it.")
    signer: str
    detail: str


class History(Answer):
    mesh: str = Field(description="The id of the mesh.")
    entries: list[HistoryEntry]
    missing: int = Field(description="The number of entries that an admin has listed, but this node lacks.")
    listed: int = Field(description="When an admin last signed a list of them; 0 if none has.")
    documents: list[str] = Field([], description="The signed documents in base64; only if asked for.")


@router.get("/meshes/{mesh}/admins", response_model=Admins)
def list_admins(daemon: DaemonParam, mesh: MeshInPath) -> Response:
    """The admins of a mesh, and whether this node has the root key, which appoints admins."""
    return json(daemon.ask("admin-list", {"mesh": mesh}))


@router.post("/meshes/{mesh}/admins", status_code=201, response_model=MadeAdmin)
def add_admin(daemon: DaemonParam, mesh: MeshInPath, body: NewAdmin) -> Response:
    """Make a member an admin, who can invite and evict. Needs the root key on this node."""
    return json(daemon.ask("admin-add", {"mesh": mesh, "node": body.node}), 201)


@router.delete("/meshes/{mesh}/admins/{node}", response_model=RemovedAdmin)
def remove_admin(
    daemon: DaemonParam,
    mesh: MeshInPath,
    node: Node,
    undo: Annotated[
        Annotated[int, DURATION] | None,
        Query(ge=1, le=LIFETIME, description="Also undo what it did within this time: seconds, or such as `2h`."),
    ] = None,
) -> Response:
    """Take the rights of an admin away. The node stays a member."""
    return json(daemon.ask("admin-remove", {"mesh": mesh, "node": node, **only_set(undo=undo)}))


@router.delete("/meshes/{mesh}/root-key", response_model=ForgottenRoot)
def forget_root(daemon: DaemonParam, mesh: MeshInPath) -> Response:
    """Delete the root key from this node. It must have been exported before, with `smeg-cli root export`."""
    return json(daemon.ask("root-forget", {"mesh": mesh}))


@router.post("/meshes/{mesh}/grants", response_model=RightsOfNode)
def grant(daemon: DaemonParam, mesh: MeshInPath, body: Granting) -> Response:
    """Give a member more rights: to advertise routes, or to be an exit."""
    return json(daemon.ask("grant", {"mesh": mesh, **body.model_dump()}))


@router.post("/meshes/{mesh}/revocations", response_model=RightsOfNode)
def revoke(daemon: DaemonParam, mesh: MeshInPath, body: Revoking) -> Response:
    """Take back what a grant or an invitation allowed a member."""
    return json(daemon.ask("grant", {"mesh": mesh, **body.model_dump(), "revoke": True}))


@router.get("/meshes/{mesh}/history", response_model=History)
def history(
    daemon: DaemonParam,
    mesh: MeshInPath,
    documents: Annotated[Truth, Query(description="With the signed documents that prove it.")] = False,
) -> Response:
    """The admissions, changes, evictions and new admins of a mesh, each with its time and its signer."""
    return json(daemon.ask("history", {"mesh": mesh, **only_set(documents=documents)}))
