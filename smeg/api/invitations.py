"""Implements the REST operations that create and list join tokens, and create join codes."""

from __future__ import annotations

from typing import NotRequired, TypedDict

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.guests import IgnoredAnswers
from smeg.api.operations import operation
from smeg.api.qr import QrField, QrOption, qr_field
from smeg.client.guests import check_newcomer
from smeg.client.inviting import CODE_SECONDS, create_token, fetch_tokens, handing_over
from smeg.client.join_codes import new_join_code
from smeg.commands.declaration import Http
from smeg.commands.invitations import AdmissionArguments, CheckedNewcomer, InviteRequest, NewToken, Tokens
from smeg.commands.values import Changed, InMesh, ProblemRow

router = APIRouter()


class InviteWithQrRequest(InviteRequest, QrOption, IgnoredAnswers):
    """The options of a new token."""


# The fields that tokens and codes share.
class Terms(TypedDict):
    ends: NotRequired[int]
    """When the access of the new node ends, in seconds since 1970, unless it is permanent."""
    warnings: list[ProblemRow]
    """The row `guest-inherited` says what the new node has got from an owner who is a guest."""


def _terms(checked: CheckedNewcomer, created: NewToken) -> Terms:
    terms = Terms(warnings=[*checked["warnings"], *created["warnings"]])
    if "ends" in created:
        terms["ends"] = created["ends"]
    return terms


class Invite(Changed, QrField, Terms):
    token: str
    """A secret: anyone who has it can join."""


@operation(router, Http("POST /meshes/{mesh}/invites", status=201, query=("qr",)))
def invite(daemon: Daemon, arguments: InviteWithQrRequest) -> Invite:
    """Create a token with which others can join. Needs the mesh's admin key on this node."""
    checked = check_newcomer(daemon.ask, arguments)
    created = create_token(daemon.ask, arguments)
    token = created["token"]
    with handing_over(daemon.ask, arguments, created):
        return {"token": token, **_terms(checked, created), "changed": True, **qr_field(arguments, token)}


class CodeRequest(AdmissionArguments, IgnoredAnswers):
    """The options of a new code."""


class ShortCode(Changed, Terms):
    code: str
    """A secret, which works once, such as `7-amber-fox@203.0.113.7`. If this node is behind NAT, it has six words
    and the address of a peer."""
    seconds: int
    """How long the code works."""
    command: str
    """The command for the new machine."""
    note: str
    """Advice for a machine in another network; may be empty."""


@operation(router, Http("POST /meshes/{mesh}/codes", status=201))
def make_code(daemon: Daemon, arguments: CodeRequest) -> ShortCode:
    """Create a short code with which one machine can join within ten minutes. Needs an admin key on this node."""
    checked = check_newcomer(daemon.ask, arguments)
    code, created, note = new_join_code(daemon.ask, arguments, daemon.socket)
    command = f"sudo smeg-cli up {code}"
    terms = _terms(checked, created)
    with handing_over(daemon.ask, arguments, created):
        return {"code": str(code), "seconds": CODE_SECONDS, "command": command, "note": note, **terms, "changed": True}


class ListTokensRequest(InMesh):
    all: NotRequired[bool]
    """Include expired, cancelled and used tokens."""


@operation(router, Http("GET /meshes/{mesh}/tokens"))
def list_tokens(daemon: Daemon, arguments: ListTokensRequest) -> Tokens:
    """The tokens with which nodes can join. A node knows the tokens that it created, and all used tokens."""
    return fetch_tokens(daemon.ask, arguments["mesh"], arguments.get("all", False))
