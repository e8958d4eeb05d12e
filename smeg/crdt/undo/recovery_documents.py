"""Signs the documents of a recovery with the root key, which no admin can contest."""

from collections.abc import Iterator

from smeg.crdt.undo.forecast import Forecast, follows_undo
from smeg.crdt.undo.newcomers import EVICTION_REASON
from smeg.crdt.undo.retained_documents import current_certificates, documents_in_use
from smeg.crdt.undo.returning import Returning, ReturningAdmin, ReturningDevice, ReturningNode, returning
from smeg.documents import keyed_hashes
from smeg.documents.admin_documents import (
    MAX_RETAINED,
    root_certificate,
    seal_admin_removal,
    seal_appointment,
    seal_evict,
    seal_invite_revocation,
    seal_permanent_eviction,
)
from smeg.documents.certificates import AdminCertificate
from smeg.documents.keys import Entropy, NodeKey, Secret
from smeg.documents.records import MAX_LIST_ENTRIES, CertifiedNode
from smeg.documents.removes import Revocation, key_prefixes, read_as_eviction
from smeg.documents.restrictions import Restriction, write_restriction
from smeg.documents.signed_settings import seal_setting
from smeg.documents.signing import Document
from smeg.documents.version_vectors import CausalContext
from smeg.errors import LocalError
from smeg.model.devices import evictions
from smeg.model.devices.device_list import Device
from smeg.model.settings import restrictions
from smeg.model.settings.setting_versions import vector_of
from smeg.util.replacing import replace

_LOST = "lost or stolen"
_NOT_READMITTED = "kept out by a recovery"


class RecoverySigner:
    def __init__(self, forecast: Forecast, root: Secret, entropy: Entropy) -> None:
        self._forecast = forecast
        self._before = forecast.timeline.inventory
        self._after = forecast.inventory
        self._mesh = forecast.timeline.mesh
        self._wall = forecast.timeline.wall
        self._root = root
        self._by = root_certificate(root)
        self._hash_key = entropy(keyed_hashes.KEY_BYTES)
        removals = forecast.store.roster.removals
        self._valid = [each for each in forecast.store.chain.credentials.values() if not removals.is_orphaned(each)]

    def sign(self, refused: list[Returning]) -> tuple[bytes, ...]:
        """Empty if an earlier recovery has done it all. Raises `LocalError`."""
        documents = self._undo(refused)
        documents += (each.raw for each in self._appoint())
        return tuple(dict.fromkeys([self._by.raw, *documents])) if documents else ()

    def _undo(self, refused: list[Returning]) -> list[bytes]:
        forecast = self._forecast
        lost_node, *newcomers = forecast.to_evict
        documents = [] if forecast.is_overruled else forecast.sign_removal(self._by, self._root, self._hash_key)
        documents += self._evict_node(lost_node, _LOST)
        for node in newcomers:
            documents += self._evict_node(node, EVICTION_REASON)
        for one in refused:
            documents += self._remove_again(one)
        documents += self._ban_device_keys(refused)
        if forecast.is_overruled:
            return [each.raw for each in documents]

        documents += self._suspend_devices_of_older_peers()
        documents += self._cancel_tokens_again()
        documents += self._copy_rules()
        revocations = forecast.sign_token_revocations(self._by, self._root)
        return [*(each.raw for each in documents), *revocations, *forecast.restored_documents()]

    def _remove_again(self, one: Returning) -> Iterator[Document]:
        match one:
            case ReturningDevice(entry, was_suspended=True):
                yield from self._expire(entry.restriction_setting, self._after.restriction_of(entry))
            case ReturningNode(entry, had_expired=True):
                yield from self._expire(entry.restriction_setting, self._after.restriction_of(entry))
            case ReturningNode(entry):
                yield from self._evict_node(entry.member.key, _NOT_READMITTED)
        if isinstance(one, ReturningNode | ReturningAdmin):
            newest = {each.key: each for each in self._after.admin_roles.get(one.entry.member.key, ())}
            for role in newest.values():
                if role not in self._before.authority.admins:
                    yield from self._remove_role(role)

    def _evict_node(self, node: NodeKey, reason: str) -> list[Document]:
        """The nodes that it has admitted stay, and so do the other users of its token."""
        roster = self._forecast.store.roster
        memberships = [each for each in self._valid if each.node == node and not roster.is_evicted(each)]
        if not memberships:
            return []
        latest = max(memberships, key=lambda each: (each.serial, each.credential))
        invite = latest.joined_with
        others = [each for each in self._valid if each.node != node and not self._may_be_its_alias(each, latest)]
        admitted = key_prefixes(each.node for each in others if each.countersigner == node)
        if len(admitted) > MAX_LIST_ENTRIES:
            message = f"a node has admitted {len(admitted)} members; an eviction can keep {MAX_LIST_ENTRIES}"
            raise LocalError("too-many-admitted", message, "`smeg-cli admin remove NODE --undo 2d` evicts nobody")
        with_users = admitted | key_prefixes(each.node for each in others if invite and each.invite == invite)
        closes = len(with_users) <= MAX_LIST_ENTRIES

        # Others are kept out for a reason of their own, which a recovery with an earlier time may undo.
        credentials = self._forecast.store.chain.credentials.values()
        void = sorted(
            {each.node for each in credentials if each.countersigner == node and roster.removals.is_orphaned(each)}
        )
        spared = key_prefixes(void[: max(0, MAX_LIST_ENTRIES - len(with_users))])
        admitted |= spared
        with_users |= spared

        mesh, by, root, wall = self._mesh, self._by, self._root, self._wall
        eviction = seal_evict(mesh, node, latest.serial, by, root, admitted, reason, invite, at=wall)
        staying = with_users if closes else admitted
        return [eviction, seal_permanent_eviction(mesh, read_as_eviction(eviction), by, root, staying, closes, wall)]

    def _may_be_its_alias(self, other: CertifiedNode, evicted: CertifiedNode) -> bool:
        """Whether the evicted node has admitted another one with its own token, after the loss."""
        then = self._forecast.then
        is_new = then is not None and other.credential not in then.chain
        shares_token = other.invite is not None and other.invite == evicted.joined_with
        return is_new and shares_token and other.countersigner == evicted.node

    def _remove_role(self, role: AdminCertificate) -> list[Document]:
        """This admin's changes stay undone if the void removal has undone them."""
        timeline = self._forecast.timeline
        certificates = frozenset(key for key, each in self._after.authority.issuers.items() if each.key == role.key)
        in_use = documents_in_use(self._after, timeline.own, certificates, current_certificates(self._after))
        void_removals = [each for each in timeline.now.roster.admins.valid_removals() if each.covers(role)]
        undos = [each for each in void_removals if each.change.undoing is not None]
        retained = [each for each in in_use if not any(undo.voids(role, each) for undo in undos)][:MAX_RETAINED]
        return seal_admin_removal(self._mesh, role, self._by, self._root, self._wall, retained, self._hash_key)

    def _ban_device_keys(self, refused: list[Returning]) -> Iterator[Document]:
        """Every member enforces these evictions, so the keys end even if their peer is offline or older."""
        names = dict.fromkeys(self._before.facts.evicted_devices - self._after.facts.evicted_devices, "")
        for one in returning(self._forecast):
            if isinstance(one, ReturningDevice):
                names.pop(one.entry.device.wireguard, None)
        for one in refused:
            if isinstance(one, ReturningDevice) and not one.was_suspended:
                names[one.entry.device.wireguard] = f"{one.entry.name}.{one.entry.peer_names[0]}"
        # The thief may have listed a rightful key on a second peer.
        wanted = {each.wireguard for devices in self._forecast.devices.values() for each in devices.wanted}
        for peer, devices in self._forecast.devices.items():
            peer_name = self._after.nodes[peer].name
            names |= {
                each.wireguard: f"{each.name}.{peer_name}" for each in devices.listed if each.wireguard not in wanted
            }

        for key in sorted(names.keys() - self._after.facts.evicted_devices):
            yield from self._sign_setting(
                evictions.setting_name(key), evictions.setting_value(names[key], _NOT_READMITTED)
            )

    def _suspend_devices_of_older_peers(self) -> Iterator[Document]:
        """Such a peer does not disable again what the admin has enabled."""
        for peer, devices in self._forecast.devices.items():
            if follows_undo(self._after.nodes[peer].member.record):
                continue
            enabled = {each.wireguard for each in devices.listed if not _is_disabled(each)}
            for device in filter(_is_disabled, devices.wanted):
                if device.wireguard in enabled:
                    restriction = self._after.facts.settings.restriction_of_device(device)
                    yield from self._expire(restrictions.device_setting_name(device), restriction)

    def _expire(self, setting: str, restriction: Restriction) -> list[Document]:
        kept_out = restriction & Restriction(ends=self._wall, since=self._wall)
        return self._sign_setting(setting, write_restriction(kept_out))

    def _cancel_tokens_again(self) -> Iterator[Document]:
        """An eviction cancels a token, too. This node may know no more of a token than its cancellation."""
        revocations = self._before.facts.settings.documents_of(Revocation)
        void = {each.invite: each for each in revocations if each.invite and not self._forecast.is_in_force(each)}
        for invite, revocation in sorted(void.items()):
            token = self._after.tokens.get(invite)
            if token is not None and token.state(self._wall) != "valid":
                continue
            users = {each.node for each in self._valid if each.joined_with == invite}
            staying = users if len(users) <= MAX_LIST_ENTRIES else None
            summary = token.summary if token is not None else revocation.token
            yield seal_invite_revocation(self._mesh, invite, self._by, self._root, staying, self._wall, summary)

    def _copy_rules(self) -> list[Document]:
        """2.0.0 does not let a recovery overrule another removal of the admin. That voids the restored rules there, and
        without any, such a member would allow everything."""
        admin = self._forecast.admin
        state = self._after.facts.settings.rules
        winner = state.winner
        was_removed = admin not in self._before.authority.admins
        has_older_members = not all(follows_undo(each.member.record) for each in self._after.nodes.values())
        if not (was_removed and has_older_members):
            return []
        if winner is None or winner.change.by not in self._forecast.certificates:
            return []
        original = replace(winner.change, admin=admin.key)
        copy = CausalContext(vector_of(state.versions), is_copy=True, original=original)
        return self._sign_setting(state.name, winner.setting.value, copy)

    def _sign_setting(self, name: str, value: bytes, context: CausalContext | None = None) -> list[Document]:
        state = self._after.facts.settings.merged_state(name)
        context = context or CausalContext(vector_of(state.versions))
        number = state.highest_number + 1
        return seal_setting(self._mesh, name, number, value, self._by, self._root, self._wall, context)

    def _appoint(self) -> list[Document]:
        own = self._forecast.timeline.own
        if own in self._after.admin_roles:
            return []
        revoked = (serial for key, serial in self._after.facts.removed_admins if key == own)
        serial = max(self._wall, max(revoked, default=0) + 1)
        return [seal_appointment(self._mesh, self._root, own, serial, self._wall)]


def _is_disabled(device: Device) -> bool:
    return device.details is not None and device.details.disabled
