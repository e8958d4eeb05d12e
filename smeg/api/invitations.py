"""Implements the REST operations that create and list join tokens, and create join codes."""

import logging
from functools import partial
from typing import NotRequired, TypedDict

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.guests import IgnoredAnswers
from smeg.api.operations import operation
from smeg.api.qr import QrField, QrOption, qr_field
from smeg.client.accepted_domains import domains_for_newcomers, up_command
from smeg.client.codes.code_offering import watch_code
from smeg.client.guests import check_newcomer
from smeg.client.inviting import CODE_SECONDS, create_token, handing_over
from smeg.client.join_codes import new_join_code
from smeg.client.token_list import fetch_tokens
from smeg.commands.declaration import Http
from smeg.commands.invitations import CANCEL_TOKEN, AdmissionArguments, CheckedNewcomer, InviteRequest, NewToken, Tokens
from smeg.commands.values import Changed, InMesh, ProblemRow
from smeg.errors import SmegError

router = APIRouter()


class InviteWithQrRequest(InviteRequest, QrOption, IgnoredAnswers):
    """The options of a new token."""


# The fields that tokens and codes share.
class Terms(TypedDict):
    id: str
    """The id of the token, as in the list of tokens. It is not secret."""
    ends: NotRequired[int]
    """When the access of the new node ends, in seconds since 1970, unless it is permanent."""
    warnings: list[ProblemRow]
    """The row `guest-inherited` says what the new node has got from an owner who is a guest."""


def _terms(checked: CheckedNewcomer, created: NewToken) -> Terms:
    terms = Terms(id=created["id"], warnings=[*checked["warnings"], *created["warnings"]])
    if "ends" in created:
        terms["ends"] = created["ends"]
    return terms


def _command(invitation: str, created: NewToken, domains: list[str]) -> str:
    return f"sudo {up_command(invitation, () if created['guest'] else domains)}"


class Invite(Changed, QrField, Terms):
    token: str
    """A secret: anyone who has it can join."""
    command: str
    """The command for the new machine, on which FILE holds the token."""


@operation(router, Http("POST /meshes/{mesh}/invites", status=201, query=("qr",)))
def invite(daemon: Daemon, arguments: InviteWithQrRequest) -> Invite:
    """Create a token with which others can join. Needs the mesh's admin key on this node."""
    checked = check_newcomer(daemon.ask, arguments)
    domains = domains_for_newcomers(daemon.ask, arguments["mesh"])
    created = create_token(daemon.ask, arguments)
    token = created["token"]
    command = _command("FILE", created, domains)
    terms = _terms(checked, created)
    with handing_over(daemon.ask, arguments, created):
        return {"token": token, "command": command, **terms, "changed": True, **qr_field(arguments, token)}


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
    """Create a short code with which one machine can join within ten minutes. Needs an admin key on this node.

    If the code dies unused, as after three wrong guesses, its token is cancelled.
    """
    checked = check_newcomer(daemon.ask, arguments)
    domains = domains_for_newcomers(daemon.ask, arguments["mesh"])
    code, created, note = made = new_join_code(daemon.ask, arguments, daemon.socket)
    command = _command(str(code), created, domains)
    terms = _terms(checked, created)
    with handing_over(daemon.ask, arguments, created):
        if made.local_port:
            cancel = partial(_cancel_token, daemon, arguments["mesh"], created["id"])
            watch_code(made.local_port, code.number, CODE_SECONDS, cancel)
        return {"code": str(code), "seconds": CODE_SECONDS, "command": command, "note": note, **terms, "changed": True}


def _cancel_token(daemon: Daemon, mesh: str, token: str) -> None:
    try:
        daemon.ask(CANCEL_TOKEN({"mesh": mesh, "token": token}))
    except SmegError as error:
        logging.getLogger(__name__).warning("the token %s of a dead code was not cancelled: %s", token, error)


class ListTokensRequest(InMesh):
    all: NotRequired[bool]
    """Include expired, cancelled and used tokens."""


@operation(router, Http("GET /meshes/{mesh}/tokens"))
def list_tokens(daemon: Daemon, arguments: ListTokensRequest) -> Tokens:
    """The tokens with which nodes can join. A node knows the tokens that it created, and all used tokens."""
    return fetch_tokens(daemon.ask, arguments["mesh"], arguments.get("all", False))
