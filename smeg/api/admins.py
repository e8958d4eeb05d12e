"""Operations on admins, on the rights of members, on the tokens and short codes with which nodes join, and on the
history of all these."""

from __future__ import annotations

from typing import Annotated, Literal

from fastapi import APIRouter, Path, Query, Response
from pydantic import BaseModel, Field

from smeg.api import bodies
from smeg.api import models as m
from smeg.api.daemon import DaemonParam
from smeg.api.notations import DURATION, Name, Truth
from smeg.api.read_operations import Mesh
from smeg.api.responses import json
from smeg.cli.inviting import CODE_SECONDS, new_code, private_address_note, tokens_of
from smeg.local.authority import LIFETIME

router = APIRouter()

Node = Annotated[Name, Path(description="A member, or the beginning of an admin's key.", examples=["tokyo"])]


class ShortCode(BaseModel):
    code: str = Field(description="A secret, which works once.", examples=["7-amber-fox@203.0.113.7"])
    seconds: int = Field(description="How long it works.")
    command: str = Field(description="What to type on the new machine.")
    note: str = Field(description="What a machine in another network needs; may be empty.")


class ListedToken(BaseModel):
    id: str
    state: Literal["valid", "expired", "cancelled", "used up"]
    made: int = Field(description="seconds since 1970")
    expires: int = Field(description="seconds since 1970")
    uses: int
    used_by: list[str] = Field(description="Names of members.")
    role: Literal["peer", "client"]
    prefixes: list[str]
    exit: bool


class Tokens(BaseModel):
    tokens: list[ListedToken]


class CancelledToken(BaseModel):
    id: str
    used_by: list[str] = Field(description="Names of the members that joined with it, and stay.")


class Admin(m.NodeName):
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


class RightsOfNode(m.NodeName):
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


class History(m.Answer):
    mesh: str = Field(description="The id of the mesh.")
    entries: list[HistoryEntry]
    missing: int = Field(description="The number of entries that an admin has listed, but this node lacks.")
    listed: int = Field(description="When an admin last signed a list of them; 0 if none has.")
    documents: list[str] = Field([], description="The signed documents in base64; only if asked for.")


@router.post("/meshes/{mesh}/codes", status_code=201, response_model=ShortCode)
def make_code(daemon: DaemonParam, mesh: Mesh, body: bodies.Rights) -> Response:
    """Create a short code with which one machine can join within ten minutes. Needs an admin key on this node."""
    code = new_code(daemon.ask, mesh, body.model_dump(), daemon.socket)
    note = private_address_note(daemon.ask, code)
    return json({"code": str(code), "seconds": CODE_SECONDS, "command": f"sudo smeg-cli up {code}", "note": note}, 201)


@router.get("/meshes/{mesh}/tokens", response_model=Tokens)
def list_tokens(
    daemon: DaemonParam,
    mesh: Mesh,
    all: Annotated[Truth, Query(description="Include expired, cancelled and used tokens.")] = False,
) -> Response:
    """The tokens with which nodes can join. A node knows those that it has made, and those that have been used."""
    return json(tokens_of(daemon.ask, mesh, all))


@router.delete("/meshes/{mesh}/tokens/{token}", response_model=CancelledToken)
def cancel_token(
    daemon: DaemonParam, mesh: Mesh, token: Annotated[Name, Path(description="Its id.", examples=["mfrggzdfmztw"])]
) -> Response:
    """Cancel a token. Nodes that have joined with it stay."""
    return json(daemon.ask("cancel-token", {"mesh": mesh, "token": token}))


@router.get("/meshes/{mesh}/admins", response_model=Admins)
def list_admins(daemon: DaemonParam, mesh: Mesh) -> Response:
    """The admins of a mesh, and whether this node has the root key, which makes admins."""
    return json(daemon.ask("admin-list", {"mesh": mesh}))


@router.post("/meshes/{mesh}/admins", status_code=201, response_model=MadeAdmin)
def add_admin(daemon: DaemonParam, mesh: Mesh, body: bodies.NewAdmin) -> Response:
    """Make a member an admin, who can invite and evict. Needs the root key on this node."""
    return json(daemon.ask("admin-add", {"mesh": mesh, "node": body.node}), 201)


@router.delete("/meshes/{mesh}/admins/{node}", response_model=RemovedAdmin)
def remove_admin(
    daemon: DaemonParam,
    mesh: Mesh,
    node: Node,
    undo: Annotated[
        Annotated[int, DURATION] | None,
        Query(ge=1, le=LIFETIME, description="Also undo what it did within this time: seconds, or such as `2h`."),
    ] = None,
) -> Response:
    """Take the rights of an admin away. The node stays a member."""
    return json(daemon.ask("admin-remove", {"mesh": mesh, "node": node, **({"undo": undo} if undo else {})}))


@router.delete("/meshes/{mesh}/root-key", response_model=ForgottenRoot)
def forget_root(daemon: DaemonParam, mesh: Mesh) -> Response:
    """Delete the root key from this node. It must have been exported before, with `smeg-cli root export`."""
    return json(daemon.ask("root-forget", {"mesh": mesh}))


@router.post("/meshes/{mesh}/grants", response_model=RightsOfNode)
def grant(daemon: DaemonParam, mesh: Mesh, body: bodies.Granting) -> Response:
    """Give a member more rights: to advertise routes, or to be an exit."""
    return json(daemon.ask("grant", {"mesh": mesh, **body.model_dump()}))


@router.post("/meshes/{mesh}/revocations", response_model=RightsOfNode)
def revoke(daemon: DaemonParam, mesh: Mesh, body: bodies.Revoking) -> Response:
    """Take back what a grant or an invitation allowed a member."""
    return json(daemon.ask("grant", {"mesh": mesh, **body.model_dump(), "revoke": True}))


@router.get("/meshes/{mesh}/history", response_model=History)
def history(
    daemon: DaemonParam,
    mesh: Mesh,
    documents: Annotated[Truth, Query(description="With the signed documents that prove it.")] = False,
) -> Response:
    """The admissions, changes, evictions and new admins of a mesh, each with its time and its signer."""
    return json(daemon.ask("history", {"mesh": mesh, **({"documents": True} if documents else {})}))
