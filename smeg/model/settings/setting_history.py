"""Builds the audit log lines for each kind of mesh-wide setting. `setting_kinds.py` maps the kinds to these functions.

Each function gets the versions of one setting, the highest number first. Any admin can sign any value, so a value is
shown only after it was read and checked.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence

from msgspec import Struct

from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.signed_settings import Setting
from smeg.model.addressing import ipv4
from smeg.model.devices.evictions import key_in_setting_name, name_and_reason
from smeg.model.settings import split_dns_options, tags
from smeg.model.settings.dns_records import DNS_PORT, SubnetHost
from smeg.model.settings.name_merging import RecordWrite, unpack
from smeg.model.settings.tag_merging import signed_tags

MemberName = Callable[[NodeKey], str]
"""Returns the name of a node, or its id if the name is not known."""


class HistoryLine(Struct, frozen=True):
    signed_version: Setting
    detail: str
    about: bytes = b""
    """The key of the member or device, or the prefix of a token's hash. Empty for the whole mesh."""
    name: str = ""
    """The name of `about`, if that is no member."""
    change: tuple[int, int] | None = None
    """The time and the number of the change, if it may be older than the version in which it is signed."""


def generic_lines(versions: Sequence[Setting], member_name: MemberName) -> Iterator[HistoryLine]:
    return (HistoryLine(each, f"version {each.version}") for each in versions)


def ipv4_lines(versions: Sequence[Setting], member_name: MemberName) -> Iterator[HistoryLine]:
    for each in versions:
        try:
            detail = f"network: {ipv4.parse_mesh_network(each.value.decode())}"
        except ValueError:
            detail = "no network"
        is_copy = each.causal_context is not None and each.causal_context.is_copy
        yield HistoryLine(each, f"{detail}, signed again" if is_copy else detail)


def tag_lines(versions: Sequence[Setting], member_name: MemberName) -> Iterator[HistoryLine]:
    """Each line has all tags that the member, the device or the token had then."""
    for each in versions:
        owner, found = tags.owner_of(each.name), signed_tags(each.value)
        if owner and (each.causal_context is None or each.causal_context.original is None):
            detail = f"tags: {', '.join(sorted(found))}" if found else "no tags"
            detail = f"for one of its devices, {detail}" if tags.is_device_setting(each.name) else detail
            yield HistoryLine(each, detail, owner)


def dns_record_lines(versions: Sequence[Setting], member_name: MemberName) -> Iterator[HistoryLine]:
    """A line for each write to a DNS record (a *decision*) that a stored version still contains.

    A version repeats the decisions of other admins, but does not prove who made them. So a line names the admin of a
    decision only if that admin has signed a version with it. Otherwise it names the first admin that has repeated it.
    """
    containing: defaultdict[RecordWrite, list[Setting]] = defaultdict(list)
    for version in reversed(versions):
        for decision in (unpack(version.value) or {}).values():
            containing[decision].append(version)
    for decision, found in containing.items():
        (admin, number), detail = decision.change, _describe(decision, member_name)
        if original := next((each for each in found if each.by == admin), None):
            yield HistoryLine(original, detail, change=(decision.at, number))
        else:
            yield HistoryLine(found[0], f"{detail}, signed again")


def _describe(decision: RecordWrite, member_name: MemberName) -> str:
    name, record = decision.key.removesuffix("."), decision.name
    if record is None:
        return f"{name} is removed"
    target = record.target
    place = f"{target.address} at {target.site}" if isinstance(target, SubnetHost) else member_name(target)
    return f"{name} is forwarded to {place}" if record.is_forwarded else f"{name} leads to {place}"


def split_dns_lines(versions: Sequence[Setting], member_name: MemberName) -> Iterator[HistoryLine]:
    """A line for each split DNS domain's options, from the oldest version that their admin has signed."""
    lines = {}
    for version in versions:
        for (key, change), each in (split_dns_options.unpack(version.value) or {}).items():
            details = (
                "" if each.port == DNS_PORT else f"the port {each.port}",
                "" if each.second is None else f"the second server {each.second.text(member_name)}",
                each.site and f"the site {each.site}",
            )
            if change[0] == version.by:
                detail = f"{key.removesuffix('.')} is forwarded with {', '.join(filter(None, details))}"
                lines[key, change] = HistoryLine(version, detail, change=(version.at, change[1]))
    return iter(lines.values())


def device_eviction_lines(versions: Sequence[Setting], member_name: MemberName) -> Iterator[HistoryLine]:
    for each in versions:
        if (key := key_in_setting_name(each.name)) is not None:
            (name, reason), detail = name_and_reason(each.value), f"WireGuard key {wireguard_text(key)}"
            yield HistoryLine(each, f"{reason}; {detail}" if reason else detail, key, name)
