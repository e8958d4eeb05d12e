"""An admin's daemon confirms members that it has seen for a while. They stay, whatever others do with their token.

If a token turns out to have been used too often, the nodes that were members until then are confirmed at once. Only the
latecomers wait in quarantine. Of several admins, the first whose daemon is up does this.
"""

from __future__ import annotations

from collections import defaultdict

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import node_id
from smeg.documents.admin_documents import part_of, seal_confirmation
from smeg.documents.keys import NodeKey
from smeg.documents.records import MAX_ADMITTED, PREFIX_BYTES
from smeg.documents.removes import Confirmation, confirmation_key
from smeg.errors import Problem
from smeg.local.authority import Authority
from smeg.local.directory import MemberDirectory
from smeg.membership.roster import Verdict

ALARM = "token-overdrawn"
CONFIRM_AFTER = 590.0
"""seconds for which a node has to be a member before it is confirmed. It is a little less than the usual time
between two regular checks."""


class Confirming:
    def __init__(self, directory: MemberDirectory, authority: Authority) -> None:
        self._directory = directory
        self._authority = authority
        self._invited_at_last_check: set[NodeKey] = set()
        self._check_at = 0.0
        self._reported: frozenset[NodeKey] = frozenset()
        """The nodes that were in quarantine when `alarms` was last called."""
        self._just_quarantined: set[NodeKey] = set()
        """Nodes that have gone from member to quarantine since the last `confirm`."""

    def update(self, message: Message, now: float) -> None:
        if isinstance(message, m.MembersChanged):
            self._just_quarantined |= {node for node, why in message.gone if why == Verdict.QUARANTINED.value}

    def alarms(self) -> list[Message]:
        """On an admin: report which nodes are in quarantine, and what to do about it."""
        before, self._reported = self._reported, frozenset(self._directory.quarantined)
        if before == self._reported or self._directory.own not in self._directory.admin_nodes():
            return []
        if not self._reported:
            return [m.AlarmOver(self._authority.mesh, ALARM)]
        members = [self._directory.quarantined[node] for node in sorted(self._reported)]
        names = ", ".join(f"{member.record.name} {node_id(member.key)[:12]}" for member in members[:5])
        more = f" and {len(members) - 5} more" if len(members) > 5 else ""
        message = f"a token of {self._directory.mesh_name} was used too often, so these get no traffic: {names}{more}"
        evict = f"smeg-cli evict {self._directory.mesh_name} {node_id(members[0].key)[:12]}"
        hint = f"remove each with `{evict}`, then invite those that belong to the mesh again"
        return [m.Alarm(self._authority.mesh, Problem(ALARM, message, hint))]

    def confirm(self, now: float, regular_check: bool) -> list[tuple[bytes, ...]]:
        """The documents that confirm members that have just been quarantined. The `regular_check` also confirms members
        that were there at the check before."""
        due, self._just_quarantined = self._just_quarantined, set()
        if not (due or regular_check) or self._directory.first_admin_up() != self._directory.own:
            return []
        if regular_check and now >= self._check_at:
            invited = {key for key, member in self._directory.members.items() if member.certified.invite is not None}
            due |= invited & self._invited_at_last_check
            self._invited_at_last_check, self._check_at = invited, now + CONFIRM_AFTER
        if not self._authority.is_admin():
            return []
        parts: defaultdict[int, set[NodeKey]] = defaultdict(set)
        for node in due:
            parts[part_of(node)].add(node)
        return [documents for part, nodes in sorted(parts.items()) if (documents := self._sign_list(part, nodes))]

    def _sign_list(self, part: int, nodes: set[NodeKey]) -> tuple[bytes, ...]:
        """The documents of a new list that includes these nodes. Empty if the current list has all of them."""
        admin, seed = self._authority.admin()
        known = self._directory.admin_documents.get(confirmation_key(admin.key, part))
        before = known.members if isinstance(known, Confirmation) else frozenset()
        if all(node[:PREFIX_BYTES] in before for node in nodes):
            return ()
        # Nodes that have left or were removed since then do not need to be confirmed.
        remaining = {node for node in self._directory.everybody() if node[:PREFIX_BYTES] in before}
        chosen = sorted(nodes | remaining)[:MAX_ADMITTED]
        serial = max(self._authority.wall(), known.serial + 1 if known is not None else 0)
        document = seal_confirmation(self._authority.mesh, admin.document, seed, part, serial, chosen)
        return admin.document.raw, document.raw
