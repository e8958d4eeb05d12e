"""Implements the REST operations that list people, extend a person's access, and change her reach."""

from typing import Annotated, NotRequired

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.client import people
from smeg.client.outdated_devices import list_devices, outdated_since
from smeg.client.owners import access_of
from smeg.client.people import ExtendedOwner, People, extend_access, list_people
from smeg.commands.declaration import Http
from smeg.commands.invitations import Lasts
from smeg.commands.owners import ChangedReach, ReachChange, RevokeReachRequest
from smeg.commands.values import Constraints, InMesh, problem_row

router = APIRouter()


@operation(router, Http("GET /meshes/{mesh}/owners"))
def owners(daemon: Daemon, arguments: InMesh) -> People:
    """The people who own machines, devices or open invitations."""
    return list_people(daemon.ask, arguments["mesh"])


class ExtendOwnerRequest(InMesh):
    owner: Annotated[str, Constraints("name or id", example="ada")]
    lasts: Lasts
    """How long the access lasts at least, counted from now."""
    from_expiry: NotRequired[bool]
    """Add `lasts` to each machine's expiry instead, unless that has passed. A repeated request adds it again."""


@operation(router, Http("POST /meshes/{mesh}/owners/{owner}/extensions"))
def extend_owner(daemon: Daemon, arguments: ExtendOwnerRequest) -> ExtendedOwner:
    """Extend one person's temporary members and devices. It shortens nothing. Needs an admin key on this node."""
    access = access_of(daemon.ask, arguments["mesh"], arguments["owner"])
    from_expiry = arguments.get("from_expiry", False)
    return extend_access(daemon.ask, arguments["mesh"], access, arguments["lasts"], from_expiry=from_expiry)


@operation(router, Http("POST /meshes/{mesh}/owners/{owner}/grants"))
def grant_reach(daemon: Daemon, arguments: ReachChange) -> ChangedReach:
    """Add destinations to the reach of a guest. Needs an admin key on this node, and 2.0 on all members."""
    devices = list_devices(daemon.ask, arguments["mesh"])
    granted = people.grant_reach(daemon.ask, arguments)
    if outdated := outdated_since(daemon.ask, arguments["mesh"], devices):
        granted["warnings"].append(problem_row(outdated))
    return granted


@operation(router, Http("POST /meshes/{mesh}/owners/{owner}/revocations"))
def revoke_reach(daemon: Daemon, arguments: RevokeReachRequest) -> ChangedReach:
    """Remove destinations from the reach of a guest. One without ports stands for all of its ports."""
    return people.revoke_reach(daemon.ask, arguments)
