"""Resolves a name on the command line to a member, a device, or the target of a DNS record that an admin has added.

The precedence is that of the DNS server: node id, exact record, member, device, and last a wildcard or split DNS
domain. A record outside its mesh's zone resolves only if this host has accepted its domain (`smeg-cli name accept`).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address

from msgspec import Struct

from smeg.answers.shared.mesh_view import MeshView, find_memberships
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.dns_labels import label_or_text
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.membership.device_names import find_device
from smeg.model.settings.dns_records import DnsRecord, SubnetHost, full_name, key_of
from smeg.names.external_domains import ExternalDomains

Views = Mapping[str, MeshView]


class Host(Struct, frozen=True):
    """A member or a device."""

    view: MeshView
    address: IPv6Address


class RecordMatch(Struct, frozen=True):
    view: MeshView
    record: DnsRecord


class Lookup(Struct, frozen=True):
    views: Views
    external_domains: ExternalDomains
    zone: str
    wall: int
    """Unix time."""

    def find_record(self, text: str) -> RecordMatch | None:
        """The DNS record that matches the text, unless a host takes precedence. Raises `LocalError`."""
        matches = [each for each in self._matches(text) if not self._is_overridden(each, text)]
        accepted = [each for each in matches if self._is_accepted(each)]
        if len(accepted) > 1:
            names = " or ".join(sorted(map(self._full_name, accepted)))
            raise LocalError("ambiguous-node", f"{text!r} could be {names}", "type the whole name")
        return next(iter(accepted or matches), None)

    def resolve_record(self, text: str) -> str:
        """Replace the name of a DNS record by its target's address or FQDN. Other text stays. Raises `LocalError`."""
        match = self.find_record(text)
        if match is None:
            return text
        target = self.target(match)
        if isinstance(target, IPv4Address):
            return str(target)
        return f"{node_id(target)}.{match.view.name}.{self.zone}"

    def target(self, match: RecordMatch) -> NodeKey | IPv4Address:
        """The record's target: a member, or the address of a host in a shared subnet. Raises `LocalError`."""
        view, target, name = match.view, match.record.target, self._full_name(match)
        if match.record.is_forwarded:
            message = f"only the DNS server of {name} knows the addresses in that domain"
            raise LocalError("unknown-node", message, "look the name up with `getent hosts NAME`, and use the address")
        if not self._is_accepted(match):
            message = f"{name} is a name of {view.name} in a domain that this host has not accepted"
            raise LocalError(
                "unknown-node", message, f"run `sudo smeg-cli name accept {view.name} {match.record.base}`"
            )
        if not isinstance(target, SubnetHost):
            if target in view.table:
                return target
            message = f"{name} points to a node that is no longer a member"
        else:
            own_shares = view.facts.shares.get(view.own, ()) if view.own is not None else ()
            is_shared_here = any(each.site == target.site and target.address in each.network for each in own_shares)
            if address := target.address if is_shared_here else view.facts.sites.address_of(target):
                return address
            message = f"{name} points to {target.address} at {target.site}, which no member shares now"
        raise LocalError("unknown-node", message, "`smeg-cli name list` shows the names")

    def host(self, text: str) -> Host:
        """The member or device with this name, id or address. Raises `LocalError`."""
        try:
            address = ip_address(text)
        except ValueError:
            return find_host(self.views, text, self.wall)
        for view in self.views.values():
            facts = view.facts.at(self.wall)
            members = ((member.address, facts.shown_ipv4(key)) for key, member in view.table.items())
            for ipv6, ipv4 in (*members, *((each, facts.device_ipv4.get(each)) for each in facts.devices)):
                if address in (ipv6, ipv4):
                    return Host(view, ipv6)
        hint = f"`smeg-cli why {address}` shows where its packets go"
        raise LocalError("unknown-node", f"no member or device has the address {address}", hint)

    def _matches(self, text: str) -> Iterator[RecordMatch]:
        for view in self.views.values():
            with suppress(ValueError):
                key = key_of(text, (view.name, view.id), self.zone)
                if (record := view.facts.settings.dns_records.covering(key)) is not None:
                    yield RecordMatch(view, record)

    def _is_accepted(self, match: RecordMatch) -> bool:
        return not match.record.is_external or self.external_domains.mesh_of(match.record.base) == match.view.id

    def _is_overridden(self, match: RecordMatch, text: str) -> bool:
        """Whether a member or a device takes precedence. A record never shadows the members of another mesh."""
        key = match.record.key
        if len(key) >= SHORT_ID_LENGTH and any(node_id(each).startswith(key) for each in match.view.table):
            return True
        record_wins = match.record.is_exact and self._is_accepted(match)
        searched = {mesh: view for mesh, view in self.views.items() if not (record_wins and view is match.view)}
        try:
            host = find_host(searched, text, self.wall)
        except LocalError as error:
            return error.problem.code == "ambiguous-node"
        member = host.view.table.at(host.address)
        # A short text that only happens to be a prefix of the member's id does not override the record.
        return member is None or not node_id(member).startswith(text)

    def _full_name(self, match: RecordMatch) -> str:
        return full_name(match.record.key, f"{match.view.name}.{self.zone}")


def find_host(views: Views, text: str, wall: int) -> Host:
    """The device or member with this name or id, in the first mesh by name that has it. Raises `LocalError`."""
    views, name = _split_zone(views, text)
    for view in sorted(views.values(), key=lambda view: view.name):
        if (address := find_device(view.facts.at(wall).devices, view.table, name)) is not None:
            return Host(view, address)
    view, key = min(find_memberships(views, name), key=lambda membership: membership[0].name)
    return Host(view, view.table[key].address)


def _split_zone(views: Views, text: str) -> tuple[Views, str]:
    """Split an FQDN such as web.home.smeg into the meshes to search and the bare name. Other text searches all."""
    labels = text.rstrip(".").split(".")
    for end, mesh in enumerate(map(label_or_text, labels[1:-1]), 1):
        found = {view.id: view for view in views.values() if mesh in (view.name, view.id)}
        if found:
            return found, ".".join(labels[:end])
    return views, text
