"""Implements the REST operations that validate a guest's reach, and that show rules for a mesh or a person."""

from typing import Annotated, NotRequired, TypedDict

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.client.guests import check_newcomer
from smeg.client.owners import NamingLine, RuleLine, access_of, remaining_rules, rules_naming
from smeg.commands.declaration import Http
from smeg.commands.invitations import Destinations, NewcomerOptions, Tags
from smeg.commands.rules import RULES, RULES_BRIEF, RulesChange
from smeg.commands.values import Constraints, InMesh, NodeName, ProblemRow, problem_row

router = APIRouter()


class IgnoredAnswers(TypedDict):
    narrow_rules: NotRequired[bool]
    """It has no effect."""
    accept_bridges: NotRequired[bool]
    """It has no effect."""


class GuestRequest(InMesh):
    owner: Annotated[str, Constraints("owner", low=1, example="priya")]
    """The guest."""
    reach: Destinations
    """What the guest may reach: `nas` for all ports, `nas:ssh`, `tag:web:80,443` or `192.168.1.0/24:53/udp`."""
    tags: NotRequired[Tags]
    """Further ACL tags of her machine."""


class GuestPlan(TypedDict):
    warnings: list[ProblemRow]
    widening: str | None
    """If the owner is a guest already: which of her machines and invitations would gain by this reach."""
    text: str
    """The present rules in YAML, which a guest does not change. Empty if the mesh has none."""
    version: int
    """The version of these rules."""
    wide_lines: list[RuleLine]
    """Always empty."""
    losses: list[RulesChange]
    """Always empty."""
    bridged: list[str]
    """Always empty."""


@operation(router, Http("POST /meshes/{mesh}/guests/check"))
def check_guest(daemon: Daemon, arguments: GuestRequest) -> GuestPlan:
    """Validate the `reach` of an invitation or a device. Nothing is changed."""
    request = NewcomerOptions(mesh=arguments["mesh"], owner=arguments["owner"], reach=arguments["reach"])
    request["tags"] = arguments.get("tags", [])
    checked = check_newcomer(daemon.ask, request)
    rules = daemon.ask(RULES_BRIEF({"mesh": arguments["mesh"]}))
    return GuestPlan(
        warnings=checked["warnings"],
        widening=checked.get("widening"),
        text=rules["text"] or "",
        version=rules["version"],
        wide_lines=[],
        losses=[],
        bridged=[],
    )


class FirstRules(TypedDict):
    text: str
    """Rules in YAML under which all but the guests keep their access."""
    older: list[NodeName]
    """Always empty."""


@operation(router, Http("GET /meshes/{mesh}/rules/first"))
def first_rules(daemon: Daemon, arguments: InMesh) -> FirstRules:
    """Rules with which a mesh can begin: all but its guests keep their access. Nothing is changed."""
    return {"text": daemon.ask(RULES(arguments))["default_text"], "older": []}


class OwnerRulesRequest(InMesh):
    owner: Annotated[str, Constraints("name or id", example="ada")]


class OwnerRules(TypedDict):
    rules: list[NamingLine]
    warnings: list[ProblemRow]
    """What her eviction would say about these lines."""


@operation(router, Http("GET /meshes/{mesh}/owners/{owner}/rules"))
def owner_rules(daemon: Daemon, arguments: OwnerRulesRequest) -> OwnerRules:
    """The access rules that name a person or one of her machines. They stay when she is evicted."""
    access = access_of(daemon.ask, arguments["mesh"], arguments["owner"])
    rules = rules_naming(daemon.ask, arguments["mesh"], access)
    return {"rules": rules, "warnings": list(map(problem_row, remaining_rules(rules)))}
