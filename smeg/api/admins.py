"""Operations that give a member rights, and take them back."""

from __future__ import annotations

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.commands.admins import GRANT, Granting, NamingRights, RightsOfNode
from smeg.commands.declaration import Http

router = APIRouter()


@operation(router, Http("POST /meshes/{mesh}/grants"))
def grant(daemon: Daemon, arguments: Granting) -> RightsOfNode:
    """Give a member tags or more rights: to advertise routes, or to be an exit."""
    return daemon.ask(GRANT({**arguments, "revoke": False}))


@operation(router, Http("POST /meshes/{mesh}/revocations"))
def revoke(daemon: Daemon, arguments: NamingRights) -> RightsOfNode:
    """Take back what a grant or an invitation allowed a member."""
    return daemon.ask(GRANT({**arguments, "role": None, "revoke": True}))
