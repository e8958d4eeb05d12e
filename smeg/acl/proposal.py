"""Checks the text of new access rules against a mesh. A preview and the signing of the rules both begin here."""

from collections.abc import Iterable, Mapping
from functools import partial

from smeg.acl.absent_hosts import invited_hosts, with_absent_hosts
from smeg.acl.differences import ServedPorts
from smeg.acl.effective_rules import proposed_access
from smeg.acl.entities import Entity, known_entities, other_entities
from smeg.acl.parser import canonical_name, read
from smeg.acl.services import Service, Services, union
from smeg.acl.signed_rules import CheckedRules, check, check_length, check_size, rules_of
from smeg.commands.rules import BindingOptions
from smeg.crdt.inventory import Inventory
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.model.mesh_facts import MeshFacts
from smeg.model.settings.service_addresses import ServiceAddress


def check_proposal(
    inventory: Inventory, text: str, options: BindingOptions, meshes: Mapping[str, str], former: Iterable[NodeKey]
) -> tuple[CheckedRules, list[Entity]]:
    """The checked rules, and the entities to which their names are bound. `meshes` maps the ids of this node's meshes
    to their names. `former` are nodes that may have departed. Raises `LocalError`."""
    check_length(text)
    facts = inventory.facts
    current = rules_of(facts.settings.rules.setting).with_bindings(options.get("bindings", {}))
    entities = with_absent_hosts(known_entities(facts), inventory, text, current)
    checked = check(
        text,
        entities,
        meshes,
        current,
        map(node_id, former),
        partial(proposed_access, facts),
        rebind={_name_to_rebind(text, each) for each in options.get("rebind", ())},
        ended=facts.settings.ended_owners,
        invited={tag for host in invited_hosts(inventory, facts.wall) for tag in host.tags},
    )
    if not checked.mistakes:
        check_size(checked.signed)
    return checked, entities


def changed_services(present: MeshFacts, proposed: MeshFacts) -> tuple[ServedPorts, list[Entity]]:
    """The ports of the services that are added or removed, or get other ports; and the entities of the removed ones."""
    before, after = present.settings.service_addresses, proposed.settings.service_addresses
    ports = {name: (_ports(before.get(name)), _ports(after.get(name))) for name in before.keys() | after.keys()}
    removed = [each for each in other_entities(present) if each.is_service and each.site not in after]
    return {name: (old, new) for name, (old, new) in ports.items() if old != new}, removed


def _ports(service: ServiceAddress | None) -> Services:
    return union(Service(each.protocol, each.first, each.last) for each in service.ports) if service else ()


def _name_to_rebind(text: str, typed: str) -> str:
    """The normal form of a name. Raises `LocalError` if the rules lack it."""
    try:
        name = canonical_name(typed)
    except ValueError as error:
        raise LocalError("bad-argument", f"the name to rebind {error}", "write it as in the rules") from None
    parsed = read(text)
    if name not in parsed.rules.lines and not parsed.mistakes:
        hint = f"did you mean user:{name}?" if f"user:{name}" in parsed.rules.lines else "write it as in the rules"
        raise LocalError("bad-argument", f"cannot rebind {name}, because these rules do not use that name", hint)
    return name
