"""Reports contested names, IPv4 addresses and mapped subnets: to the claimants, and all of them to admins."""

from collections.abc import Iterator, Sequence
from ipaddress import IPv6Address
from itertools import islice

from actors.control.reports.shared.mesh_view import MeshView
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.crdt.name_conflicts import present_keepers
from smeg.dns.aliases import may_share_alias
from smeg.dns.index import MeshNames
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.addressing import seniority
from smeg.model.devices.numbers import address_in_file
from smeg.model.membership.annex_table import annexes_with_label
from smeg.model.membership.precedence import Tenure
from smeg.model.routes.shares import mapped_subnet_of
from smeg.problems.kind import DEFAULT_REMEDY
from smeg.problems.names import ALIAS_SHARED, ALIAS_TAKEN, NAME_CONFLICT, NAME_SHARED, NAME_TAKEN
from smeg.problems.routes import ADDRESS_CONFLICT
from smeg.util.notation import first_few

MAX_NOTES = 5
"""Conflicts of one kind that get a note each. One more note names the others."""
_Machine = NodeKey | IPv6Address
"""A member, or the address of a device."""


def name_conflicts(view: MeshView, own: NodeKey) -> list[Problem]:
    """The problems with this node's alias, and with a name that is the alias of another member."""
    if own not in view.table:
        return []
    names = view.refreshed_names()
    record = view.table[own].record
    found = list(_alias_conflict(view, names, own, record.profile.alias))
    if record.name == record.profile.alias:
        return found
    if holder := _alias_holder(names, record.name):
        message = f"the name of this node ({record.name}) is also the alias of {view.display_name(holder)}"
        found.append(NAME_TAKEN.problem(f"in {view.name}, {message}"))
    return found


def _alias_holder(names: MeshNames, label: str) -> NodeKey | None:
    """The member to which a label resolves because of its alias."""
    holders = names.members_named(label) if label not in names.dns_records else ()
    return next((key for key in holders if names.members[key].record.profile.alias == label), None)


def _alias_conflict(view: MeshView, names: MeshNames, own: NodeKey, alias: str) -> Iterator[Problem]:
    if not alias or alias in names.dns_records:
        return
    if own not in names.contenders(alias):
        yield ALIAS_TAKEN.problem(_outranked(view, names, "alias", alias), mesh=view.name)
        return

    (holder,) = names.members_named(alias)
    with_alias = (key for key in names.claimants(alias) if view.table[key].record.profile.alias == alias)
    replicas = {key for key in with_alias if _are_replicas(view, [own, key])}
    other_live_replicas = replicas - view.pruned - {own}
    if holder in replicas and other_live_replicas:
        target = "this node" if holder == own else "another of them"
        message = f"in {view.name}, several members of one token have the alias {alias}; it resolves to {target}"
        yield ALIAS_SHARED.problem(message)
    elif holder != own and holder not in replicas:
        message = f"in {view.name}, the alias of this node ({alias}) is also the alias of {view.display_name(holder)}"
        yield ALIAS_TAKEN.problem(message, mesh=view.name)


def duplicate_name_notes(view: MeshView, node: NodeKey) -> list[Problem]:
    """A note if an online member has this node's name too, or if another machine keeps it from this node."""
    names = view.refreshed_names()
    name = view.record_name(node)
    if node not in names.claimants(name) or name in names.dns_records:
        return []
    holders = names.members_named(name)
    if _alias_holder(names, name) not in (None, node):
        return []  # `name_conflicts` reports this.
    contenders = names.contenders(name)
    if node not in contenders:
        return [_taken_note(view, _outranked(view, names, "name", name), holders)]

    keepers = present_keepers(view.table, contenders, view.pruned)
    if rivals := sorted(set(keepers) - {node}):
        outcome = "resolves to that one, which had it first"
        if node in keepers:
            outcome = "may resolve to either while it is not known which was first"
        message = f"in {view.name}, the name {name} is taken by {_describe_all(view, [*rivals])}, and {outcome}"
        return [_taken_note(view, message, rivals)]

    other_live_claimants = names.claimants(name) - view.pruned - {node}
    namesakes = {key for key in other_live_claimants if view.record_name(key) == name}
    if not namesakes:
        return []
    reason = "because that one is temporary" if namesakes.isdisjoint(contenders) else "which had it first"
    message = f"another member of {view.name} is called {name}, too, and the name resolves to this node, {reason}"
    return [NAME_SHARED.problem(message, "holder")]


def _taken_note(view: MeshView, message: str, holders: Sequence[NodeKey]) -> Problem:
    """The holder may be this host before a reinstallation, even if it does not count as offline yet."""
    if len(holders) != 1:
        return NAME_SHARED.problem(message)
    (holder,) = holders
    command = "evict" if holder in view.admin_nodes else "forget"  # An admin cannot be forgotten.
    note = NAME_SHARED.problem(message, "reinstalled", command=command, mesh=view.name, holder=_short_id(holder))
    return view.with_admin_hint(note)


def _outranked(view: MeshView, names: MeshNames, kind: str, label: str) -> str:
    holders = _describe_all(view, _holders(names, label))
    return f"in {view.name}, the {kind} of this node ({label}) resolves to {holders}, because this node is temporary"


def conflict_notes(view: MeshView, own: NodeKey) -> list[Problem]:
    """On an admin, a note for each conflict in the mesh. On another peer, one for each name that its devices lose."""
    names = view.refreshed_names()
    is_admin = own in view.admin_nodes
    labels = [label for label in names.contested_labels() if _is_reported(view, names, label, own, is_admin)]
    notes = [_name_note(view, names, label) for label in labels[:MAX_NOTES]]
    if more := labels[MAX_NOTES:]:
        message = f"in {view.name}, further names are contested: {first_few(more)}"
        notes.append(NAME_CONFLICT.problem(message, mesh=view.name, name="NAME"))

    if is_admin:
        conflicts = _address_conflicts(view)
        notes += islice(conflicts, MAX_NOTES)
        count = sum(1 for _ in conflicts)  # Those that `islice` has left in the iterator.
        if count:
            notes.append(ADDRESS_CONFLICT.problem(f"further address conflicts in {view.name}: {count}", mesh=view.name))
    return notes


def _is_reported(view: MeshView, names: MeshNames, label: str, own: NodeKey, is_admin: bool) -> bool:
    devices = names.devices.addresses_named(label)
    if not is_admin:
        return own in devices and devices[own] not in names.devices_named(label)
    members = names.claimants(label)
    if not members:
        # Equal devices share a name by design: each has NAME.PEER.
        return len(names.devices.contenders(label)) < len(devices)
    return bool(devices) or not _are_replicas(view, list(members))


def _name_note(view: MeshView, names: MeshNames, label: str) -> Problem:
    holders = _holders(names, label)
    members = sorted(names.claimants(label))
    claimants: list[_Machine] = [*members, *names.devices.addresses_named(label).values()]
    message = f"in {view.name}, {label} resolves to {_describe_all(view, holders)}"
    losers = [each for each in claimants if each not in holders]
    if losers:
        message += f", and not to {_describe_all(view, losers)}"

    if len(members) < 2:
        return NAME_CONFLICT.problem(message, "device", mesh=view.name)
    offline = [key for key in members if key in view.pruned]
    if len(offline) == 1:
        return NAME_CONFLICT.problem(message, "offline", mesh=view.name, name=label, offline=_short_id(offline[0]))
    return NAME_CONFLICT.problem(message, mesh=view.name, name=label)


def _address_conflicts(view: MeshView) -> Iterator[Problem]:
    facts = view.facts

    def note(machine: _Machine, predicate: str, remedy: str = DEFAULT_REMEDY) -> Problem:
        message = f"in {view.name}, {_describe(view, machine)} {predicate}"
        return ADDRESS_CONFLICT.problem(message, remedy, mesh=view.name)

    for loser, number, holder in facts.numbers.conflicts():
        yield note(loser, f"claims {facts.network[number]}, which leads to {_describe(view, holder)}")

    for node, shares in facts.shares.items():
        for share in shares:
            if share.mapped_subnet and share not in facts.mapped_subnets:
                mapped_subnet = mapped_subnet_of(facts.network, share)
                yield note(node, f"claims the mapped subnet {mapped_subnet}, which leads to another site")

    holders = {ipv4: device for device, ipv4 in facts.device_ipv4.items()}
    devices_without_ipv4 = facts.devices.keys() - facts.device_ipv4.keys()
    for address in sorted(devices_without_ipv4):
        _, device = facts.devices[address]
        ipv4 = address_in_file(device)
        if ipv4 is not None and ipv4 in holders:
            yield note(address, f"claims {ipv4}, which leads to {_describe(view, holders[ipv4])}", "device")

    for node in sorted(annexes_with_label(facts.annexes, seniority.LABEL)):
        if node not in facts.members:
            continue
        if losses := seniority.losses(facts.annexes[node]):
            lost = first_few(_with_holder(view, each) for each in losses)
            yield note(node, f"reports that it has lost {lost}", "lost")


def _with_holder(view: MeshView, lost: str) -> str:
    facts = view.facts
    for holder, number in facts.numbers.kept.items():
        if str(facts.network[number]) == lost:
            return f"{lost} to {_describe(view, holder)}"
    return f"{lost} to another member"


def _are_replicas(view: MeshView, keys: list[NodeKey]) -> bool:
    return all(may_share_alias(view.table[keys[0]].certified, view.table[key].certified) for key in keys)


def _holders(names: MeshNames, label: str) -> list[_Machine]:
    return [*names.members_named(label), *names.devices_named(label)]


def _describe_all(view: MeshView, machines: list[_Machine]) -> str:
    return first_few(_describe(view, each) for each in machines)


def _describe(view: MeshView, machine: _Machine) -> str:
    if isinstance(machine, IPv6Address):
        peer, device = view.facts.devices[machine]
        suffix = "" if view.facts.device_tenures[machine] is Tenure.PERMANENT else " (temporary)"
        return f"the device {device.name}.{view.display_name(device.primary_peer or peer)}{suffix}"
    states = ["temporary" if machine in view.table and view.table[machine].is_temporary else "permanent"]
    if machine in view.pruned:
        states.append("offline")
    return f"{view.display_name(machine)} {_short_id(machine)} ({', '.join(states)})"


def _short_id(key: NodeKey) -> str:
    return node_id(key)[:SHORT_ID_LENGTH]
