"""Keeps `admin remove --undo` from widening access in silence.

Replicas keep only an admin's last two versions of a setting. After two undone changes, the value from before them is
therefore *lost*, and an older one would apply. A machine whose tags or restriction are lost is kept out by an expiry.
So is a device that the admin has given its key or enabled, because that is in its peer's list, which no removal
changes. All other access that the undo brings back gets a warning.
"""

from collections import defaultdict
from collections.abc import Collection, Container, Iterable, Mapping

from actors.mesh.admin.implied_cancellations import issued_under
from actors.mesh.admin.retained_documents import uncertified_members
from actors.mesh.context import MeshContext
from actors.mesh.devices.lost_devices import device_losses
from smeg.commands.admins import DeviceAction, KeptOut
from smeg.crdt.inventory import DeviceEntry, Entry, NodeEntry
from smeg.crdt.known_tokens import KnownToken
from smeg.documents.addresses import node_id, overlay_address
from smeg.documents.certificates import AdminCertificate, InviteCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.records import PREFIX_BYTES, Member
from smeg.documents.removes import AdminChange, NodeEviction
from smeg.documents.restrictions import NO_ACCESS, Restriction, write_restriction
from smeg.documents.version_vectors import has_seen
from smeg.errors import Problem
from smeg.model.devices.details import AdminAction
from smeg.model.membership.access_state import State
from smeg.model.settings import reaches, restrictions, tags
from smeg.model.settings.owners import GUEST, ordinary_tags, owner_of
from smeg.model.settings.setting_versions import vector_of
from smeg.util.notation import first_few
from smeg.util.replacing import replace


class UndoGuard:
    """Compares the inventory before and after a `removal`, which voids what the admin `certificates` have signed,
    except for the hash prefixes in `retained`. It undoes the changes `since` that time. The results are in the public
    attributes."""

    def __init__(
        self,
        context: MeshContext,
        certificates: Collection[bytes],
        retained: Collection[bytes],
        removal: Iterable[AdminChange],
        since: int,
    ) -> None:
        self.documents: list[bytes] = []
        self.kept_out: list[KeptOut] = []
        self.warnings: list[Problem] = []
        self.reopened_tokens: list[KnownToken] = []
        """The admin's own tokens whose cancellation is undone. The removal has to cancel them again."""
        self._context = context
        self._certificates = certificates
        self._retained = retained
        self._mesh = context.directory.mesh_name
        self._before = context.inventory
        self._old = self._before.facts.settings

        valid = {key: each for key, each in self._old.documents.items() if self._stays(each.by, each.hash)}
        self._new = replace(self._old, documents=valid | {each.node: each for each in removal})

        facts = self._before.facts
        removed = [(each.key, each.serial) for each in context.directory.admins if each.document.hash in certificates]
        self._admin_ids = {node_id(key) for key, _ in removed}
        self._since = since
        facts = replace(facts, settings=self._new, removed_admins=(*facts.removed_admins, *removed))
        members = replace(self._before.members, departed=self._with_undone_evictions(self._before.members.departed))
        self._after = replace(self._before, facts=facts, members=members)

        uncertified = uncertified_members(context.directory, certificates, retained)
        self._check_machines()
        self._check_unrecorded_devices({member.key for member in uncertified})
        self._check_admins()
        self._check_tokens()
        self._check_rules()
        self._check_reaches()
        self._report_removed(uncertified)

    def _stays(self, admin: bytes, document: bytes) -> bool:
        """Whether the document with this hash, signed under the certificate `admin`, stays valid after the removal."""
        return admin not in self._certificates or document[:PREFIX_BYTES] in self._retained

    def _with_undone_evictions(self, departed: Mapping[NodeKey, Member]) -> dict[NodeKey, Member]:
        """The roster drops an evicted node for good when a later eviction closes its token. The undo reopens that."""
        authority = self._before.authority
        found = dict(departed)
        for eviction in self._old.documents_of(NodeEviction):
            node = eviction.subject
            if node in found or node in self._before.nodes or self._stays(eviction.by, eviction.hash):
                continue
            record = authority.records.get(node)
            if record is not None and (certified := authority.credentials.get(record.credential)):
                address = overlay_address(self._context.mesh, certified.wireguard, record.collision)
                found[node] = Member(node, record, certified, address)
        return found

    def _is_lost(self, setting: str) -> bool:
        """Whether an undone change has replaced one that is neither stored, nor superseded by a valid one."""
        stored = self._old.merged_state(setting).changes
        valid = vector_of(self._new.merged_state(setting).versions)
        for each in stored.values():
            for replaced in each.change.seen.items():
                signer, _number = replaced
                if signer in self._certificates and replaced not in stored and not has_seen(valid, replaced):
                    return True
        return False

    def _check_machines(self) -> None:
        known = {entry.id for entry in self._before.machines}
        for entry in sorted(self._after.machines, key=lambda each: each.label):
            if not self._keeps_certificates(entry):
                continue
            if entry.id not in known and self._was_evicted(entry):
                self._warn(f"the eviction of {entry.label} is undone", f"evict {self._mesh} {entry.id}")
            if entry.state is State.REMOVED:
                continue

            has_lost_value = self._is_lost(entry.tag_setting) or self._is_lost(entry.restriction_setting)
            if has_lost_value or self._undone_action(entry):
                self._keep_out(entry)
            elif gains := self._gains(entry):
                message = f"{entry.label} gets back {' and '.join(gains)}"
                self.warnings.append(Problem("access-restored", message, "if that is wrong, use `revoke` or `grant`"))

    def _keeps_certificates(self, entry: Entry) -> bool:
        """Whether the whole certificate chain of a node stays valid. A device has none."""
        if not isinstance(entry, NodeEntry):
            return True
        return all(self._stays(each.admin, each.admin_signed_hash) for each in entry.member.certified.with_ancestors())

    def _was_evicted(self, entry: Entry) -> bool:
        """For a machine that the undo adds to the inventory. The old key of a renewed device only regains its tags."""
        return isinstance(entry, NodeEntry) or entry.device.wireguard in self._before.facts.evicted_devices

    def _undone_action(self, entry: Entry) -> DeviceAction | None:
        """The admin's action on a device within the undone time, if it still has an effect."""
        details = entry.device.details if isinstance(entry, DeviceEntry) else None
        if details is None:
            return None
        if self._is_undone(details.key_made):
            return "given-key"
        if self._is_undone(details.last_enabled) and not details.disabled:
            return "enabled"
        is_unrecorded = details.remote and details.key_made is None
        if is_unrecorded and self._loses_owner_or_expiry(entry):
            return "perhaps-given-key"
        return None

    def _loses_owner_or_expiry(self, entry: Entry) -> bool:
        """A renewal signs both for the new key. Without them, neither `evict-owner` nor time would end its access."""
        loses_owner = owner_of(self._before.tags_of(entry)) and not owner_of(self._after.tags_of(entry))
        loses_expiry = (
            self._before.restriction_of(entry).ends is not None and self._restriction_after(entry).ends is None
        )
        return bool(loses_owner or loses_expiry)

    def _is_undone(self, action: AdminAction | None) -> bool:
        return action is not None and action.admin in self._admin_ids and action.at >= self._since

    def _gains(self, entry: Entry) -> list[str]:
        """What the undo adds to a machine's access, in words."""
        old_tags = self._before.tags_of(entry)
        new_tags = self._after.tags_of(entry)
        gains = [f"the tag {tag}" for tag in sorted(new_tags - old_tags)]
        if GUEST in old_tags - new_tags:
            gains.append("the access of a non-guest")

        old = self._before.restriction_of(entry)
        new = self._restriction_after(entry)
        both = old & new
        if both.ends != new.ends:
            gains.append("permanent access" if new.ends is None else "a later expiry")
        added_prefixes = [prefix for prefix in new.prefixes if not any(map(prefix.subnet_of, old.prefixes))]
        if both.exit != new.exit or added_prefixes:
            gains.append("revoked permissions")
        return gains

    def _restriction_after(self, entry: Entry) -> Restriction:
        state = self._new.merged_state(entry.restriction_setting)
        if isinstance(entry, NodeEntry) and not state.settings:
            invitation = self._before.authority.issuers.get(entry.member.certified.joined_with or b"")
            if isinstance(invitation, InviteCertificate) and invitation.ends is not None:
                return Restriction(ends=invitation.ends, since=invitation.serial)
        return restrictions.merged_restriction(state)

    def _keep_out(self, entry: Entry) -> None:
        """It keeps only what it has both with and without the undone changes, so an extension widens nothing.
        But it gets its earlier owner back, or `evict-owner` would miss it."""
        earlier = self._after.tags_of(entry)
        doubtful = ordinary_tags(earlier - self._before.tags_of(entry))
        kept = earlier.difference(doubtful)
        if GUEST in earlier | self._before.tags_of(entry):  # Without this tag, it would be among the non-guests.
            kept |= {GUEST}
        self._sign(entry.tag_setting, self._tag_value(entry, kept))

        restriction = self._restriction_after(entry) & self._before.restriction_of(entry)
        if self._is_lost(entry.restriction_setting):
            restriction &= replace(NO_ACCESS, ends=None)
        if self._may_expire(entry):
            now = self._context.setting_signer.mesh_time()
            restriction &= Restriction(ends=now, since=now)  # See `is_kept_out`.
            row = KeptOut(id=entry.id, name=entry.name)
            if action := self._undone_action(entry):
                row["device_was"] = action
            self.kept_out.append(row)
        else:
            message = (
                f"the earlier owner, tags or permissions of {entry.label} are lost, and it cannot be given an expiry"
            )
            self.warnings.append(Problem("value-lost", message, f"check them with `smeg-cli show {entry.id}`"))
        self._sign(entry.restriction_setting, write_restriction(restriction))

    def _may_expire(self, entry: Entry) -> bool:
        """Whether it can be given an expiry. This node, remaining admins and devices from `export --static` cannot."""
        if isinstance(entry, DeviceEntry):
            return entry.device.details is not None
        directory = self._context.directory
        is_admin = any(each.document.hash not in self._certificates for each in directory.admin_roles(entry.member))
        return not is_admin and entry.member.key != directory.own

    def _tag_value(self, entry: Entry, wanted: frozenset[str]) -> bytes:
        if isinstance(entry, DeviceEntry):
            return tags.device_value(entry.device, self._new.merged_state(entry.tag_setting), wanted)
        merged = tags.merged_tags(entry.member, self._new.merged_states)
        return merged.next_value(wanted, entry.member.certified.joined_with)

    def _report_removed(self, members: list[Member]) -> None:
        if names := first_few(member.record.name for member in members):
            message = f"these members are removed, because they joined in that time, and it has certified them: {names}"
            self.warnings.append(Problem("members-removed", message, "invite those that you trust again"))
        self.warnings += device_losses(self._before, members)

    def _check_unrecorded_devices(self, removed_peers: Container[NodeKey]) -> None:
        """A device that 1.8.0 has stored says only that some admin has made its key, and a renewal has kept the time
        `added`. It outlasts the upgrade of its peer, so the peer's version does not matter."""
        kept_out = {row["id"] for row in self.kept_out}
        earlier: defaultdict[NodeKey, list[DeviceEntry]] = defaultdict(list)
        for entry in self._after.devices.values():
            details = entry.device.details
            if details is None or not details.remote or details.key_made is not None:
                continue
            if entry.peer in removed_peers or entry.id in kept_out:
                continue
            if details.added >= self._since:
                message = f"{entry.label} stays, although an admin has added it in that time"
                self._warn(message, f"evict {self._mesh} {entry.id}")
            else:
                earlier[entry.peer].append(entry)

        for entries in earlier.values():
            peer = entries[0].peer_names[0]
            names = ", ".join(sorted(each.name for each in entries))
            message = f"{peer} has not recorded which admin made the keys of these devices, so they stay: {names}"
            hint = (
                f"look for `renew-device` in its log, or run `smeg-cli device renew {self._mesh} NAME.{peer}` "
                "with the device's --owner and --tag"
            )
            self.warnings.append(Problem("access-restored", message, hint))

    def _check_admins(self) -> None:
        directory = self._context.directory
        undone = (each for each in directory.documents(AdminChange) if not self._stays(each.by, each.hash))
        removed_certificates = {each.admin for each in undone if not each.appoints}
        for admin in map(self._context.verifier.read, sorted(removed_certificates)):
            if isinstance(admin, AdminCertificate) and admin not in directory.admins:
                holder = directory.member_of(admin)
                id_ = node_id(admin.key)
                message = f"its removal of the admin {holder.record.name if holder else id_} is undone"
                self._warn(message, f"admin remove {self._mesh} {id_}")

    def _check_tokens(self) -> None:
        open_tokens = self._after.open_tokens(self._context.wall())
        reopened = [token for token in open_tokens if self._before.tokens[token.hash].is_cancelled]
        self.reopened_tokens = issued_under(self._certificates, reopened)
        for token in reopened:
            if token not in self.reopened_tokens:
                self._warn(f"the token {token.id} works again", f"cancel-token {self._mesh} {token.id}")

    def _check_rules(self) -> None:
        """Without rules, all members reach each other. So the last rules stay if all earlier ones are lost."""
        old = self._old.rules.setting.value if self._old.rules.setting else b""
        new = self._new.rules.setting.value if self._new.rules.setting else b""
        hint = f"check them with `smeg-cli rules show {self._mesh}`"
        if self._is_lost(self._old.rules.name):
            if new:
                outcome = "older ones apply"
            elif old:
                self._sign(self._old.rules.name, old)
                outcome = "that admin's last ones stay"
            else:
                outcome = "there are none"
            self.warnings.append(Problem("value-lost", f"the earlier access rules are lost, so {outcome}", hint))
        elif old != new:
            message = "the earlier access rules apply again" if new else "the mesh has no access rules any more"
            self.warnings.append(Problem("access-restored", message, hint))

    def _check_reaches(self) -> None:
        """A reach whose earlier value is lost keeps only the items that it has with and without the undone changes."""
        for setting in sorted(filter(reaches.owner_in, self._old.merged_states)):
            person = reaches.person_in(setting)
            state = self._new.merged_state(setting)
            old = reaches.reach_of(self._old.merged_state(setting))
            new = reaches.reach_of(state)
            if self._is_lost(setting):
                self._sign(setting, reaches.next_value(state, old & new))
                kept = ", ".join(reaches.as_texts(old & new)) or "nothing"
                hint = f"add to it with `smeg-cli grant {self._mesh} --owner {person} --reach DEST`"
                self.warnings.append(
                    Problem("value-lost", f"the earlier reach of {person} is lost, so it is: {kept}", hint)
                )
            elif gains := reaches.as_texts(new - old):
                message = f"the reach of {person} gets back {', '.join(gains)}"
                self._warn(message, f"revoke {self._mesh} --owner {person} --reach DEST")

    def _sign(self, setting: str, value: bytes) -> None:
        signed = self._context.setting_signer.sign_change(self._old.merged_state(setting), lambda _: value)
        self.documents += signed.documents

    def _warn(self, message: str, command: str) -> None:
        self.warnings.append(Problem("access-restored", message, f"if that is wrong, run `smeg-cli {command}`"))
