"""Warns of the names that resolve to another machine after a member is removed, or becomes temporary or permanent.

This concerns only *contested* names, which several members or devices claim.
"""

from collections.abc import Iterator, Mapping
from ipaddress import IPv6Address

from actors.mesh.directory import MemberDirectory
from smeg.crdt.inventory import NodeEntry
from smeg.dns.index import MeshNames
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.errors import Problem
from smeg.model.membership.access_state import State
from smeg.model.membership.name_resolution import names_of
from smeg.model.mesh_facts import MeshFacts
from smeg.util.notation import first_few
from smeg.util.replacing import replace


def name_handovers(directory: MemberDirectory, changes: Mapping[NodeKey, Member | None]) -> Iterator[Problem]:
    """`changes` has the new state of each member, which is None for a removed one."""
    facts = directory.facts
    changes = {key: member for key, member in changes.items() if key in facts.members}
    if not changes or not _has_namesakes(facts):
        return

    old = _names(directory, facts)
    contested = old.contested_labels()
    if not contested:
        return

    after = replace(facts, members=facts.members.change(changes))
    new = _names(directory, after)
    for label in contested:
        heirs = [each for each in _holders(new, label) if each not in _holders(old, label)]
        if heirs:
            described = first_few(_describe(after, each) for each in heirs)
            hint = "if that is wrong, rename or evict that machine"
            yield Problem("name-moves", f"after this change, {label} resolves to {described}", hint)


def _has_namesakes(facts: MeshFacts) -> bool:
    """Most meshes have none, which is much quicker to see than to index all names."""
    names = [name for member in facts.members.values() for name in names_of(member)]
    names += (device.name for _, device in facts.devices.values())
    return len(set(names)) < len(names)


def _names(directory: MemberDirectory, facts: MeshFacts) -> MeshNames:
    names = MeshNames()
    names.set_members(facts.members)
    names.set_pruned(frozenset(filter(directory.is_pruned, facts.members)))
    names.devices.replace_all(facts.devices, facts.device_tenures)
    names.dns_records = facts.settings.dns_records.labels
    return names


def _holders(names: MeshNames, label: str) -> tuple[NodeKey | IPv6Address, ...]:
    return *names.members_named(label), *names.devices_named(label)


def _describe(facts: MeshFacts, machine: NodeKey | IPv6Address) -> str:
    if isinstance(machine, IPv6Address):
        peer, device = facts.devices[machine]
        return f"the device {device.name}.{facts.members[device.primary_peer or peer].record.name}"
    member = facts.members[machine]
    return NodeEntry(State.PRESENT, member).label + (" (temporary)" if member.is_temporary else "")
