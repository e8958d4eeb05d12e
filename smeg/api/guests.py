"""Implements the REST operations that preview a guest's access rule, and the `reach` of invitations and devices."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from typing import Annotated, TypedDict

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.client.guests import (
    FirstRules,
    GuestPlan,
    GuestRequest,
    ReachOptions,
    check_agreed,
    draft_first_rules,
    plan_guest,
    plan_in_force,
)
from smeg.client.owners import RuleLine, access_of, rules_naming
from smeg.commands.declaration import Http
from smeg.commands.devices import DeviceOptions
from smeg.commands.invitations import AdmissionArguments
from smeg.commands.values import Constraints, InMesh, ProblemRow

router = APIRouter()


@operation(router, Http("POST /meshes/{mesh}/guests/check"))
def check_guest(daemon: Daemon, arguments: GuestRequest) -> GuestPlan:
    """The rules that an invitation or a device with this `reach` would sign. Nothing is changed."""
    return plan_guest(daemon.ask, arguments)


@operation(router, Http("GET /meshes/{mesh}/rules/first"))
def first_rules(daemon: Daemon, arguments: InMesh) -> FirstRules:
    """Rules with which a mesh can begin: all but its guests keep their access. Nothing is changed."""
    return draft_first_rules(daemon.ask, arguments["mesh"])


class OwnerRulesRequest(InMesh):
    owner: Annotated[str, Constraints("name or id", example="ada")]


class OwnerRules(TypedDict):
    rules: list[RuleLine]


@operation(router, Http("GET /meshes/{mesh}/owners/{owner}/rules"))
def owner_rules(daemon: Daemon, arguments: OwnerRulesRequest) -> OwnerRules:
    """The access rules that name a person. They stay when she is evicted."""
    access = access_of(daemon.ask, arguments["mesh"], arguments["owner"])
    return {"rules": rules_naming(daemon.ask, arguments["mesh"], access)}


def take_reach_options(arguments: ReachOptions) -> ReachOptions:
    """Remove these options from a request, because the daemon does not know them."""
    taken = ReachOptions(
        narrow_rules=arguments.pop("narrow_rules", False), accept_bridges=arguments.pop("accept_bridges", False)
    )
    if "reach" in arguments:
        taken["reach"] = arguments.pop("reach")
    return taken


def reach_in_force(
    daemon: Daemon, machine: AdmissionArguments | DeviceOptions, options: ReachOptions
) -> AbstractContextManager[list[ProblemRow]]:
    """See `plan_in_force`. Without `reach`, this does nothing. An empty list is an error, not no limit."""
    if "reach" not in options:
        return nullcontext([])
    mesh = machine["mesh"]
    owner = machine.get("owner") or ""
    request = GuestRequest(mesh=mesh, owner=owner, reach=options["reach"], tags=machine.get("tags", []))
    plan = plan_guest(daemon.ask, request)
    check_agreed(plan, options)
    return plan_in_force(daemon.ask, mesh, plan)
