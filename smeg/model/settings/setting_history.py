"""Builds the audit log lines for each kind of mesh-wide setting. `setting_kinds.py` maps the kinds to these functions.

Each function gets the versions of one setting, the highest number first. Any admin can sign any value, so a value is
shown only after it was read and checked. A version may be a *copy*, in which a daemon has signed an earlier change
again under a higher number. All functions share one signature, so some do not use `member_name`.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from msgspec import Struct

from smeg.documents.certificates import ALL_PREFIXES
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.records import PREFIX_BYTES
from smeg.documents.restrictions import Restriction, read_restriction
from smeg.documents.signed_settings import Setting
from smeg.documents.version_vectors import ChangeId
from smeg.model.addressing import ipv4
from smeg.model.devices.evictions import key_in_setting_name, name_and_reason
from smeg.model.settings import reaches, restrictions, service_addresses, split_dns_options, tags
from smeg.model.settings.dns_records import DNS_PORT, SplitDnsOptions, SubnetHost, target_text
from smeg.model.settings.name_merging import RecordWrite, unpack
from smeg.model.settings.owners import ENDED, name_in
from smeg.model.settings.tag_merging import signed_tags
from smeg.problems.clock_check import utc_text
from smeg.util.dns_labels import is_label
from smeg.util.replacing import replace

MemberName = Callable[[NodeKey], str]
"""Returns the name of a node, or its id if the name is not known."""
_WriteId = tuple[str, ChangeId]
"""The key of a DNS record, and the change that wrote it."""


class HistoryLine(Struct, frozen=True):
    """One line of the audit log."""

    signed_version: Setting
    detail: str
    subject: bytes = b""
    """The key of the line's subject: a member's or device's key, or a token's hash prefix. Empty for the mesh."""
    name: str = ""
    """The name of the subject, if that is a device or a person."""
    time_and_number: tuple[int, int] | None = None
    """The Unix time and the version number to show instead of those of `signed_version`, which may be later."""
    device: bytes = b""
    """The key of the device that the line is about. For its tags, the `subject` is its peer."""
    device_name: str = ""
    """That device's name, if the setting has it."""
    tags: frozenset[str] | None = None
    """The subject's tags after this change."""
    summary: str | None = None
    """The text for people, if it differs from `detail`."""
    record_write: _WriteId | None = None
    """The write of the DNS record whose options the line has. `dated_by_records` takes the time from that."""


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
    """A line for each version, with all tags of the member, device or token. A copy gets one only if it merges several
    changes, and so has no single `original`."""
    for each in versions:
        owner = tags.audit_subject_of(each.name)
        granted = signed_tags(each.value)
        has_original = each.causal_context is not None and each.causal_context.original is not None
        if not owner or has_original:
            continue

        key, name = tags.device_in(each.name, each.value)
        if key and not granted and tags.is_replaced_device_value(each.value):
            summary = "tags moved to its new key"
            detail = f"for one of its devices, {summary}"
            yield HistoryLine(each, detail, subject=owner, device=key, device_name=name, summary=summary)
            continue

        detail = f"tags: {', '.join(sorted(granted))}" if granted else "no tags"
        if tags.is_device_setting(each.name):
            detail = f"for one of its devices, {detail}"
        yield HistoryLine(each, detail, subject=owner, device=key, device_name=name, tags=frozenset(granted))


def reach_lines(versions: Sequence[Setting], member_name: MemberName) -> Iterator[HistoryLine]:
    """A line for each version, with the person's whole reach."""
    for each in versions:
        if person := reaches.person_in(each.name):
            items = reaches.as_texts(reaches.items_in(signed_tags(each.value)))
            summary = ", ".join(items) or "nothing"
            yield HistoryLine(each, f"{person}: {summary}", name=person, summary=summary)


def ended_owner_lines(versions: Sequence[Setting], member_name: MemberName) -> Iterator[HistoryLine]:
    for each in versions:
        id_ = each.name.removeprefix(ENDED)
        if is_label(id_):
            yield HistoryLine(each, name_in(id_), name=name_in(id_), summary="")


def dns_record_lines(versions: Sequence[Setting], member_name: MemberName) -> Iterator[HistoryLine]:
    """A line for each write to a DNS record that a stored version still contains.

    A version repeats the writes of other admins, but does not prove who made them. So a line names the author of a
    write only if that admin has signed a version with it. Otherwise it names the first admin that has repeated it.
    """
    containing: defaultdict[RecordWrite, list[Setting]] = defaultdict(list)
    for version in reversed(versions):
        for write in (unpack(version.value) or {}).values():
            containing[write].append(version)
    for write, carriers in containing.items():
        admin, number = write.change
        detail = _describe(write, member_name)
        summary = _describe(write, member_name, hidden_site=write.key)  # A service is its own site.
        original = next((each for each in carriers if each.by == admin), None)
        if original:
            yield HistoryLine(original, detail, time_and_number=(write.at, number), summary=summary)
        else:
            yield HistoryLine(carriers[0], f"{detail}, signed again", summary=f"{summary}, signed again")


def times_of_writes(record_versions: Iterable[Setting]) -> dict[_WriteId, int]:
    writes = (write for version in record_versions for write in (unpack(version.value) or {}).values())
    return {(write.key, write.change): write.at for write in writes}


def dated_by_records(lines: Iterable[HistoryLine], times: Mapping[_WriteId, int]) -> Iterator[HistoryLine]:
    """Date each line that has a `record_write`, and drop it if no stored version has that write. The time of its own
    version would be wrong, because each version repeats all entries, and the oldest ones are not kept."""
    for line in lines:
        if line.record_write is None:
            yield line
        elif line.record_write in times:
            _, (_, number) = line.record_write
            yield replace(line, time_and_number=(times[line.record_write], number))


def _describe(write: RecordWrite, member_name: MemberName, hidden_site: str | None = None) -> str:
    name = write.key.removesuffix(".")
    record = write.record
    if record is None:
        return f"{name} is removed"
    target = record.target
    destination = target_text(target, member_name)
    if isinstance(target, SubnetHost) and target.site != hidden_site:
        destination += f" at {target.site}"
    return f"{name} is forwarded to {destination}" if record.is_forwarded else f"{name} leads to {destination}"


def split_dns_lines(versions: Sequence[Setting], member_name: MemberName) -> Iterator[HistoryLine]:
    """A line for each split DNS domain's options, from the oldest version in which their author has signed them."""
    lines = {}
    for version in versions:  # Older versions come later, and overwrite the lines of newer ones.
        for (key, change_id), options in (split_dns_options.unpack(version.value) or {}).items():
            admin, _ = change_id
            if admin == version.by:
                detail = f"{key.removesuffix('.')} is forwarded with {_describe_options(options, member_name)}"
                lines[key, change_id] = HistoryLine(version, detail, record_write=(key, change_id))
    return iter(lines.values())


def _describe_options(options: SplitDnsOptions, member_name: MemberName) -> str:
    """List the options that differ from their defaults. The `site` is the named location of a shared subnet."""
    port = "" if options.port == DNS_PORT else f"the port {options.port}"
    second = "" if options.second is None else f"the second server {options.second.text(member_name)}"
    site = f"the site {options.site}" if options.site else ""
    return ", ".join(filter(None, (port, second, site)))


def service_address_lines(versions: Sequence[Setting], member_name: MemberName) -> Iterator[HistoryLine]:
    """A line for each entry of a service address, from the oldest version in which its author has signed it."""
    lines = {}
    for version in versions:  # Older versions come later, and overwrite the lines of newer ones.
        for (key, change_id), service in (service_addresses.unpack(version.value) or {}).items():
            admin, _ = change_id
            if admin != version.by:
                continue
            providers = ", ".join(map(member_name, service.providers))
            detail = f"{key} is served by {providers} at {', '.join(service.port_texts)}"
            if check := str(service.check):
                detail += f", with the check {check}"
            if service.selection in (service_addresses.Selection.FAILBACK, service_addresses.Selection.BALANCE):
                detail += f", with --{service.selection}"
            lines[key, change_id] = HistoryLine(version, detail, record_write=(key, change_id))
    return iter(lines.values())


def device_eviction_lines(versions: Sequence[Setting], member_name: MemberName) -> Iterator[HistoryLine]:
    for each in versions:
        if (key := key_in_setting_name(each.name)) is not None:
            name, reason = name_and_reason(each.value)
            detail = f"WireGuard key {wireguard_text(key)}"
            yield HistoryLine(
                each,
                f"{reason}; {detail}" if reason else detail,
                subject=key,
                name=name,
                device=key,
                device_name=name.partition(".")[0],
                summary=reason,
            )


def restriction_lines(versions: Sequence[Setting], member_name: MemberName) -> Iterator[HistoryLine]:
    for each in versions:
        restriction = read_restriction(each.value)
        is_copy = each.causal_context is not None and each.causal_context.original is not None
        suffix = ", signed again" if is_copy else ""
        summary = _describe_restriction(restriction, unlimited="no expiry") + suffix
        detail = _describe_restriction(restriction, unlimited="no end") + suffix  # Scripts may match the released text.
        if (holder := restrictions.holder_in(each.name)) is not None:
            yield HistoryLine(each, detail, subject=holder.node or holder.invite[:PREFIX_BYTES], summary=summary)
        elif (key := restrictions.device_key_in(each.name)) is not None:
            detail += f"; device with the WireGuard key {wireguard_text(key)}"
            yield HistoryLine(each, detail, subject=key, device=key, summary=summary)


def _describe_restriction(restriction: Restriction, unlimited: str) -> str:
    parts = [unlimited if restriction.ends is None else f"ends {utc_text(restriction.ends)}"]
    if not restriction.exit:
        parts.append("no exit node")
    if restriction.prefixes != ALL_PREFIXES:
        subnets = " ".join(str(ipv4.unmapped(prefix)) for prefix in restriction.prefixes)
        parts.append(f"subnets only in {subnets}" if subnets else "no subnets")
    return ", ".join(parts)
