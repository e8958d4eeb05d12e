"""Warns about DNS records and split DNS domains that are valid, but may not work as the admin expects."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from smeg.gossip_versions import Since
from smeg.model.membership.name_resolution import names_of
from smeg.model.mesh_facts import MeshFacts
from smeg.model.settings.dns_records import DNS_PORT, DnsRecord, SplitDnsOptions
from smeg.model.settings.setting_kinds import short_list


def incomplete_name_warnings(facts: MeshFacts, name: DnsRecord, mesh_name: str, zone: str) -> Iterator[str]:
    """`git.web` and `wiki.home` are external domains, but were probably meant to be in the mesh's zone."""
    if not name.is_outside:
        return
    typed, last = name.key.removesuffix("."), name.base.rpartition(".")[2]
    if last in facts.settings.dns_records.labels or any(last in names_of(each) for each in facts.members.values()):
        complete = f"{typed}.{mesh_name}.{zone}"
    elif last == mesh_name != name.base:
        complete = f"{typed}.{zone}"
    else:
        return
    yield f"{typed} is outside the mesh's zone; if you meant {complete}, remove {typed} and add that name"


def access_denied_warning(members: list[str], server: str, port: int) -> str:
    remedy = f"allow {port}/udp and {port}/tcp there with `smeg-cli rules edit`"
    return f"the access rules do not let {short_list(members)} reach the DNS server {server}; {remedy}"


def old_version_warnings(facts: MeshFacts, names: Iterable[DnsRecord]) -> Iterator[str]:
    """A warning for each split DNS domain with options that members of release 1.4 ignore."""
    if not (with_options := [name for name in names if name.forwarding != SplitDnsOptions()]):
        return
    records = (member.record for member in facts.members.values())
    older = [each.name for each in records if Since.DNS_RECORDS <= each.protocol < Since.SPLIT_DNS_SERVERS]
    for name in with_options if older else ():
        if differences := " and ".join(_differences(facts, name)):
            yield f"for {name.base}, the older version of smegmesh on {short_list(older)} {differences}"


def _differences(facts: MeshFacts, name: DnsRecord) -> Iterator[str]:
    details = name.forwarding
    if details.port != DNS_PORT:
        yield f"asks port {DNS_PORT} instead of {details.port}"
    if details.second is not None:
        yield "never asks the second server"
    if details.site and set(facts.sites_of(name.target)) != {details.site}:
        yield f"ignores the site {details.site}, so the names may resolve to machines elsewhere"
