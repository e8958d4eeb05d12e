"""Operations on the tokens and short codes with which nodes join."""

from __future__ import annotations

from typing import Annotated, Literal

from fastapi import APIRouter, Path, Query, Response
from pydantic import BaseModel, Field

from smeg.api.bodies import Inviting, Rights
from smeg.api.daemon import DaemonParam
from smeg.api.notations import (
    MeshInPath,
    Name,
    Truth,
)
from smeg.api.qr import svg
from smeg.api.responses import json
from smeg.cli.inviting import CODE_SECONDS, new_code, new_token, private_address_note, tokens_of

router = APIRouter()


class Invite(BaseModel):
    token: str = Field(description="A secret: anyone who has it can join.")
    qr: str | None = Field(None, description="The token as a QR code in SVG; only on request.")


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


@router.post("/meshes/{mesh}/invites", status_code=201, response_model=Invite)
def invite(
    daemon: DaemonParam,
    mesh: MeshInPath,
    body: Inviting,
    qr: Annotated[bool, Query(description="Include the token as a QR code.")] = False,
) -> Response:
    """Create a token with which others can join. Needs the mesh's admin key on this node."""
    token = new_token(daemon.ask, {"mesh": mesh, **body.model_dump()})
    return json({"token": token, **({"qr": svg(token)} if qr else {})}, 201)


@router.post("/meshes/{mesh}/codes", status_code=201, response_model=ShortCode)
def make_code(daemon: DaemonParam, mesh: MeshInPath, body: Rights) -> Response:
    """Create a short code with which one machine can join within ten minutes. Needs an admin key on this node."""
    code = new_code(daemon.ask, mesh, body.model_dump(), daemon.socket)
    note = private_address_note(daemon.ask, code)
    return json({"code": str(code), "seconds": CODE_SECONDS, "command": f"sudo smeg-cli up {code}", "note": note}, 201)


@router.get("/meshes/{mesh}/tokens", response_model=Tokens)
def list_tokens(
    daemon: DaemonParam,
    mesh: MeshInPath,
    all: Annotated[Truth, Query(description="Include expired, cancelled and used tokens.")] = False,
) -> Response:
    """The tokens with which nodes can join. A node knows the tokens that it created, and all used ones."""
    return json(tokens_of(daemon.ask, mesh, all))


@router.delete("/meshes/{mesh}/tokens/{token}", response_model=CancelledToken)
def cancel_token(
    daemon: DaemonParam,
    mesh: MeshInPath,
    token: Annotated[Name, Path(description="Its id.", examples=["mfrggzdfmztw"])],
) -> Response:
    """Cancel a token. Nodes that have joined with it stay."""
    return json(daemon.ask("cancel-token", {"mesh": mesh, "token": token}))
