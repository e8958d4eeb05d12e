"""The tokens of a mesh: making, listing and cancelling them, and ending those that have expired.

Every node knows the invitations that were used. An admin's node also knows those that it has made. No node keeps the
secret of a token.

When a token expires, the daemon of its admin signs a list of the nodes that have joined with it, as if the token were
cancelled. So nobody can join with it later, whatever date a peer writes on its countersignature.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection
from typing import Any

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import node_id
from smeg.documents.admin_documents import is_expiry, seal_lasting
from smeg.documents.certificates import AdminCertificate, InviteCertificate
from smeg.documents.keys import NodeKey, Secret, x25519_public
from smeg.documents.records import MAX_ADMITTED, Member
from smeg.documents.removes import Eviction, cancellation_key, key_prefixes, read_remove, seal_evict
from smeg.documents.signing import document_hash
from smeg.documents.tokens import MAX_CONTACTS, Contact
from smeg.errors import LocalError
from smeg.local.authority import Authority
from smeg.local.directory import MemberDirectory
from smeg.local.granting import grant_as_json
from smeg.local.publishing import Publishing
from smeg.local.saving import Saving
from smeg.local.tagging import Tagging
from smeg.schedule import Schedule

ID_LENGTH = 12
"""characters of a token's id."""
EXPIRY_GRACE = 10
"""seconds to wait after the end of a token, until the nodes are known that joined at the last moment."""
STARTUP_GRACE = 600.0
"""seconds after a start in which an admin may not know yet which nodes have joined with its earlier tokens."""


class Invitations:
    """`curve` is this node's secret CURVE key. Tokens contain the public one."""

    def __init__(
        self, curve: Secret, directory: MemberDirectory, authority: Authority, publishing: Publishing, saving: Saving
    ) -> None:
        self._curve = curve
        self._directory = directory
        self._authority = authority
        self._publishing = publishing
        self._saving = saving
        self._tagging = Tagging(directory, authority)
        self._check_at: float | None = None
        self._no_check_before = 0.0
        self._started: tuple[float, int] | None = None
        """When this daemon first learned of the tokens, by the monotonic clock and by the wall clock."""

    # Commands. They raise `LocalError`.

    def invite(self, request: m.Request, now: float) -> list[Message]:
        own = Contact(x25519_public(self._curve), self._publishing.record.gossip)
        contacts = (own, *self._directory.contacts(MAX_CONTACTS - 1))
        token, documents = self._authority.invite(request.arguments, contacts)
        documents += self._tagging.invite(document_hash(documents[-1]), request.arguments.get("tags") or ())
        return self._saving.save_as_admin(documents, now, m.Reply(request.ticket, {"token": token.reveal().decode()}))

    def list_tokens(self, request: m.Request, now: float) -> list[Message]:
        """Answer with all known tokens, the oldest first."""
        users, all_users, invites = self._current_users(), self._directory.users_by_invite(), self._invites()
        cancelled = {
            evict.invite
            for evict in self._directory.evicts.values()
            if evict.invite in invites and not is_expiry(evict, invites[evict.invite])
        }
        rows: list[dict[str, Any]] = []
        for key, invite in invites.items():
            used_by = users.get(key, [])
            if key in cancelled or not self._is_by_current_admin(invite):
                state = "cancelled"
            elif len(all_users.get(key, used_by)) >= invite.uses:
                state = "used up"
            else:
                state = "expired" if invite.deadline < self._authority.wall() else "valid"
            rows.append(
                {
                    "id": _token_id(key),
                    "state": state,
                    "made": invite.serial,
                    "expires": invite.deadline,
                    "uses": invite.uses,
                    "used_by": sorted(member.record.name for member in used_by),
                    **grant_as_json(invite.grant),
                }
            )
        return [m.Reply(request.ticket, {"tokens": sorted(rows, key=lambda row: (row["made"], row["id"]))})]

    def cancel(self, request: m.Request, now: float) -> list[Message]:
        invite = self._find(str(request.arguments.get("token", "")))
        users = self._current_users().get(invite, [])
        # Nodes that have left are listed, too, because the credentials of the members that they admitted depend on
        # theirs.
        certified_nodes = (
            each for member in self._directory.everybody().values() for each in member.certified.with_ancestors()
        )
        staying = {member.key for member in users} | {each.node for each in certified_nodes if each.invite == invite}
        answer = {"id": _token_id(invite), "used_by": sorted(member.record.name for member in users)}
        return self._saving.save_as_admin(self._sign_end(invite, staying), now, m.Reply(request.ticket, answer))

    # Expiry.

    def check_expiry_soon(self, now: float) -> None:
        """There may be new tokens, or the clock was set."""
        if self._started is None:
            self._started = now, self._authority.wall()
        self._check_at = max(now, self._no_check_before)

    def end_expired(self, schedule: Schedule) -> list[tuple[bytes, ...]]:
        """The documents that end the expired tokens of this admin. Other nodes know a token only after it was used."""
        if self._started is None or not schedule.is_due(self._check_at):
            return []
        now, (started_at, started_wall) = schedule.now, self._started
        self._check_at, self._no_check_before = None, now + EXPIRY_GRACE
        if not self._authority.is_admin():
            return []
        if not self._directory.is_any_other_up():
            # After a restore from a backup, the other members know more than this node. While none of them is up,
            # nobody can join.
            self._check_at = now + STARTUP_GRACE
            return []
        admin, _ = self._authority.admin()
        ended = {evict.invite for evict in self._directory.evicts.values()}
        wall, expired = self._authority.wall(), {}
        for key, invite in self._invites().items():
            if invite.issuer != admin.document.hash or key in ended:
                continue
            left = float(invite.deadline + EXPIRY_GRACE - wall)
            if invite.serial < started_wall:
                left = max(left, started_at + STARTUP_GRACE - now)
            if left <= 0:
                expired[key] = invite.uses
            elif self._check_at is None or now + left < self._check_at:
                self._check_at = now + left
        users = self._directory.users_by_invite() if expired else {}
        # A token without uses left does not have to be ended: another node that used it would be quarantined.
        unused = (key for key, uses in expired.items() if len(users.get(key, ())) < uses)
        return [self._sign_end(key, users.get(key, ())) for key in unused]

    def _sign_end(self, invite: bytes, staying: Collection[NodeKey]) -> tuple[bytes, ...]:
        """The documents that end an invitation. Of the nodes that have joined with it, only these stay."""
        admin, seed = self._authority.admin()
        if len(staying) > MAX_ADMITTED:
            message = f"{len(staying)} members have joined by this token; one of more than {MAX_ADMITTED} only expires"
            raise LocalError("too-many-admitted", message, "evict those who should not be in the mesh")
        mesh, wall, by = self._authority.mesh, self._authority.wall(), admin.document
        end = read_remove(seal_evict(mesh, cancellation_key(invite), wall, by, seed, frozenset(), "", invite))
        assert isinstance(end, Eviction)
        return by.raw, seal_lasting(mesh, end, by, seed, key_prefixes(staying), True, wall).raw

    def _find(self, text: str) -> bytes:
        """The hash of the invitation whose id begins with this text."""
        found = [key for key in self._invites() if len(text) >= 4 and _token_id(key).startswith(text.lower())]
        if len(found) != 1:
            message = f"{text!r} could be any of {len(found)} tokens" if found else f"no token has the id {text!r}"
            raise LocalError("unknown-token", message, "`smeg-cli list-tokens --all` shows the ids")
        return found[0]

    def _invites(self) -> dict[bytes, InviteCertificate]:
        issuers = self._directory.issuers
        return {key: invite for key, invite in issuers.items() if isinstance(invite, InviteCertificate)}

    def _is_by_current_admin(self, invite: InviteCertificate) -> bool:
        """Whether the root key has signed an invitation, or an admin that still is one."""
        issuer = self._directory.issuers.get(invite.issuer)
        if not isinstance(issuer, AdminCertificate):
            return False
        return issuer.key == issuer.root or any(admin.key == issuer.key for admin in self._directory.admins)

    def _current_users(self) -> dict[bytes, list[Member]]:
        """The nodes in the mesh, by the invitation with which they joined."""
        found: defaultdict[bytes, list[Member]] = defaultdict(list)
        for member in self._directory.everybody().values():
            if member.certified.joined_with is not None:
                found[member.certified.joined_with].append(member)
        return found


def _token_id(invite: bytes) -> str:
    """The id of a token has the form of a node's id, but is shorter."""
    return node_id(NodeKey(invite))[:ID_LENGTH]
