"""Keeps `admin remove --undo` from widening access in silence.

Replicas keep only an admin's last two versions of a setting. Where the journal does not reach, the value from before
two undone changes is therefore *lost*, and an older one would apply. A machine whose tags or restriction are lost is
kept out by an expiry. So is a device that the admin has given its key or enabled, because that is in its peer's list.
All other access that the undo brings back gets a warning.
"""

from collections import defaultdict
from collections.abc import Container

from actors.mesh.admin.implied_cancellations import issued_under
from actors.mesh.context import MeshContext
from actors.mesh.devices.lost_devices import device_losses
from smeg.commands.admins import DeviceAction, KeptOut
from smeg.crdt.inventory import DeviceEntry, Entry, NodeEntry
from smeg.crdt.known_tokens import KnownToken
from smeg.crdt.undo.forecast import Forecast
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.documents.restrictions import NO_ACCESS, Restriction, write_restriction
from smeg.documents.version_vectors import has_seen
from smeg.errors import Problem
from smeg.model.devices.details import AdminAction
from smeg.model.membership.access_state import State
from smeg.model.settings import reaches, tags
from smeg.model.settings.owners import GUEST, ordinary_tags, owner_of
from smeg.model.settings.setting_kinds import Importance, kind_of_setting, subject_of_setting
from smeg.model.settings.setting_versions import vector_of
from smeg.util.notation import first_few
from smeg.util.replacing import replace


class UndoGuard:
    """Compares the inventory with that of the `forecast`. The results are in the public attributes.

    Only `sign` has an effect, so a preview can use the rest."""

    def __init__(self, context: MeshContext, forecast: Forecast) -> None:
        self.forecast = forecast
        self.kept_out: list[KeptOut] = []
        self.warnings: list[Problem] = []
        self.reopened_tokens: list[KnownToken] = []
        """The admin's own tokens whose cancellation is undone. The removal has to cancel them again."""
        self._context = context
        self._certificates = forecast.certificates
        self._mesh = context.directory.mesh_name
        self._before = context.inventory
        self._old = self._before.facts.settings
        self._after = forecast.inventory
        self._new = replace(self._after.facts.settings, clock=self._old.clock)
        self._checked: set[str] = set()
        """The settings whose loss has been looked for."""
        self._values: list[tuple[str, bytes]] = []
        """The settings to sign, with their values."""

        removed = forecast.removed_members()
        self._check_machines()
        self._check_unrecorded_devices({member.key for member in removed})
        self._check_admins()
        self._check_tokens()
        self._check_rules()
        self._check_reaches()
        self._check_other_settings()
        self.warnings += forecast.inherited_changes()
        self._report_removed(removed)

    def sign(self) -> list[bytes]:
        documents: list[bytes] = []
        for setting, value in self._values:
            documents += self._sign(setting, value)
        return documents

    def _is_lost(self, setting: str) -> bool:
        """Whether an undone change has replaced one that is neither stored, nor superseded by a valid one."""
        self._checked.add(setting)
        if self.forecast.then is not None:
            return False
        stored = self._old.merged_state(setting).changes
        valid = vector_of(self._new.merged_state(setting).versions)
        for each in stored.values():
            for replaced in each.change.seen.items():
                signer, _number = replaced
                if signer in self._certificates and replaced not in stored and not has_seen(valid, replaced):
                    return True
        return False

    def _check_machines(self) -> None:
        known = {entry.id: entry.state for entry in self._before.machines}
        for entry in sorted(self._after.machines, key=lambda each: each.label):
            if isinstance(entry, NodeEntry) and not self.forecast.has_access(entry.member.key):
                continue
            if self._returns(entry, known.get(entry.id)):
                removal = "eviction" if self._was_evicted(entry) else "removal"
                self._warn(f"the {removal} of {entry.label} is undone", f"evict {self._mesh} {entry.id}")
            if entry.state is State.REMOVED:
                continue

            has_lost_value = self._is_lost(entry.tag_setting) or self._is_lost(entry.restriction_setting)
            if has_lost_value or self._undone_action(entry):
                self._keep_out(entry)
            elif gains := self._gains(entry):
                message = f"{entry.label} gets back {' and '.join(gains)}"
                self.warnings.append(Problem("access-restored", message, "if that is wrong, use `revoke` or `grant`"))

    def _returns(self, entry: Entry, before: State | None) -> bool:
        if entry.state is State.REMOVED:  # The old key of a renewed device only regains its tags.
            return before is None and self._was_evicted(entry)
        return before in (None, State.REMOVED)

    def _was_evicted(self, entry: Entry) -> bool:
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
            self._restriction_before(entry).ends is not None and self._after.restriction_of(entry).ends is None
        )
        return bool(loses_owner or loses_expiry)

    def _is_undone(self, action: AdminAction | None) -> bool:
        undoing = self.forecast.undoing
        return action is not None and action.admin == node_id(undoing.admin) and action.at >= undoing.since

    def _gains(self, entry: Entry) -> list[str]:
        """What the undo adds to a machine's access, in words."""
        old_tags = self._before.tags_of(entry)
        new_tags = self._after.tags_of(entry)
        gains = [f"the tag {tag}" for tag in sorted(new_tags - old_tags)]
        if GUEST in old_tags - new_tags:
            gains.append("the access of a non-guest")

        old = self._restriction_before(entry)
        new = self._after.restriction_of(entry)
        both = old & new
        if both.ends != new.ends:
            gains.append("permanent access" if new.ends is None else "a later expiry")
        added_prefixes = [prefix for prefix in new.prefixes if not any(map(prefix.subnet_of, old.prefixes))]
        if both.exit != new.exit or added_prefixes:
            gains.append("revoked permissions")
        return gains

    def _restriction_before(self, entry: Entry) -> Restriction:
        """A node's entry carries its restriction, and this one is from after the undo."""
        if isinstance(entry, DeviceEntry):
            return self._before.restriction_of(entry)
        return self.forecast.timeline.now.roster.restrictions.of(entry.member.certified)

    def _keep_out(self, entry: Entry) -> None:
        """It keeps only what it has both with and without the undone changes, so an extension widens nothing.
        But it gets its earlier owner back, or `evict-owner` would miss it."""
        earlier = self._after.tags_of(entry)
        doubtful = ordinary_tags(earlier - self._before.tags_of(entry))
        kept = earlier.difference(doubtful)
        if GUEST in earlier | self._before.tags_of(entry):  # Without this tag, it would be among the non-guests.
            kept |= {GUEST}
        self._set(entry.tag_setting, self._tag_value(entry, kept))

        restriction = self._after.restriction_of(entry) & self._restriction_before(entry)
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
        self._set(entry.restriction_setting, write_restriction(restriction))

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
            message = f"these members are removed, because it has invited or certified them in that time: {names}"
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
            if details.added >= self.forecast.undoing.since:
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
        restored = {each.key: each for each in self._after.authority.admins if each not in directory.admins}
        for key, admin in sorted(restored.items()):
            holder = directory.member_of(admin)
            message = f"its removal of the admin {holder.record.name if holder else node_id(key)} is undone"
            self._warn(message, f"admin remove {self._mesh} {node_id(key)}")

    def _check_tokens(self) -> None:
        open_tokens = self._after.open_tokens(self._context.wall())
        reopened = [token for token in open_tokens if self._before.tokens.get(token.hash, token).is_cancelled]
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
                self._set(self._old.rules.name, old)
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
                self._set(setting, reaches.next_value(state, old & new))
                kept = ", ".join(reaches.as_texts(old & new)) or "nothing"
                hint = f"add to it with `smeg-cli grant {self._mesh} --owner {person} --reach DEST`"
                self.warnings.append(
                    Problem("value-lost", f"the earlier reach of {person} is lost, so it is: {kept}", hint)
                )
            elif gains := reaches.as_texts(new - old):
                message = f"the reach of {person} gets back {', '.join(gains)}"
                self._warn(message, f"revoke {self._mesh} --owner {person} --reach DEST")

    def _check_other_settings(self) -> None:
        """The settings of a machine that is gone, such as one that the admin has invited, do not matter."""
        names = (name for name in self._old.merged_states.keys() - self._checked if _is_for_whole_mesh(name))
        if subjects := {subject_of_setting(name) for name in names if self._is_lost(name)}:
            message = (
                f"the earlier versions of these settings are lost, and could not be restored: {first_few(subjects)}"
            )
            self.warnings.append(
                Problem("value-lost", message, "set them again; `smeg-cli history` shows what is left")
            )

    def _set(self, setting: str, value: bytes) -> None:
        self._values.append((setting, value))

    def _sign(self, setting: str, value: bytes) -> tuple[bytes, ...]:
        return self._context.setting_signer.sign_change(self._old.merged_state(setting), lambda _: value).documents

    def _warn(self, message: str, command: str) -> None:
        self.warnings.append(Problem("access-restored", message, f"if that is wrong, run `smeg-cli {command}`"))


def _is_for_whole_mesh(setting: str) -> bool:
    kind = kind_of_setting(setting)
    return kind is None or kind.importance is Importance.WHOLE_MESH
