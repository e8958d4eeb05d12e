"""Refuses a guest's first member unless the request asks for one.

Every member stores the whole mesh, whatever it may reach. A device with a WireGuard file stores nothing of it.
"""

import shlex

from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from actors.mesh.devices.better_peer import has_public_peer
from actors.mesh.newcomers import plan_member
from smeg.commands.invitations import CHECK_MEMBER, GUEST_READS_MESH, MEMBER_NEEDED, AdmissionArguments, CheckedMember
from smeg.errors import LocalError
from smeg.model.settings.owners import GUEST, is_owner_id
from smeg.util.notation import duration_text


@handles(CHECK_MEMBER)
def check_member(context: MeshContext, request: AdmissionArguments) -> Change[CheckedMember]:
    context.authority.require_admin()
    new = plan_member(context, request)
    check_guest_member(context, request, new.tags)
    return Change(response=CheckedMember(is_guest=new.is_guest))


def check_guest_member(context: MeshContext, request: AdmissionArguments, tags: frozenset[str]) -> None:
    """`tags` are those that the new member would get. Raises `LocalError`."""
    if GUEST not in tags or request.get("member"):
        return
    if _has_member(context, set(filter(is_owner_id, tags))):
        return

    if has_public_peer(context.directory, context.publisher.writer.wanted):
        hint = f"give the guest a WireGuard file instead: `{_device_command(request)}`; or add --member to accept that"
    else:
        hint = "add --member to accept that; for a WireGuard file instead, the mesh has no public peer online"
    raise LocalError(MEMBER_NEEDED, GUEST_READS_MESH, hint)


def _has_member(context: MeshContext, owner_ids: set[str]) -> bool:
    """Whether one of these people has an unexpired member or an open invitation, and so can read the mesh anyway."""
    inventory = context.inventory
    wall = context.wall()
    for entry in inventory.nodes.values():
        is_hers = not owner_ids.isdisjoint(inventory.tags_of(entry))
        if is_hers and not inventory.restriction_of(entry).has_ended(wall):
            return True
    return any(not owner_ids.isdisjoint(token.tags) for token in inventory.open_tokens(wall))


def _device_command(request: AdmissionArguments) -> str:
    words = ["smeg-cli", "device", "add", "NAME"]
    if owner := request.get("owner"):
        words += "--owner", owner
    if lasts := request.get("lasts"):
        words += "--lasts", duration_text(lasts)
    if request.get("never_expires"):
        words += "--lasts", "never"
    for tag in request.get("tags", ()):
        words += "--tag", tag
    for destination in request.get("reach", ()):
        words += "--reach", destination
    return shlex.join(words)
