"""Implements the REST operations that edit, check, apply and query a mesh's access rules (ACL)."""

from __future__ import annotations

from typing import Annotated, NotRequired, TypedDict

from fastapi import APIRouter, Request

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.commands.declaration import Http
from smeg.commands.rules import (
    ALLOWED,
    MAX_TRIAL_SECONDS,
    RULES_APPLY,
    RULES_CHECK,
    Allowed,
    AppliedRules,
    CheckedRules,
    CheckRulesRequest,
    Connection,
    ProposedRules,
    RulesText,
)
from smeg.commands.values import Constraints
from smeg.errors import LocalError
from smeg.rules.editing import with_rule
from smeg.rules.parser import read

router = APIRouter()


class Lockout(TypedDict):
    client: str
    """The address from which this request came."""
    port: int
    """The TCP port of smeg-api."""
    message: str


class CheckedForClient(CheckedRules):
    lockout: Lockout | None
    """Set if the rules would block the connection of this request. A proxy or an ssh tunnel hides that connection."""


@operation(router, Http("POST /meshes/{mesh}/rules/check"))
def check_rules(daemon: Daemon, arguments: RulesText, request: Request) -> CheckedForClient:
    """Find errors in new rules, and the access that members would gain or lose by them. Nothing is changed."""
    client, (server, port) = request.scope["client"][0], request.scope["server"]
    check_request: CheckRulesRequest = {**arguments, "client": client, "server": server, "port": port}
    checked = daemon.ask(RULES_CHECK(check_request))
    message = f"the rules would block this browser or script: they deny {client} access to TCP port {port}"
    lockout = Lockout(client=client, port=port, message=message)
    return {**checked, "lockout": lockout if checked.get("ends_connection") else None}


Word = Annotated[str, Constraints(low=1, high=256)]


class DraftRequest(TypedDict):
    text: Annotated[str, Constraints("acl yaml", example="allow: []")]
    """The rules in YAML."""
    source: NotRequired[Word | None]
    """`from` of the rule to add. Without it, the text stays as it is."""
    destination: NotRequired[Word | None]
    """`to` of that rule."""
    ports: NotRequired[Annotated[list[Word], Constraints(high=256)] | None]
    """`ports` of that rule. Default: all traffic."""


class Draft(TypedDict):
    text: str
    line: int | None
    """The line of the new rule."""
    groups: list[str]
    """The names of the groups that the text defines."""


@operation(router, Http("POST /rule-drafts"))
def draft_rules(daemon: Daemon, arguments: DraftRequest) -> Draft:
    """Add a rule to a text, and keep its comments and layout. Nothing is applied."""
    text, line = arguments["text"], None
    source, destination, ports = arguments.get("source"), arguments.get("destination"), arguments.get("ports")
    if source and destination:
        text, line = with_rule(text, source, destination, ports or ())
    elif source or destination or ports:
        raise LocalError("bad-argument", "a rule needs both `source` and `destination`")
    return {"text": text, "line": line, "groups": list(read(text).rules.groups)}


class NewRules(ProposedRules):
    confirm_within: NotRequired[Annotated[int, Constraints("duration", 1, MAX_TRIAL_SECONDS, example=60)] | None]
    """Roll the rules back after this time, unless an admin confirms them."""


@operation(router, Http("PUT /meshes/{mesh}/rules"))
def apply_rules(daemon: Daemon, arguments: NewRules) -> AppliedRules:
    """Apply new rules. Needs the mesh's admin key on this node."""
    proposed: ProposedRules = arguments
    # `trial` is the command's name for `confirm_within`. The daemon fills `meshes` with its meshes' names, by id.
    return daemon.ask(RULES_APPLY({**proposed, "trial": arguments.get("confirm_within"), "meshes": {}}))


@operation(router, Http("GET /allowed"))
def allowed(daemon: Daemon, arguments: Connection) -> Allowed:
    """Whether the rules let one member reach another, and which rule does."""
    return daemon.ask(ALLOWED({**arguments, "port": arguments.get("port") or ""}))
