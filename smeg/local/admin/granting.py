"""Handles `grant` and `revoke`, by which an admin changes the role, the permissions and the tags of a member.

The role and the permissions (`Grant`) are in the member's certificate, so `certificate_renewal.py` offers the member a
new one. Tags, by which access rules select members, are a mesh-wide setting. A device can have only tags.
"""

from __future__ import annotations

from functools import lru_cache
from ipaddress import IPv6Network

from smeg.commands.admins import GRANT, GrantRequest, NodePermissions
from smeg.commands.members import MemberPermissions
from smeg.documents.addresses import node_id
from smeg.documents.certificates import CERTIFICATE_LIFETIME, Grant, Role
from smeg.documents.records import Member
from smeg.documents.signing import MAX_PREFIXES
from smeg.errors import LocalError
from smeg.gossip_versions import Since
from smeg.local.admin.certificate_renewal import CertificateRenewer
from smeg.local.changes import Change
from smeg.local.command_handlers import method_handles
from smeg.local.context import MeshContext
from smeg.local.devices.device_identity import grant_to_device
from smeg.local.lookup import FoundDevice, as_member, find_node_or_device
from smeg.model.addressing.ipv4 import read, unmapped
from smeg.model.settings import tags
from smeg.replacing import replace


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
        documents, all_tags = _change_tags(context, member, arguments)
        response: NodePermissions = {
            "name": member.record.name,
            "node": node_id(member.key),
            **grant_as_json(after),
            "tags": all_tags,
            "device": False,
            "already": after == before and not documents,
            "changed": after != before or bool(documents),
        }
        # The offer takes effect by itself, so it comes after everything that may refuse the command.
        if after != before:
            # The certificate gets a full lifetime, unless the admin's certificate expires earlier.
            until = min(max(after.expires, context.wall() + CERTIFICATE_LIFETIME), admin.grant.expires)
            self._renewer.offer(member, replace(after, expires=until))
        elif not documents:
            context.committer.raise_if_write_failed()
        return Change(documents=documents, response=response, waits_for_annexes=after != before)


def _change_tags(context: MeshContext, member: Member, arguments: GrantRequest) -> tuple[tuple[bytes, ...], list[str]]:
    """Sign the change of a member's tags. Returns the documents and the resulting tags."""
    before = tags.merged_tags(member, context.directory.facts.settings.merged_states)
    requested = tags.parse_tags(arguments.get("tags", ()))
    after = tags.apply_change(before.tags, requested, arguments.get("revoke") is True)
    if not requested or (after == before.tags and not before.overruled):
        return (), sorted(after)
    value = before.next_value(after, member.certified.joined_with)
    state = context.directory.setting(tags.member_setting_name(member.key))
    return context.setting_signer.sign_change(state, lambda _: value).documents, sorted(after)


def changed_grant(before: Grant, arguments: GrantRequest) -> Grant:
    """Add the requested `prefixes` and `exit` permission, or remove them with `revoke`. Also set the `role`, if one is
    given. Raises `LocalError`."""
    hint = "see `smeg-cli grant --help`"
    try:
        requested = [read(prefix) for prefix in arguments.get("prefixes", ())]
    except ValueError as error:
        raise LocalError("bad-argument", str(error), hint) from error
    role = Role(arguments.get("role") or before.role)
    requests_exit = arguments.get("exit") is True
    if arguments.get("revoke") is True:
        # Prefixes within a revoked one are revoked, too.
        remaining = tuple(prefix for prefix in before.prefixes if not any(map(prefix.subnet_of, requested)))
        partial = next((prefix for prefix in requested if any(map(prefix.subnet_of, remaining))), None)
        if partial is not None:
            message = f"{unmapped(partial)} is only a part of a prefix that the node may advertise"
            raise LocalError("bad-argument", message, "revoke the whole prefix, then grant what may stay")
        return replace(before, prefixes=remaining, exit=before.exit and not requests_exit, role=role)
    added = [prefix for prefix in requested if not any(map(prefix.subnet_of, before.prefixes))]
    prefixes = tuple(dict.fromkeys((*before.prefixes, *added)))
    if len(prefixes) > MAX_PREFIXES:
        raise LocalError("bad-argument", f"a node may advertise at most {MAX_PREFIXES} prefixes", hint)
    return replace(before, prefixes=prefixes, exit=before.exit or requests_exit, role=role)


def grant_as_json(grant: Grant) -> MemberPermissions:
    return {"role": grant.role.value, "prefixes": list(map(_prefix_text, grant.prefixes)), "exit": grant.exit}


@lru_cache(maxsize=1024)
def _prefix_text(prefix: IPv6Network) -> str:
    return str(unmapped(prefix))
