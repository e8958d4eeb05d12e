"""Turns the destinations that an admin has typed into the items of a reach, by binding their names as rules do."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

import orjson

from smeg.acl.absent_hosts import with_absent_hosts
from smeg.acl.access import Access
from smeg.acl.bindings import Holders
from smeg.acl.entities import Entity, Kind, as_network, host_name_resolver, known_entities, service_names
from smeg.acl.parser import INTERNET
from smeg.acl.reach import Reach, services_of
from smeg.acl.services import format_services, intersection, read_service, union, without
from smeg.acl.signed_rules import NO_RULES, CheckedRules, SignedRules, check, rules_of
from smeg.acl.users import PREFIX as USER
from smeg.acl.users import owner_ids
from smeg.crdt.inventory import Inventory
from smeg.documents.addresses import node_id, overlay_prefix
from smeg.errors import LocalError, Problem
from smeg.model.mesh_facts import MeshFacts
from smeg.model.settings.dns_records import SubnetHost
from smeg.model.settings.owners import owner_of
from smeg.model.settings.reaches import ReachItem, as_texts
from smeg.util.replacing import replace

_MESH = "mesh:"
_SELF = f"{USER}self"
_HINT = "nothing was changed; check --reach"


class BoundReach(NamedTuple):
    items: frozenset[ReachItem]
    warnings: list[Problem]


def voided_by_via(facts: MeshFacts, items: Iterable[ReachItem]) -> list[str]:
    """The texts of the items with the internet, if the rules use `via`. No reach gives the internet then."""
    signed = rules_of(facts.settings.rules.setting)
    if not signed.uses_via:
        return []
    access = Access(signed.rules, signed.names, ())
    return as_texts(item for item in items if INTERNET in access.leaves([item.destination]))


def voided_reaches(facts: MeshFacts) -> list[str]:
    """`voided_by_via` for the reaches of all people."""
    return voided_by_via(facts, frozenset[ReachItem]().union(*facts.settings.reaches.values()))


def bind_reach(inventory: Inventory, owner_id: str, wanted: Sequence[Reach], meshes: Mapping[str, str]) -> BoundReach:
    """`meshes` has the names of this node's meshes by id. Raises `LocalError` for a name that means nothing."""
    rules = rules_of(inventory.facts.settings.rules.setting)
    groups = rules.rules.groups if rules.rules is not None else {}
    names = dict.fromkeys(each.destination for each in wanted)
    _refuse_misread_ports(inventory, wanted, meshes)

    bound = {name: ReachItem(name) for name in names if name in groups}
    bound |= {name: _other_mesh(name, inventory.facts.mesh, meshes) for name in names if name.startswith(_MESH)}
    bound[_SELF] = ReachItem(f"tag:{owner_id}")

    others = [name for name in names if name not in bound]
    checked = _check_as_rule(inventory, others, rules)
    if checked.mistakes:
        hint = "; ".join((_HINT, *_record_hints(inventory, others)))
        raise LocalError("bad-rules", "\n".join(message for _, message in checked.mistakes), hint)
    bound |= {name: _bound_like_rule(name, checked.signed) for name in others}

    items = frozenset(replace(bound[each.destination], port=port) for each in wanted for port in _ports(each))
    hint = "if that is a mistake, run `smeg-cli revoke --owner NAME --reach DEST`"
    warnings = [Problem("rules-warning", message, hint) for _, message in checked.warnings]
    if INTERNET in names and not _has_exit_node(inventory.facts):
        message = "the mesh has no exit node, so this reach does not give the internet yet"
        warnings.append(Problem("no-exit", message, "run `smeg-cli exit offer` on a member"))
    return BoundReach(items, warnings)


def _has_exit_node(facts: MeshFacts) -> bool:
    return any(each.kind is Kind.INTERNET and each.via for each in known_entities(facts))


def without_items(items: frozenset[ReachItem], unwanted: Mapping[str, Reach], hosts: Sequence[Entity]) -> BoundReach:
    """Remove the items that `unwanted` covers, which is keyed by the text as typed. A machine has its present name
    among `hosts`, or else that at the grant. Raises `LocalError` for only some ports of an item."""
    resolver = host_name_resolver(hosts)
    present = {host.id for host in hosts}
    removed: set[ReachItem] = set()
    split: dict[ReachItem, str] = {}
    warnings = []
    for text, reach in unwanted.items():
        ids = {host.id for host in resolver.meanings(reach.destination) if host is not None}
        names = {reach.destination}
        if reach.destination in service_names(hosts):
            names.add(f"site:{reach.destination}")
        labelled = [each for each in items if names & {each.destination, each.name}]
        same = [each for each in items if ids & set(each.ids)]
        same += [each for each in labelled if not same or present.isdisjoint(each.ids)]
        covered = {each for each in same if not without(services_of(each), reach.services)}
        split |= {each: text for each in same if intersection(services_of(each), reach.services)}
        removed |= covered
        if not covered:
            warnings.append(_not_in_reach(text))

    if wider := min(split.keys() - removed, default=None):
        message = f"nothing was changed: {split[wider]} is only a part of {wider}"
        raise LocalError("bad-argument", message, f"revoke {wider}, then grant what may stay")
    return BoundReach(items - removed, warnings)


def without_exactly(items: frozenset[ReachItem], texts: Sequence[str], holders: Holders) -> BoundReach:
    """Remove the items that are listed as one of `texts`."""
    listed_as = {item: str(holders.renamed(item)) for item in items}
    kept = frozenset(item for item in items if listed_as[item] not in texts)
    return BoundReach(kept, [_not_in_reach(text) for text in texts if text not in listed_as.values()])


def _not_in_reach(text: str) -> Problem:
    message = f"{text} is not an item of this reach, so nothing is revoked for it"
    return Problem("not-in-reach", message, "give an item as `smeg-cli owners` shows it")


def is_covered(item: ReachItem, items: Iterable[ReachItem]) -> bool:
    """Whether `items` have all of its ports for the same destination."""
    same = (each for each in items if (each.destination, each.ids) == (item.destination, item.ids))
    return not without(services_of(item), union(service for each in same for service in services_of(each)))


def _refuse_misread_ports(inventory: Inventory, wanted: Sequence[Reach], meshes: Mapping[str, str]) -> None:
    """Raises `LocalError` for `user:8000` if a machine is called `user`, and no person `8000`. Likewise for `tag:`."""
    doubtful = [each.destination for each in wanted if not each.ports and ":" in each.destination]
    if not doubtful:
        return
    entities = known_entities(inventory.facts)
    machines = {entity.name for entity in entities}
    existing = {_SELF, *(_MESH + name for name in meshes.values())}
    for entity in entities:
        existing |= {f"site:{entity.site}", *(f"tag:{tag}" for tag in entity.tags)}
        if owner := owner_of(entity.tags):
            existing.add(USER + owner.name)

    for name in (each for each in doubtful if each not in existing):
        keyword, _, port = name.partition(":")
        item = ReachItem(keyword, port=port)
        if port and keyword in machines and services_of(item):
            hint = f"nothing was changed; for that port of the machine {keyword}, give --reach '{item}'"
            raise LocalError("bad-rules", f"{name}: there is no {keyword} called {port}", hint)


def _record_hints(inventory: Inventory, names: Collection[str]) -> Iterator[str]:
    """The target of each name that is a DNS record. A reach cannot follow a record, which may be changed later."""
    records = inventory.facts.settings.dns_records.labels
    members = inventory.members.members
    for name in names:
        if name in inventory.facts.settings.service_addresses:
            continue
        target = records[name].target if name in records and records[name].is_exact else None
        if isinstance(target, SubnetHost):
            yield f"{name} is a DNS record, so give its address {target.address}"
        elif isinstance(target, bytes) and target in members:
            yield f"{name} is a DNS record, so give its member {members[target].record.name}"


def _check_as_rule(inventory: Inventory, names: Collection[str], in_force: SignedRules) -> CheckedRules:
    """Check one rule that has all of these destinations."""
    if not names:
        return CheckedRules(NO_RULES, [])
    text = orjson.dumps({"allow": [{"to": list(names)}]}).decode()  # JSON is YAML.
    # A person stays whom the rules mean, until she is evicted. Any other name means its present holder.
    ended = inventory.facts.settings.ended_owners
    current = SignedRules(None, {name: (id_,) for name, id_ in owner_ids(in_force.names).items() if id_ not in ended})
    entities = with_absent_hosts(known_entities(inventory.facts), inventory, text, current)
    former = map(node_id, (*inventory.nodes, *inventory.members.departed))
    return check(text, entities, {}, current, former, rebind=set(names) - current.names.keys(), ended=ended)


def _bound_like_rule(name: str, signed: SignedRules) -> ReachItem:
    ids = tuple(signed.names.get(name, ()))
    if name.startswith(USER):
        return ReachItem(f"tag:{ids[0]}")
    if name not in signed.used_names:  # It is a service.
        return ReachItem(f"site:{name}")
    return ReachItem(name, ids if as_network(name) is None else ())


def _other_mesh(name: str, own: str, meshes: Mapping[str, str]) -> ReachItem:
    wanted = name.removeprefix(_MESH)
    found = [mesh for mesh, its_name in meshes.items() if wanted in (mesh, its_name) and mesh != own]
    if len(found) != 1:
        message = f"{name}: this node is in {'several such meshes' if found else 'no such other mesh'}"
        raise LocalError("bad-rules", message, "give an id from `smeg-cli list-meshes`, or the prefix of that mesh")
    return ReachItem(name, (str(overlay_prefix(found[0])),))


def _ports(reach: Reach) -> list[str]:
    """One spelling for each port, so that `22/tcp` and `ssh` are the same item."""
    return [format_services(read_service(word)) for word in reach.ports] or [""]
