"""Builds the response to `show` and `ip`: everything that this node knows about one member, device or DNS record."""

from ipaddress import IPv4Address, IPv6Address

from actors.control.reports.members.rows import device_rows, member_rows
from actors.control.reports.shared.lookup import Host
from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.status_cache import StatusCache
from smeg.commands.details import Details
from smeg.commands.values import problem_row
from smeg.documents.addresses import node_id
from smeg.errors import LocalError


def describe_host_or_record(cache: StatusCache, text: str | None, mesh: str | None, now: float, wall: int) -> Details:
    """Describe the member, device or DNS record that `text` names, or this node if it is None. A DNS record goes into
    the JSON field `given_name`. `now` is monotonic seconds, `wall` is Unix time. Raises `LocalError`."""
    lookup = cache.lookup(wall, mesh or "")
    if text is None and len(lookup.views) > 1:
        names = ", ".join(sorted(view.name for view in lookup.views.values()))
        raise LocalError("ambiguous-mesh", f"this node is in several meshes: {names}", "choose one with --mesh")

    text = node_id(cache.node) if text is None else text
    match = lookup.find_record(text)
    if match is None:
        return _host_details(cache, lookup.host(text), now, wall)

    # The text names a DNS record, whose target is an address or a member.
    result = _empty_details(match.view)
    try:
        target = lookup.target(match)
    except LocalError as error:
        result["problem"] = problem_row(error.problem)
    else:
        if isinstance(target, IPv4Address):
            result["ipv4"] = str(target)
        elif isinstance(target, IPv6Address):
            result["address"] = str(target)
        else:
            result = _host_details(cache, Host(match.view, match.view.table[target].address), now, wall)
    return {**result, "given_name": cache.names(match.view).row(match.record)}


def _host_details(cache: StatusCache, host: Host, now: float, wall: int) -> Details:
    view = host.view
    address = str(host.address)
    result: Details = {**_empty_details(view), "address": address}
    key = view.table.at(host.address)
    dns_names = cache.dns_names()
    if key is None:
        devices = device_rows(view, cache.node, wall, cache.zone, dns_names)
        (device,) = (row for row in devices if row["address"] == address)
        return {**result, "ipv4": device["ipv4"], "device": device}

    (member,) = member_rows(view, cache.node, (view.state_of(key),), now, wall, only=key, names=dns_names)
    report = cache.names(view)
    records = view.facts.settings.dns_records.by_key.values()
    names = [report.row(each)["name"] for each in records if each.target == key and not each.is_forwarded]
    return {**result, "ipv4": member.get("ipv4"), "member": member, "names": names}


def _empty_details(view: MeshView) -> Details:
    return Details(
        mesh=view.reference, address=None, ipv4=None, member=None, device=None, given_name=None, names=[], problem=None
    )
