"""The commands `grant` and `revoke`: an admin changes the role, the rights and the tags of a member.

The role and the rights are in the member's certificate. So the member gets a new one, as if that were renewed.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import node_id
from smeg.documents.certificates import TERM, Grant, Role
from smeg.documents.records import Member
from smeg.documents.signing import MAX_PREFIXES
from smeg.errors import LocalError
from smeg.local.authority import Authority
from smeg.local.directory import MemberDirectory
from smeg.local.renewing import Renewing
from smeg.local.saving import Saving
from smeg.local.tagging import Tagging
from smeg.model.ipv4 import plain, read


class Granting:
    def __init__(self, directory: MemberDirectory, authority: Authority, renewing: Renewing, saving: Saving) -> None:
        self._directory = directory
        self._authority = authority
        self._renewing = renewing
        self._saving = saving
        self._tagging = Tagging(directory, authority)

    def grant(self, request: m.Request, now: float) -> list[Message]:
        """The request is answered when the new certificate is on disk. Raises `LocalError`."""
        self._saving.check_no_reply_waits()
        self._authority.admin()
        arguments = request.arguments
        member = self._directory.find_any(str(arguments.get("node", "")))
        if member.record.protocol < 2:
            hint = "upgrade smeg-node there, or let it join again with a new token"
            raise LocalError("old-version", f"{member.record.name} runs release 1, which cannot change this", hint)
        before = self._renewing.newest_grant(member)
        after = changed_grant(before, arguments)
        if after != before:
            self._offer_certificate(member, after)
        answer = {"name": member.record.name, "node": node_id(member.key), **grant_as_json(after)}
        tag_documents: tuple[bytes, ...] = ()
        if tags := arguments.get("tags"):
            tag_documents, answer["tags"] = self._tagging.change(member, tags, arguments.get("revoke") is True)
        if after != before:
            out = self._saving.save_as_admin(tag_documents, now)
            self._saving.reply_after_annexes(m.Reply(request.ticket, answer), now)
            return out
        if tag_documents:
            return self._saving.save_as_admin(tag_documents, now, m.Reply(request.ticket, answer))
        self._saving.check_written()
        return [m.Reply(request.ticket, {**answer, "already": True})]

    def _offer_certificate(self, member: Member, grant: Grant) -> None:
        """The certificate lasts for a whole term, unless that of the admin ends before."""
        admin, _ = self._authority.admin()
        until = min(max(grant.expires, self._authority.wall() + TERM), admin.grant.expires)
        self._renewing.offer(member, replace(grant, expires=until))


def changed_grant(before: Grant, arguments: Mapping[str, Any]) -> Grant:
    """Add the `prefixes` and the `exit` that are asked for, or take them away with `revoke`. Also set the `role`, if
    one is given. Raises `LocalError`."""
    hint = "see `smeg-cli grant --help`"
    try:
        named = [read(str(prefix)) for prefix in arguments.get("prefixes") or ()]
        role = Role(arguments.get("role") or before.role)
    except (ValueError, TypeError) as error:
        raise LocalError("bad-argument", str(error), hint) from error
    exit_too = arguments.get("exit") is True
    if arguments.get("revoke") is True:
        # Prefixes within a revoked one are revoked, too.
        remaining = tuple(prefix for prefix in before.prefixes if not any(map(prefix.subnet_of, named)))
        part = next((prefix for prefix in named if any(map(prefix.subnet_of, remaining))), None)
        if part is not None:
            message = f"{plain(part)} is only a part of a prefix that the node may advertise"
            raise LocalError("bad-argument", message, "revoke the whole prefix, then grant what may stay")
        return replace(before, prefixes=remaining, exit=before.exit and not exit_too, role=role)
    added = [prefix for prefix in named if not any(map(prefix.subnet_of, before.prefixes))]
    prefixes = tuple(dict.fromkeys((*before.prefixes, *added)))
    if len(prefixes) > MAX_PREFIXES:
        raise LocalError("bad-argument", f"a node may advertise at most {MAX_PREFIXES} prefixes", hint)
    return replace(before, prefixes=prefixes, exit=before.exit or exit_too, role=role)


def grant_as_json(grant: Grant) -> dict[str, Any]:
    return {"role": grant.role.value, "prefixes": [str(plain(prefix)) for prefix in grant.prefixes], "exit": grant.exit}
