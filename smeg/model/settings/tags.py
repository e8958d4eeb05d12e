"""Derives the tags of members and devices, such as `server`, to which the access rules (ACL) refer.

Admins sign tags as mesh-wide settings, for one member or for everybody who joins with an invitation. So a change takes
effect at once, even while the member is offline. An evicted member that rejoins has only its new invitation's tags.

A device's tags are bound to its key, to the peer that added it, and to the time of adding. So they apply neither under
another peer that lists the same key, nor after the device is removed and added again.

A `MergedState` is a multi-value register. Its `settings` are all signed versions, the highest first, `setting` is the
one in force, and `concurrent` are the changes that no other change supersedes.
"""

from base64 import b32decode
from collections.abc import Container, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any

import msgspec

from smeg.documents.addresses import key_text, node_id
from smeg.documents.certificates import InviteCertificate
from smeg.documents.keys import KEY_BYTES, NodeKey, base32
from smeg.documents.records import PREFIX_BYTES, CertifiedNode, Member
from smeg.errors import LocalError
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device
from smeg.model.settings import owners
from smeg.model.settings.merged_state import MergedState
from smeg.model.settings.owners import GUEST
from smeg.model.settings.tag_merging import MergedTags, merge, read_tags, write_tags
from smeg.util.dns_labels import LABEL_RULE, did_you_mean, is_label, label_or_text
from smeg.util.untrusted_json import parse_json

PREFIX = "tags:"
DEVICE_PREFIX = PREFIX + "device:"
INVITATION_PREFIX = PREFIX + "invitation:"
MAX_TAGS = 32
"""The limit for one member."""
NONE: frozenset[str] = frozenset()


def member_setting_name(node: NodeKey) -> str:
    return PREFIX + node_id(node)


def invitation_setting_name(invite: bytes) -> str:
    """The name of the setting with the tags of the members that join with an invitation. `invite` is its hash."""
    return INVITATION_PREFIX + base32(invite)


def is_invitation_setting(setting: str) -> bool:
    return setting.startswith(INVITATION_PREFIX)


def invite_in(setting: str) -> bytes | None:
    """The inverse of `invitation_setting_name`. None for any other name."""
    found = _decode(setting.removeprefix(INVITATION_PREFIX)) if is_invitation_setting(setting) else b""
    return found if len(found) == KEY_BYTES else None


def _decode(text: str) -> bytes:
    """Empty unless the text is base32."""
    try:
        return b32decode(text + "=" * (-len(text) % 8), casefold=True)
    except ValueError:
        return b""


def device_setting_name(peer: NodeKey, device: Device) -> str:
    return f"{DEVICE_PREFIX}{key_text(device.wireguard)}:{node_id(peer)}"


def is_device_setting(setting: str) -> bool:
    return setting.startswith(DEVICE_PREFIX)


def device_admission_id(device: Device) -> bytes:
    """Identifies one addition of a device, as the invitation's hash identifies one membership. A device from
    `export --static` has no recorded time of adding, so its expiry stands in."""
    return str(device.expires if device.details is None else device.details.added).encode()


def merged_device_tags(device: Device, state: MergedState | None) -> MergedTags:
    found = state.derive(_merge_for, device_admission_id(device)) if state is not None else None
    return found or MergedTags({}, {})


def _merge_for(state: MergedState, admission_id: bytes | None) -> MergedTags | None:
    return merge(state.concurrent, admission_id)


def tags_of_device(peer: NodeKey, device: Device, settings: Mapping[str, MergedState]) -> frozenset[str]:
    """The tags of a device whose primary peer is `peer`."""
    return merged_device_tags(device, settings.get(device_setting_name(peer, device))).tags


def awaits_guest_tag(peer: NodeKey, device: Device, settings: Mapping[str, MergedState]) -> bool:
    """Whether a device was added as a guest, and its tags have not arrived."""
    if device.details is None or not device.details.guest:
        return False
    state = settings.get(device_setting_name(peer, device))
    return state is None or state.derive(_merge_for, device_admission_id(device)) is None


def device_value(device: Device, state: MergedState, tags: frozenset[str]) -> bytes:
    """The value that changes a device's tags to these. It has the name, which is otherwise lost if the peer leaves."""
    return merged_device_tags(device, state).next_value(tags, device_admission_id(device), name=device.name)


def replaced_device_value(device: Device, state: MergedState) -> bytes:
    """The value that takes all tags from the old key of a renewed device, and tells the audit log why."""
    merged = merged_device_tags(device, state)
    return merged.next_value(NONE, device_admission_id(device), name=device.name, replaced=True)


def is_replaced_device_value(value: bytes) -> bool:
    with suppress(ValueError):
        return msgspec.convert(parse_json(value), _DeviceValue).replaced
    return False


class _DeviceValue(msgspec.Struct):
    entrance: str
    name: str = ""  # Empty if signed before 1.8.0.
    replaced: bool = False


def tagged_devices(settings: Mapping[str, MergedState]) -> Iterator[tuple[NodeKey, Device]]:
    """The devices that have tags, with their peers, as far as the settings alone describe them."""
    names = sorted(filter(is_device_setting, settings))
    return filter(None, (settings[name].derive(_tagged_device) for name in names))


def _tagged_device(state: MergedState) -> tuple[NodeKey, Device] | None:
    with suppress(ValueError):  # A malformed setting gives nobody a tag.
        key, peer = map(_decode, state.name.removeprefix(DEVICE_PREFIX).split(":"))
        value = msgspec.convert(parse_json(state.setting.value if state.setting else b""), _DeviceValue)
        added = int(_decode(value.entrance))  # The inverse of `device_admission_id`.
        device = Device(value.name or "unnamed", key, NEVER, DeviceDetails(key, added=added))
        if len(peer) == KEY_BYTES and tags_of_device(NodeKey(peer), device, {state.name: state}):
            return NodeKey(peer), device
    return None


def device_in(setting: str, value: bytes) -> tuple[bytes, str]:
    """The key and the name of the device whose tags these are. Each is empty if it is unknown."""
    key = _decode(setting.removeprefix(DEVICE_PREFIX).partition(":")[0]) if is_device_setting(setting) else b""
    if not key:
        return b"", ""
    with suppress(ValueError):
        name = msgspec.convert(parse_json(value), _DeviceValue).name
        if is_label(name):
            return key, name
    return key, ""


def audit_subject_of(setting: str) -> bytes:
    """The subject under which the audit log files a tag setting: the key of the member, or of the device's peer, or
    the prefix of the invitation's hash. Empty if the name is not that of a tag setting."""
    if not setting.startswith(PREFIX):
        return b""
    qualifier, _, text = setting.removeprefix(PREFIX).rpartition(":")
    found = _decode(text)
    is_for_invitation = bool(qualifier) and not is_device_setting(setting)
    return found[:PREFIX_BYTES] if is_for_invitation else found


def invitation_value(tags: Iterable[str]) -> bytes:
    return write_tags(tags, admission_id=None)


def parse_tags(tags: Iterable[object]) -> frozenset[str]:
    """Normalise tags from user input to DNS labels. Raises `LocalError` if any of these cannot be a tag."""
    found = frozenset(label_or_text(str(tag)) for tag in tags)
    for tag in found:
        if not is_label(tag):
            # Only rules write `tag:` before a tag.
            name = tag.removeprefix("tag:")
            suggestion = f" (did you mean {name}?)" if is_label(name) else did_you_mean(name)
            message = f"the tag {tag[:60]!r} is not {LABEL_RULE}{suggestion}"
            raise LocalError("bad-argument", message, "choose another word")
    return _check_count(found)


def requested_tags(arguments: Mapping[str, Any], ended_owners: Container[str] = ()) -> frozenset[str]:
    """The `tags` of a request, and the tag for its `owner`. Raises `LocalError`."""
    owner = [owners.owner_tag(arguments["owner"], ended_owners)] if arguments.get("owner") else []
    found = parse_tags([*(arguments.get("tags") or ()), *owner])
    has_several_owners = sum(map(owners.is_owner_id, found)) > 1
    if not arguments.get("revoke") and (owners.SELF in found or has_several_owners):
        raise LocalError("bad-argument", "these tags are reserved for owners", "give one owner, with --owner")
    return found


def apply_change(before: Iterable[str], changed: frozenset[str], revoke: bool) -> frozenset[str]:
    """Grant or revoke the tags `changed`, and return the member's new tags. Raises `LocalError`.

    A setting that 1.2.0 has signed has non-ASCII tags as they were typed, which no rule matches. These are removed.
    A new owner replaces the former one.
    """
    before = frozenset(before)
    old_ids = set(filter(owners.is_owner_id, before))
    changed_ids = set(filter(owners.is_owner_id, changed))
    revokes_owner = revoke and bool(old_ids & changed_ids)
    replaces_owner = not revoke and bool(changed_ids) and bool(old_ids - changed_ids)
    if revokes_owner or replaces_owner:
        before = owners.without_owner(before)

    others = frozenset(tag for tag in before if label_or_text(tag) not in changed)
    return others if revoke else _check_count(others | changed)


def _check_count(tags: frozenset[str]) -> frozenset[str]:
    if len(tags) > MAX_TAGS:
        raise LocalError("bad-argument", f"a member can have {MAX_TAGS} tags, not {len(tags)}", "leave some out")
    return tags


def merged_tags(member: Member, settings: Mapping[str, MergedState]) -> MergedTags:
    """Merge a member's tags: from its own setting if it has one, and otherwise from that of its invitation."""
    return _merged_tags(member.certified, settings)


def tags_of_membership(certified: CertifiedNode, settings: Mapping[str, MergedState]) -> frozenset[str]:
    """The tags of any membership of a node. A change in a later one leaves only those of the invitation."""
    return _merged_tags(certified, settings).tags


def _merged_tags(certified: CertifiedNode, settings: Mapping[str, MergedState]) -> MergedTags:
    admission_id = certified.joined_with
    own = settings.get(member_setting_name(certified.node))
    found = own.derive(_merge_for, admission_id) if own is not None else None
    if found is not None:
        return found

    invited = NONE if admission_id is None else tags_of_invitation(admission_id, settings)
    # A token can reach a peer before its tags do. Without this tag, its user would be a non-guest meanwhile.
    return MergedTags.of_invitation(invited | {GUEST} if certified.joined_as_guest else invited)


def tags_of_token(invitation: InviteCertificate, settings: Mapping[str, MergedState]) -> frozenset[str]:
    """Like `tags_of_invitation`, with the tag that the certificate repeats."""
    found = tags_of_invitation(invitation.document.hash, settings)
    return found | {GUEST} if invitation.is_for_guests else found


def tags_of_invitation(invite: bytes, settings: Mapping[str, MergedState]) -> frozenset[str]:
    """The tags of the members that join with the invitation whose hash is `invite`."""
    state = settings.get(invitation_setting_name(invite))
    if state is None or state.setting is None:
        return NONE
    return read_tags(state.setting.value, admission_id=None) or NONE


def members_concerned(names: Iterable[str], members: Mapping[NodeKey, Member]) -> set[NodeKey]:
    """The members whose tags may depend on the settings with these names."""
    of_tags = [name for name in names if name.startswith(PREFIX)]
    keys = (NodeKey(_decode(name.removeprefix(PREFIX))) for name in of_tags)
    found = {key for key in keys if key in members}
    invites = set(filter(None, map(invite_in, of_tags)))
    if invites:
        found.update(key for key, member in members.items() if member.certified.joined_with in invites)
    return found


def member_settings(
    members: Mapping[NodeKey, Member], settings: Mapping[str, MergedState]
) -> Iterator[tuple[Member, MergedState]]:
    """The members that have a tag setting of their own, each with its merged state."""
    of_members = (name for name in settings if not is_invitation_setting(name))
    for key in sorted(members_concerned(of_members, members)):
        state = settings.get(member_setting_name(key))
        if state is not None:
            yield members[key], state


def overruled(member: Member, state: MergedState) -> frozenset[str]:
    """The tags that one admin has granted to a member while another concurrently revoked them."""
    found = merge(state.concurrent, member.certified.joined_with)
    return found.overruled if found is not None else NONE
