"""Resolves a name on the command line to a mesh, a member, a device, or a DNS record, or checks that it is free.

The precedence is that of the DNS server: node id, exact record, member, device, and last a wildcard or split DNS
domain. A record outside its mesh's zone resolves only if this host has accepted its domain (`smeg-cli name accept`).
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address

from msgspec import Struct

from actors.control.reports.shared.mesh_view import MeshView
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.crdt.name_conflicts import name_holders
from smeg.dns.external_domains import ExternalDomains
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.errors import LocalError, about_field
from smeg.model.devices.device_names import describe_device, find_device
from smeg.model.membership.name_resolution import (
    Candidate,
    NameResolver,
    ambiguous_name_error,
    canonical,
    describe_member,
    member_candidates,
    members_resembling,
    names_of,
    unknown_node,
)
from smeg.model.settings.dns_records import DnsRecord, SubnetHost, full_name, key_of
from smeg.util.dns_labels import LABEL_RULE, label, label_or_text

Views = Mapping[str, MeshView]


class Host(Struct, frozen=True):
    """A member or a device."""

    view: MeshView
    address: IPv6Address


class RecordMatch(Struct, frozen=True):
    view: MeshView
    record: DnsRecord


class Lookup(Struct, frozen=True):
    """Resolves names in the meshes `views`, whose DNS names end in `zone`."""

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
        if isinstance(target, IPv4Address | IPv6Address):
            return str(target)
        return f"{node_id(target)}.{match.view.name}.{self.zone}"

    def target(self, match: RecordMatch) -> NodeKey | IPv4Address | IPv6Address:
        """The record's target: a member, or the address of a host in a shared subnet or beyond a bridge. Equal subnets
        are told apart by their site, the name of their location. Raises `LocalError`."""
        view = match.view
        target = match.record.target
        name = self._full_name(match)
        if match.record.is_forwarded:
            message = f"only the DNS server of {name} knows the addresses in that domain"
            raise LocalError("unknown-node", message, "look the name up with `getent hosts NAME`, and use the address")
        if not self._is_accepted(match):
            message = f"{name} is a name of {view.name} in a domain that this host has not accepted"
            hint = f"run `sudo smeg-cli name accept {view.name} {match.record.base}`"
            raise LocalError("unknown-node", message, hint)

        hint = "`smeg-cli name list` shows the names"
        if isinstance(target, IPv6Address):
            if target not in view.facts.bridged_targets:
                raise LocalError("unknown-node", f"{name} points to {target}, to which no bridge leads now", hint)
            return target
        if not isinstance(target, SubnetHost):
            if target not in view.table:
                raise LocalError("unknown-node", f"{name} points to a node that is no longer a member", hint)
            return target

        # A service keeps its address while nobody offers it.
        if match.record.key in view.facts.settings.service_addresses:
            return target.address
        own_shares = view.facts.shares.get(view.own, ()) if view.own is not None else ()
        is_shared_here = any(each.site == target.site and target.address in each.network for each in own_shares)
        address = target.address if is_shared_here else view.facts.sites.address_of(target)
        if address is None:
            message = f"{name} points to {target.address} at {target.site}, which no member shares now"
            raise LocalError("unknown-node", message, hint)
        return address

    def host(self, text: str) -> Host:
        """Like `find_host`, but the text may also be the address of a member or a device. Raises `LocalError`."""
        try:
            address = ip_address(text)
        except ValueError:
            return find_host(self.views, text, self.wall)
        for view in self.views.values():
            facts = view.facts.at(self.wall)
            members = [(member.address, facts.shown_ipv4(key)) for key, member in view.table.items()]
            devices = [(ipv6, facts.device_ipv4.get(ipv6)) for ipv6 in facts.devices]
            for ipv6, ipv4 in (*members, *devices):
                if address in (ipv6, ipv4):
                    return Host(view, ipv6)
        hint = f"`smeg-cli why {address}` shows where its packets go"
        raise LocalError("unknown-node", f"no member or device has the address {address}", hint)

    def _matches(self, text: str) -> Iterator[RecordMatch]:
        for view in self.views.values():
            with suppress(ValueError):  # The text is not a valid name for a record of this mesh.
                key = key_of(text, (view.name, view.id), self.zone)
                record = view.facts.settings.dns_records.covering(key)
                if record is not None:
                    yield RecordMatch(view, record)

    def _is_accepted(self, match: RecordMatch) -> bool:
        return not match.record.is_external or self.external_domains.mesh_of(match.record.base) == match.view.id

    def _is_overridden(self, match: RecordMatch, text: str) -> bool:
        """Whether a node id or the name of a host takes precedence over the record."""
        key = match.record.key
        if len(key) >= SHORT_ID_LENGTH and any(node_id(each).startswith(key) for each in match.view.table):
            return True
        competing_meshes = dict(self.views)
        if match.record.is_exact and self._is_accepted(match):
            del competing_meshes[match.view.id]  # It shadows the hosts of its own mesh, but never those of another.
        return _names_a_host(competing_meshes, text, self.wall)

    def _full_name(self, match: RecordMatch) -> str:
        return full_name(match.record.key, f"{match.view.name}.{self.zone}")


def find_host(views: Views, text: str, wall: int) -> Host:
    """The device or member with this name or id, in the first mesh by name that has it. Raises `LocalError`."""
    views, name = _split_zone(views, text)
    for view in sorted(views.values(), key=lambda view: view.name):
        address = find_device(view.facts.at(wall).devices, view.table, name)
        if address is not None:
            return Host(view, address)
    view, key = min(find_memberships(views, name), key=lambda membership: membership[0].name)
    return Host(view, view.table[key].address)


def _names_a_host(views: Views, text: str, wall: int) -> bool:
    """Whether the text is the name or id of at least one host. A short id prefix, which may match by chance, is not."""
    try:
        host = find_host(views, text, wall)
    except LocalError as error:
        return error.problem.code == "ambiguous-node"
    key = host.view.table.at(host.address)
    name = canonical(text)
    if key is not None and node_id(key).startswith(name):
        return len(name) >= SHORT_ID_LENGTH or name in names_of(host.view.table[key])
    return True


def _split_zone(views: Views, text: str) -> tuple[Views, str]:
    """Split an FQDN such as web.home.smeg into the meshes to search and the bare name. Other text searches all."""
    labels = text.rstrip(".").split(".")
    for end, mesh in enumerate(map(label_or_text, labels[1:-1]), 1):
        found = {view.id: view for view in views.values() if mesh in (view.name, view.id)}
        if found:
            return found, ".".join(labels[:end])
    return views, text


def find_mesh[V](names: dict[str, str], text: str, values: dict[str, V]) -> V:
    """The entry of `values` for the mesh whose name or id is `text`, or uniquely begins with it. `names` and `values`
    are by mesh id. Raises `LocalError`."""
    text = label_or_text(text)
    resolver = NameResolver((Candidate(mesh, mesh, (name,)) for mesh, name in names.items()), SHORT_ID_LENGTH)
    found = resolver.meanings(text)
    if text and not found:
        found = [mesh for mesh, name in names.items() if mesh.startswith(text) or name.startswith(text)]

    if not found:
        known = ", ".join(sorted(names.values()))
        how_to_join = "create one with `smeg-cli new-mesh NAME`, or join one with `smeg-cli up CODE`"
        hint = f"this node is in {known}" if known else how_to_join
        raise LocalError("unknown-mesh", f"this node is not in a mesh called {text!r}", hint)
    if len(found) > 1:
        candidates = ", ".join(f"{names[mesh]} ({mesh[:SHORT_ID_LENGTH]})" for mesh in sorted(found))
        hint = "type the whole name, or the id"
        have_same_name = len({names[mesh] for mesh in found}) == 1
        if have_same_name:
            hint = f"give the id instead, such as {min(found)[:SHORT_ID_LENGTH]}"
        raise LocalError("ambiguous-mesh", f"{text!r} could be any of {candidates}", hint)
    return values[found[0]]


def find_memberships(views: Views, text: str) -> list[tuple[MeshView, NodeKey]]:
    """Find a node by its name, its id or a unique prefix of the id, and return it with each of its meshes. As in DNS, a
    duplicate name means the node that had it first (`name_holders`). Raises `LocalError`."""
    members = {key: member for view in views.values() for key, member in view.table.items()}
    gone = {key for view in views.values() for key in view.former_members.nodes()} - members.keys()
    former = (Candidate(key, node_id(key), rank=1) for key in gone)  # Members have rank 0, which is preferred.
    found = NameResolver((*member_candidates(members_resembling(members, text)), *former)).meanings(text)
    matches = [key for key in dict.fromkeys(found) if key in members]
    if not matches:
        raise _unknown_node_error(views, members, text)

    pruned = {key for view in views.values() for key in view.pruned}
    keepers = name_holders(members, matches, pruned)
    if len(keepers) > 1:
        raise ambiguous_name_error(text, [describe_member(members[each], each in pruned) for each in keepers])

    keeper = keepers[0]
    memberships = [(view, keeper) for view in views.values() if keeper in view.table]
    for view, key in memberships:
        _check_not_outranked(view, key, canonical(text))
    return memberships


def _check_not_outranked(view: MeshView, key: NodeKey, label: str) -> None:
    """Refuse a temporary member's name that belongs to an offline member or a device."""
    names = view.refreshed_names()
    if key in names.claimants(label) - names.contenders(label):
        members = (describe_member(view.table[each], each in view.pruned) for each in names.claimants(label))
        devices = (describe_device(view.facts.devices, view.facts.members, each) for each in names.devices_named(label))
        raise ambiguous_name_error(label, [*members, *devices])


def _unknown_node_error(views: Views, members: Mapping[NodeKey, Member], text: str) -> LocalError:
    for view in views.values():
        if error := view.former_members.explain(text, view.name):
            return error
    for view in views.values():
        for entry in view.inventory(view.facts.wall).machines:
            if entry.state.rank and entry.name == canonical(text):
                message = f"{entry.label} is absent from {view.name} ({entry.state})"
                return LocalError("unknown-node", message, "see `smeg-cli members --all`")
    if not members:
        return unknown_node(text, "this node is not in a mesh: join one with `smeg-cli up CODE`")
    names = [name for member in members.values() for name in names_of(member)]
    names += [device.name for view in views.values() for _, device in view.facts.devices.values()]
    return unknown_node(text, names=names)


def node_label(text: str) -> str:
    try:
        return label(text)
    except ValueError as error:
        raise LocalError("bad-name", f"the name {error}", f"a name is {LABEL_RULE}") from None


@about_field("name")
def check_name_is_free(name: str, view: MeshView, own: NodeKey, wall: int) -> None:
    """Raises `LocalError` if this node (`own`) cannot take a name, because it resolves to something else."""
    if view.record_name(own) == name:
        return
    view.facts.settings.dns_records.check_is_free(name, view.name)
    if any(device.name == name for _, device in view.facts.at(wall).devices.values()):
        raise LocalError("name-taken", f"in {view.name}, a device is called {name}", "choose another name")
    for key, member in view.table.items():
        if key != own and name in (member.record.name, member.record.profile.alias):
            raise _taken_by_member(name, member, view)


def _taken_by_member(name: str, holder: Member, view: MeshView) -> LocalError:
    short_id = node_id(holder.key)[:SHORT_ID_LENGTH]
    hint = "choose another name"
    if holder.key in view.pruned:
        hint += f"; if that node is gone for good, run `smeg-cli evict {view.name} {short_id}` on an admin"
    owner = "name of another machine" if name == holder.record.name else f"alias of {holder.record.name}"
    offline = ", which is offline" if holder.key in view.pruned else ""
    return LocalError("name-taken", f"in {view.name}, {name} is the {owner}{offline}", hint)
