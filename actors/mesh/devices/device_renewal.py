"""Carries a device's IPv4 address, tags, end, rules and reaches over to its new key, for `smeg-cli device renew`.

Admins sign tags and rules for a device's key, so that no peer can transfer them to another device. Therefore only an
admin can renew a device that has tags or an end, that has moved, or that the rules or a guest's reach name.
"""

from collections.abc import Iterable
from ipaddress import IPv6Network

from actors.mesh.context import MeshContext
from actors.mesh.devices.device_identity import change_tags, with_address
from actors.mesh.guest_reach import rebound_reaches, sign_items
from smeg.acl.signed_rules import SignedRules, pack, rules_of
from smeg.documents.addresses import overlay_address
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.restrictions import NO_RESTRICTION, write_restriction
from smeg.errors import LocalError
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import Device
from smeg.model.devices.numbers import address_in_file, device_addresses
from smeg.model.settings import moved_addresses, restrictions, tags
from smeg.model.settings.enforced_rules import SETTING
from smeg.util.replacing import replace


def inherit_details(context: MeshContext, details: DeviceDetails, old: Device) -> DeviceDetails:
    """The details for the new key. It inherits the name as the user typed it, whether the device is disabled, who
    last enabled it, and the IPv4 address unless that was lost to a conflict. Raises `LocalError`."""
    if old.details is None:
        return with_address(context, details)
    details = replace(details, typed_name=old.details.typed_name, last_enabled=old.details.last_enabled)
    details = details.with_disabled(old.details.disabled)
    if not _still_holds_ipv4(context, old):
        return with_address(context, details, old.is_listed)
    return replace(details, ipv4=old.details.ipv4, added=old.details.added)


def _still_holds_ipv4(context: MeshContext, old: Device) -> bool:
    """Takes this node's devices from its files, because its published list may be outdated."""
    own = context.directory.own
    facts = context.facts
    saved = {overlay_address(context.mesh, each.wireguard): (own, each) for each in context.committer.stored.devices}
    listed = facts.devices.items()
    others = {address: (peer, device) for address, (peer, device) in listed if (device.primary_peer or peer) != own}
    tenures = {**facts.device_tenures, **{address: facts.tenure_of_device(*each) for address, each in saved.items()}}
    addresses = device_addresses(facts.network, others | saved, tenures, facts.settings.moved_addresses)
    return overlay_address(context.mesh, old.wireguard) in addresses


def check_renewable(context: MeshContext, peer: NodeKey, old: Device, new_tags: Iterable[str]) -> None:
    """Raise the `LocalError` that `carry_over` would raise on an admin."""
    tags.apply_change(_tags_of(context, peer, old), tags.parse_tags(new_tags), revoke=False)
    _rules_with_new_key(context, old, old)


def _tags_of(context: MeshContext, peer: NodeKey, device: Device) -> frozenset[str]:
    return tags.merged_device_tags(device, context.directory.setting(tags.device_setting_name(peer, device))).tags


def carry_over(
    context: MeshContext,
    old: Device,
    new: Device,
    new_tags: Iterable[str],
    peer: NodeKey | None = None,
    old_peer: NodeKey | None = None,
) -> tuple[bytes, ...]:
    """The documents that move the address, the tags, the end, the rules and the reaches to the new key. The device's
    `peer` is by default this node, and so is its `old_peer`. Raises `LocalError`."""
    peer = peer or context.directory.own
    old_peer = old_peer or peer
    old_tags = _tags_of(context, old_peer, old)
    address = address_in_file(new)
    has_moved = old_peer != peer or old.wireguard in context.facts.settings.moved_addresses
    keeps_address = has_moved and address is not None and address == address_in_file(old)
    rules = _rules_with_new_key(context, old, new)
    restriction = context.facts.settings.restriction_of_device(old)
    reaches = rebound_reaches(context, wireguard_text(old.wireguard), wireguard_text(new.wireguard))
    needs_signature = old_tags or rules is not None or reaches or keeps_address or restriction != NO_RESTRICTION
    if needs_signature and not context.authority.is_admin():
        if old_tags:
            what = "its tags"
        elif rules is not None:
            what = "the rules that name it"
        elif reaches:
            what = "its place in the reach of guests"
        elif keeps_address:
            what = "the IPv4 address that it has brought from another peer"
        else:
            what = "its expiry"
        message = f"nothing was changed: {old.name} would lose {what}, because this node is not an admin"
        hint = "run this on an admin; `smeg-cli device remove` locks out a lost device at once"
        raise LocalError("not-an-admin", message, hint)

    wanted_tags = tags.apply_change(old_tags, tags.parse_tags(new_tags), revoke=False)
    documents, _ = change_tags(context, peer, new, wanted_tags)
    if old_tags:
        old_state = context.directory.setting(tags.device_setting_name(old_peer, old))
        emptied = tags.replaced_device_value(old, old_state)
        documents += context.setting_signer.sign_change(old_state, lambda _: emptied).documents
    if restriction != NO_RESTRICTION:
        state = context.directory.setting(restrictions.device_setting_name(new))
        documents += context.setting_signer.sign_change(state, lambda _: write_restriction(restriction)).documents
    if keeps_address and address is not None:
        state = context.directory.setting(moved_addresses.setting_name(new.wireguard))
        value = moved_addresses.setting_value(peer, address)
        documents += context.setting_signer.sign_change(state, lambda _: value).documents
    if rules is not None:
        state = context.directory.setting(SETTING)
        documents += context.setting_signer.sign_change(state, lambda number: pack(rules.numbered(number))).documents
    for owner_id, items in reaches.items():
        documents += sign_items(context, owner_id, items)
    return tuple(dict.fromkeys(documents))


def _rules_with_new_key(context: MeshContext, old: Device, new: Device) -> SignedRules | None:
    """None if the rules do not name the device. Raises `LocalError` if a user has to change the rules first, or if they
    are on trial (applied but not confirmed yet)."""
    state = context.directory.setting(SETTING)
    current = rules_of(state.setting)
    after_rollback = rules_of(state.without_trials().setting)
    address = overlay_address(context.mesh, old.wireguard)
    if any(IPv6Network(address) in rules.networks() for rules in (current, after_rollback)):
        message = f"nothing was changed: the rules name the address {address}, which changes with the key"
        raise LocalError("bad-rules", message, f"write {old.name} instead, with `smeg-cli rules edit`")

    old_id = wireguard_text(old.wireguard)
    new_id = wireguard_text(new.wireguard)
    named_ids = (*current.names.values(), *after_rollback.names.values())
    if not any(old_id in ids for ids in named_ids):
        return None
    if current.until:  # The end of the trial; 0 for confirmed rules.
        message = f"nothing was changed: the rules have to be signed again for {old.name}, but they are on trial"
        raise LocalError("rules-on-trial", message, "run `smeg-cli rules confirm` or `smeg-cli rules undo` first")
    if state.lost:  # The edits that have lost against a concurrent one.
        message = f"nothing was changed: the rules name {old.name}, and two admins have changed them at the same time"
        raise LocalError("bad-rules", message, "resolve that conflict first: see `smeg-cli status`")

    names = dict(current.names)
    for name, ids in current.names.items():
        names[name] = tuple(new_id if each == old_id else each for each in ids)
    return replace(current, names=names)
