"""Handles `grant` and `revoke`, by which an admin changes a member's role, permissions and tags, or a device's tags.

The role and the permissions (`Grant`) are in the member's certificate, so the admin offers the member a new one in an
annex. Tags, by which access rules select members, are a mesh-wide setting.
"""

from __future__ import annotations

from functools import lru_cache
from ipaddress import IPv6Network

from smeg.commands.admins import GRANT, GrantRequest, NodePermissions
from smeg.commands.members import MemberPermissions
from smeg.documents.addresses import node_id
from smeg.documents.certificates import CERTIFICATE_LIFETIME, Grant, Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.documents.signing import MAX_PREFIXES
from smeg.errors import LocalError
from smeg.gossip_versions import Since
from smeg.local.admin.certificate_renewal import CertificateRenewer
from smeg.local.changes import Change
from smeg.local.command_handlers import method_handles
from smeg.local.context import MeshContext
from smeg.local.devices.device_identity import change_tags
from smeg.local.lookup import FoundDevice, as_member, find_node_or_device
from smeg.model.addressing.ipv4 import parse_mapped, unmapped
from smeg.model.devices.device_list import Device
from smeg.model.settings import tags
from smeg.replacing import replace

_HELP_HINT = "see `smeg-cli grant --help`"


class GrantCommands:
    def __init__(self, context: MeshContext, renewer: CertificateRenewer) -> None:
        self._context = context
        self._renewer = renewer

    @method_handles(GRANT)
    def grant(self, arguments: GrantRequest) -> Change[NodePermissions]:
        context = self._context
        admin, _ = context.authority.admin()
        found = find_node_or_device(context, arguments["node"])
        if isinstance(found, FoundDevice):
            return grant_to_device(context, found.primary_peer, found.device, arguments)
        member = as_member(context.directory, arguments["node"], found)
        if member.record.protocol < Since.RENEWALS:
            hint = "upgrade smeg-node there, or let it join again with a new token"
            raise LocalError("old-version", f"{member.record.name} runs version 0.1.0, which cannot change this", hint)
        before = self._renewer.newest_grant(member)
        after = changed_grant(before, arguments)
        documents, all_tags = _retag_member(context, member, arguments)
        needs_certificate = after != before
        changed = needs_certificate or bool(documents)
        # An offered certificate cannot be rolled back, so this comes after everything that may refuse the command.
        if needs_certificate:
            full_lifetime_end = max(after.expires, context.wall() + CERTIFICATE_LIFETIME)
            self._renewer.offer(member, replace(after, expires=min(full_lifetime_end, admin.grant.expires)))
        if not changed:
            context.committer.raise_if_write_failed()  # An earlier command may have failed to save this very change.
        response: NodePermissions = {
            "name": member.record.name,
            "node": node_id(member.key),
            **grant_as_json(after),
            "tags": all_tags,
            "device": False,
            "already": not changed,
            "changed": changed,
        }
        return Change(documents=documents, response=response, waits_for_annexes=needs_certificate)


def grant_to_device(
    context: MeshContext, peer: NodeKey, device: Device, arguments: GrantRequest
) -> Change[NodePermissions]:
    """Handle `grant` or `revoke` for a device that `peer` has added. Raises `LocalError`."""
    if arguments.get("prefixes") or arguments.get("exit") or arguments.get("role"):
        raise LocalError("bad-argument", f"{device.name} is a device, so it can only have tags", "give only --tag")
    documents, all_tags = change_tags(context, peer, device, arguments.get("tags", ()), arguments.get("revoke") is True)
    if not documents:
        context.committer.raise_if_write_failed()  # An earlier command may have failed to save this very change.
    response = NodePermissions(
        name=device.name, node=node_id(peer), role="client", prefixes=[], exit=False, device=True, tags=all_tags,
        already=not documents, changed=bool(documents),
    )  # fmt: skip
    return Change(documents=documents, response=response)


def _retag_member(context: MeshContext, member: Member, arguments: GrantRequest) -> tuple[tuple[bytes, ...], list[str]]:
    """Sign the change of a member's tags. Returns the documents and the resulting tags. Unchanged tags are signed only
    to resolve a conflict in which one admin's grant was `overruled` by another's concurrent revocation."""
    before = tags.merged_tags(member, context.directory.facts.settings.merged_states)
    requested = tags.parse_tags(arguments.get("tags", ()))
    after = tags.apply_change(before.tags, requested, arguments.get("revoke") is True)
    if not requested or (after == before.tags and not before.overruled):
        return (), sorted(after)
    value = before.next_value(after, member.certified.joined_with)
    state = context.directory.setting(tags.member_setting_name(member.key))
    return context.setting_signer.sign_change(state, lambda _: value).documents, sorted(after)


def changed_grant(before: Grant, arguments: GrantRequest) -> Grant:
    """Add or revoke the requested `prefixes` and `exit` permission, and set the `role`. Raises `LocalError`."""
    try:
        requested = [parse_mapped(prefix) for prefix in arguments.get("prefixes", ())]  # IPv4 becomes IPv4-mapped.
    except ValueError as error:
        raise LocalError("bad-argument", str(error), _HELP_HINT) from error
    change = _revoke if arguments.get("revoke") is True else _add
    grant = replace(before, role=Role(arguments.get("role") or before.role))
    return change(grant, requested, exit_node=arguments.get("exit") is True)


def _add(grant: Grant, requested: list[IPv6Network], exit_node: bool) -> Grant:
    added = [new for new in requested if not any(new.subnet_of(held) for held in grant.prefixes)]
    prefixes = tuple(dict.fromkeys((*grant.prefixes, *added)))
    if len(prefixes) > MAX_PREFIXES:
        raise LocalError("bad-argument", f"a node may advertise at most {MAX_PREFIXES} prefixes", _HELP_HINT)
    return replace(grant, prefixes=prefixes, exit=grant.exit or exit_node)


def _revoke(grant: Grant, requested: list[IPv6Network], exit_node: bool) -> Grant:
    remaining = tuple(held for held in grant.prefixes if not any(held.subnet_of(revoked) for revoked in requested))
    for revoked in requested:
        if any(revoked.subnet_of(held) for held in remaining):
            message = f"{unmapped(revoked)} is only a part of a prefix that the node may advertise"
            raise LocalError("bad-argument", message, "revoke the whole prefix, then grant what may stay")
    return replace(grant, prefixes=remaining, exit=grant.exit and not exit_node)


def grant_as_json(grant: Grant) -> MemberPermissions:
    return {"role": grant.role.value, "prefixes": list(map(_prefix_text, grant.prefixes)), "exit": grant.exit}


@lru_cache(maxsize=1024)
def _prefix_text(prefix: IPv6Network) -> str:
    return str(unmapped(prefix))
