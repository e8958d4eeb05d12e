"""Implements the REST operations that grant and revoke a member's permissions and tags."""

from typing import cast

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.commands.admins import GRANT, GrantArguments, GrantRequest, NodePermissions, PermissionArguments
from smeg.commands.declaration import Http

router = APIRouter()


@operation(router, Http("POST /meshes/{mesh}/grants"))
def grant(daemon: Daemon, arguments: GrantArguments) -> NodePermissions:
    """Give a member tags, the permission to advertise routes or to be an exit node, or an expiry of its access."""
    return daemon.ask(GRANT({**arguments, "revoke": False, "by_owner": False}))


@operation(router, Http("POST /meshes/{mesh}/revocations"))
def revoke(daemon: Daemon, arguments: PermissionArguments) -> NodePermissions:
    """Revoke tags or permissions of a member."""
    return daemon.ask(GRANT(cast("GrantRequest", {**arguments, "role": None, "revoke": True})))
