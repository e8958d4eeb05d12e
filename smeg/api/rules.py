"""Implements the REST operations that edit, check, apply and query a mesh's access rules (ACL)."""

from typing import Annotated, Literal, NotRequired, TypedDict

from fastapi import APIRouter, Request

from smeg.acl.editing import with_rule
from smeg.acl.parser import read
from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.client.connections import Breakage, Connections, Remark, breakage, breakage_remarks, connections_of
from smeg.client.member_verdicts import MemberVerdict, check_on_member
from smeg.client.rules_undo import preview_previous, restore_previous
from smeg.client.rules_wait import await_enforcement
from smeg.client.verdicts import Explained, check_connection
from smeg.commands.declaration import Http
from smeg.commands.rules import (
    MAX_RULES_VERSION,
    MAX_TRIAL_SECONDS,
    PREVIOUS_RULES,
    RULES_APPLY,
    RULES_CHECK,
    RULES_PREVIEW,
    RULES_REMOVE,
    RULES_UNDO,
    AppliedRules,
    ApplyRulesRequest,
    CheckedRules,
    CheckRulesRequest,
    Connection,
    OpenConnection,
    ProposedRules,
    Rebinding,
    RulesText,
)
from smeg.commands.values import Constraints, InMesh, MayBeOffline, NodeRef, OfflineInMesh
from smeg.errors import LocalError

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


class RulesToCheck(RulesText, Rebinding):
    pass


@operation(router, Http("POST /meshes/{mesh}/rules/check"))
def check_rules(daemon: Daemon, arguments: RulesToCheck, request: Request) -> CheckedForClient:
    """Find errors in new rules, and the access that members would gain or lose by them. Nothing is changed."""
    return _checked(daemon, arguments, request)


def _checked(daemon: Daemon, arguments: RulesToCheck, request: Request) -> CheckedForClient:
    check_request = CheckRulesRequest(mesh=arguments["mesh"], text=arguments["text"])
    if rebind := arguments.get("rebind"):
        check_request["rebind"] = rebind
    checked = daemon.ask(RULES_CHECK({**check_request, **open_connection(request)}))
    return _for_client(checked, request)


class RulesDiff(CheckedForClient, Breakage):
    remarks: list[Remark]
    """What `rules diff` says about the real connections."""


@operation(router, Http("POST /meshes/{mesh}/rules/diff"))
def diff_rules(daemon: Daemon, arguments: RulesToCheck, request: Request) -> RulesDiff:
    """Check new rules, and ask the affected members which connections of the last week would break. Other members
    answer only if this node has an admin key. Nothing is changed."""
    checked = _checked(daemon, arguments, request)
    rebind = arguments.get("rebind") or ()
    broken = breakage(daemon.ask, arguments["mesh"], arguments["text"], checked["affected"], rebind)
    return {**checked, **broken, "remarks": list(breakage_remarks(broken))}


class PreviewRequest(InMesh):
    change: Literal["remove", "undo"]
    """`remove` stands for removing all rules, and `undo` for rolling back those that are on trial."""


@operation(router, Http("GET /meshes/{mesh}/rules/preview"))
def preview_rules(daemon: Daemon, arguments: PreviewRequest, request: Request) -> CheckedForClient:
    """The access that members would gain or lose if the rules were removed, or their trial were rolled back."""
    checked = daemon.ask(RULES_PREVIEW({**arguments, **open_connection(request)}))
    return _for_client(checked, request)


def open_connection(request: Request) -> OpenConnection:
    server, port = request.scope["server"]
    return {"client": request.scope["client"][0], "server": server, "port": port}


def _for_client(checked: CheckedRules, request: Request) -> CheckedForClient:
    client = request.scope["client"][0]
    port = request.scope["server"][1]
    message = f"the rules would block this browser or script: they deny {client} access to TCP port {port}"
    lockout = Lockout(client=client, port=port, message=message)
    return {**checked, "lockout": lockout if checked["ends_connection"] else None}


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
    via: NotRequired[Word | None]
    """`via` of that rule. `all` is written only if the text has `via` already."""


class Draft(TypedDict):
    text: str
    line: int | None
    """The line of the new rule."""
    groups: list[str]
    """The names of the groups that the text defines."""


@operation(router, Http("POST /rule-drafts"))
def draft_rules(daemon: Daemon, arguments: DraftRequest) -> Draft:
    """Add a rule to a text, and keep its comments and layout. Nothing is applied."""
    text = arguments["text"]
    line = None
    source = arguments.get("source")
    destination = arguments.get("destination")
    ports = arguments.get("ports")
    via = arguments.get("via")
    if source and destination:
        text, line = with_rule(text, source, destination, ports or (), via or "")
    elif source or destination or ports or via:
        raise LocalError("bad-argument", "a rule needs both `source` and `destination`")
    return {"text": text, "line": line, "groups": list(read(text).rules.groups)}


class Trial(TypedDict):
    confirm_within: NotRequired[Annotated[int, Constraints("duration", 1, MAX_TRIAL_SECONDS, example=60)] | None]
    """Roll the rules back after this time, unless an admin confirms them."""


class NewRules(ProposedRules, Trial, MayBeOffline):
    pass


@operation(router, Http("PUT /meshes/{mesh}/rules"))
def apply_rules(daemon: Daemon, arguments: NewRules) -> AppliedRules:
    """Apply new rules, and wait for the online members. Needs the mesh's admin key on this node."""
    # `trial` is the command's name for `confirm_within`. The daemon fills `meshes` with its meshes' names, by id.
    trial = arguments.get("confirm_within")
    request = ApplyRulesRequest(mesh=arguments["mesh"], text=arguments["text"], trial=trial, meshes={})
    proposed: ProposedRules = arguments
    applied = daemon.ask(RULES_APPLY({**request, **proposed, "offline": arguments.get("offline", False)}))
    return await_enforcement(daemon.ask, arguments["mesh"], applied, trial)


@operation(router, Http("POST /meshes/{mesh}/rules/undo", query=("offline",)))
def undo_rules(daemon: Daemon, arguments: OfflineInMesh) -> AppliedRules:
    """Roll back the rules that are on trial now."""
    return await_enforcement(daemon.ask, arguments["mesh"], daemon.ask(RULES_UNDO(arguments)))


@operation(router, Http("DELETE /meshes/{mesh}/rules"))
def remove_rules(daemon: Daemon, arguments: OfflineInMesh) -> AppliedRules:
    """Remove all rules, which allows all traffic except from guests."""
    removed = daemon.ask(RULES_REMOVE({"mesh": arguments["mesh"], "offline": arguments.get("offline", False)}))
    return await_enforcement(daemon.ask, arguments["mesh"], removed)


class CheckedPreviousRules(TypedDict):
    text: str | None
    """The rules in YAML, or null if the mesh had none."""
    replaces: int
    """The version of the current rules."""
    check: CheckedForClient
    """What a return to these rules would change."""


@operation(router, Http("GET /meshes/{mesh}/rules/previous"))
def previous_rules(daemon: Daemon, arguments: InMesh, request: Request) -> CheckedPreviousRules:
    """The rules that this admin last saw in force before the current ones, and who would lose and gain by them."""
    previous = daemon.ask(PREVIOUS_RULES(arguments))
    checked = preview_previous(daemon.ask, arguments["mesh"], previous, open_connection(request))
    return {"text": previous["text"], "replaces": previous["replaces"], "check": _for_client(checked, request)}


class RestoreRequest(OfflineInMesh, Trial):
    replaces: Annotated[int, Constraints(low=0, high=MAX_RULES_VERSION, example=1)]
    """The version of the current rules. The request is refused if another one is in force."""


@operation(router, Http("POST /meshes/{mesh}/rules/restore"))
def restore_rules(daemon: Daemon, arguments: RestoreRequest) -> AppliedRules:
    """Return to the previous rules, outside a trial. Needs the mesh's admin key on this node."""
    mesh = arguments["mesh"]
    trial = arguments.get("confirm_within")
    restored = restore_previous(daemon.ask, mesh, arguments["replaces"], trial, arguments.get("offline", False))
    return await_enforcement(daemon.ask, mesh, restored, trial)


@operation(router, Http("GET /allowed"))
def allowed(daemon: Daemon, arguments: Connection) -> Explained:
    """Whether the rules allow a connection, which rule does, and what else blocks it."""
    return check_connection(daemon.ask, arguments)


class MemberConnection(InMesh):
    node: NodeRef
    destination: NodeRef
    port: NotRequired[Annotated[str, Constraints(high=40, example="443")]]


@operation(router, Http("GET /meshes/{mesh}/members/{node}/allowed"))
def member_allowed(daemon: Daemon, arguments: MemberConnection) -> MemberVerdict:
    """The same verdict for a member, with the path that it reports. Needs an admin key, unless it is this node."""
    node = arguments["node"]
    return check_on_member(daemon.ask, arguments["mesh"], node, arguments["destination"], arguments.get("port"))


_Source = TypedDict("_Source", {"from": NotRequired[NodeRef]})


class ConnectionsRequest(InMesh, _Source):
    node: NodeRef
    denied: NotRequired[bool]
    """Leave out what was allowed."""


@operation(router, Http("GET /meshes/{mesh}/members/{node}/connections"))
def connections(daemon: Daemon, arguments: ConnectionsRequest) -> Connections:
    """Who has connected to a member in the last week, and who was denied. `from` selects one machine or network. Needs
    an admin key on this node, unless that is the member."""
    source = arguments.get("from", "")
    return connections_of(daemon.ask, arguments["mesh"], arguments["node"], source, arguments.get("denied", False))
