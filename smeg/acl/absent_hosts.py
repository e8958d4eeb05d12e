"""Finds the absent members and devices that new access rules may name, so that their rules apply when they return.
Also makes stand-ins for the machines that are yet to join, for previews."""

from collections.abc import Sequence
from hashlib import blake2b
from ipaddress import IPv6Network

from smeg.acl.access import Access
from smeg.acl.entities import ID_LENGTH, Entity, Kind, host_name_resolver
from smeg.acl.parser import read
from smeg.acl.signed_rules import SignedRules
from smeg.acl.users import PREFIX as USER
from smeg.acl.users import owner_ids
from smeg.crdt.inventory import Entry, Inventory, NodeEntry
from smeg.documents.addresses import host_prefix, overlay_address
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.model.membership.access_state import State
from smeg.model.mesh_facts import MeshFacts
from smeg.model.settings.owners import GUEST, SELF, owner_of
from smeg.util.dns_labels import readable


def expired_hosts(inventory: Inventory) -> list[Entity]:
    return [_entity(inventory, each) for each in inventory.nodes.values() if each.state is State.EXPIRED]


def invited_hosts(inventory: Inventory, wall: int) -> list[Entity]:
    """A member for each open invitation that has an owner. The token's hash stands in for its keys."""
    hosts = []
    for token in inventory.open_tokens(wall):
        if owner := owner_of(token.tags):
            address = host_prefix(overlay_address(inventory.facts.mesh, token.hash))
            via = frozenset([NodeKey(token.hash)])
            hosts.append(Entity(Kind.MEMBER, token.id, f"{owner.name} (invited)", (address,), via, tags=token.tags))
    return hosts


def stand_ins(facts: MeshFacts, entities: Sequence[Entity], *versions: SignedRules) -> list[Entity]:
    """A member for each tag and each person that these versions of the rules use, and that none of the entities has."""
    taken = {tag for each in entities for tag in each.tags}
    never_given = {SELF, *facts.settings.ended_owners}
    people = {id_: name for signed in versions for name, id_ in owner_ids(signed.names).items()}

    hosts = []
    for tag in sorted({tag for signed in versions for tag in _used_tags(signed)} - taken - never_given):
        id_ = f"tag:{tag}"
        key = NodeKey(blake2b(id_.encode(), digest_size=32).digest())
        name = f"{readable(people.get(tag, id_))} (no machine yet)"
        address = host_prefix(overlay_address(facts.mesh, key))
        tags = frozenset([tag, GUEST] if tag in facts.settings.reaches else [tag])
        hosts.append(Entity(Kind.MEMBER, id_, name, (address,), frozenset([key]), tags=tags, is_stand_in=True))
    return hosts


def _used_tags(signed: SignedRules) -> set[str]:
    """Without those that only a test or an unused group names."""
    allow = signed.rules.allow if signed.rules is not None else ()
    names = (name for rule in allow for name in (*rule.sources, *rule.destinations, *rule.via))
    leaves = Access(signed.rules, signed.names, ()).leaves(names)
    return {name.removeprefix("tag:") for name in leaves if name.startswith("tag:")}


def with_absent_hosts(present: Sequence[Entity], inventory: Inventory, text: str, current: SignedRules) -> list[Entity]:
    """The entities against which `text` is checked. An expired member counts like a present one. Another absent
    machine counts only if the text has a name that nothing of a lower rank has, so it shadows nobody."""
    found = [*expired_hosts(inventory), *present]
    names = read(text).rules.lines
    absent = [each for each in inventory.machines if each.state not in (State.PRESENT, State.EXPIRED, State.REMOVED)]

    for rank in sorted({each.state.rank for each in absent}):
        hosts = [_entity(inventory, each) for each in absent if each.state.rank == rank]
        taken = host_name_resolver(found)
        resolver = host_name_resolver(hosts)
        unknown = [name for name in names if not taken.meanings(name)]
        named: set[str] = set()
        for name in unknown:
            named.update(host.id for host in resolver.meanings(name) if host)
            named.update(current.names.get(name, ()))  # It may have been renamed.

        # The current rules stay bound to a person while all of her machines are absent.
        known_owners = set(filter(None, (owner_of(each.tags) for each in found)))
        known_owner_names = {each.name for each in known_owners}
        for host in hosts:
            owner = owner_of(host.tags)
            if not owner or owner in known_owners:
                continue
            user = USER + owner.name
            is_name_free = owner.name not in known_owner_names
            is_already_bound = owner.id in current.names.get(user, ())
            if user in names and (is_name_free or is_already_bound):
                named.add(host.id)

        named_hosts = [host for host in hosts if host.id in named]
        found = [*named_hosts, *found]
    return found


def _entity(inventory: Inventory, entry: Entry) -> Entity:
    if isinstance(entry, NodeEntry):
        member = entry.member
        kind = Kind.MEMBER
        id_ = entry.id[:ID_LENGTH]
        alias = member.record.profile.alias
        address = member.address
        via = member.key
    else:
        kind = Kind.DEVICE
        id_ = wireguard_text(entry.device.wireguard)
        alias = f"{entry.name}.{entry.peer_names[0]}"
        address = entry.address
        via = entry.peer
    return Entity(kind, id_, entry.name, (IPv6Network(address),), frozenset([via]), alias, inventory.tags_of(entry))
