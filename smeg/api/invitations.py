"""Implements the REST operations that create and list join tokens, and create short one-time join codes."""

from __future__ import annotations

from typing import NotRequired

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.api.qr import QrField, QrOption, qr_field
from smeg.commands.declaration import Http
from smeg.commands.invitations import AdmissionArguments, InviteRequest, Tokens
from smeg.commands.values import Changed, InMesh
from smeg.steps.inviting import CODE_SECONDS, fetch_tokens, new_code, new_token, private_address_note

router = APIRouter()


class InviteWithQrRequest(InviteRequest, QrOption):
    """The options of a new token."""


class Invite(Changed, QrField):
    token: str
    """A secret: anyone who has it can join."""


@operation(router, Http("POST /meshes/{mesh}/invites", status=201, query=("qr",)))
def invite(daemon: Daemon, arguments: InviteWithQrRequest) -> Invite:
    """Create a token with which others can join. Needs the mesh's admin key on this node."""
    token = new_token(daemon.ask, arguments)
    return {"token": token, "changed": True, **qr_field(arguments, token)}


class ShortCode(Changed):
    code: str
    """A secret, which works once, such as `7-amber-fox@203.0.113.7`."""
    seconds: int
    """How long the code works."""
    command: str
    """The command for the new machine."""
    note: str
    """Advice for a machine in another network; may be empty."""


@operation(router, Http("POST /meshes/{mesh}/codes", status=201))
def make_code(daemon: Daemon, arguments: AdmissionArguments) -> ShortCode:
    """Create a short code with which one machine can join within ten minutes. Needs an admin key on this node."""
    code = new_code(daemon.ask, arguments, daemon.socket)
    command, note = f"sudo smeg-cli up {code}", private_address_note(daemon.ask, code)
    return {"code": str(code), "seconds": CODE_SECONDS, "command": command, "note": note, "changed": True}


class ListTokensRequest(InMesh):
    all: NotRequired[bool]
    """Include expired, cancelled and used tokens."""


@operation(router, Http("GET /meshes/{mesh}/tokens"))
def list_tokens(daemon: Daemon, arguments: ListTokensRequest) -> Tokens:
    """The tokens with which nodes can join. A node knows the tokens that it created, and all used tokens."""
    return fetch_tokens(daemon.ask, arguments["mesh"], arguments.get("all", False))
