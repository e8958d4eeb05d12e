"""Implements the REST operations that grant and revoke a member's permissions and tags."""

from __future__ import annotations

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.commands.admins import GRANT, GrantArguments, NodePermissions, PermissionArguments
from smeg.commands.declaration import Http

router = APIRouter()


@operation(router, Http("POST /meshes/{mesh}/grants"))
def grant(daemon: Daemon, arguments: GrantArguments) -> NodePermissions:
    """Give a member tags, or the permission to advertise routes or to be an exit node."""
    return daemon.ask(GRANT({**arguments, "revoke": False}))


@operation(router, Http("POST /meshes/{mesh}/revocations"))
def revoke(daemon: Daemon, arguments: PermissionArguments) -> NodePermissions:
    """Revoke tags or permissions of a member."""
    return daemon.ask(GRANT({**arguments, "role": None, "revoke": True}))
