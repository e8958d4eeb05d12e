"""Lists the addresses that a guest's device may reach, which she needs if her file sets no DNS server."""

from smeg.acl.access import IN_MESH, indexes
from smeg.acl.effective_rules import effective_rules
from smeg.acl.entities import Entity, Kind, Network, known_entities
from smeg.commands.devices import Destination, GuestDestinationsRequest
from smeg.model.mesh_facts import MeshFacts
from smeg.model.settings.owners import GUEST, owners_of
from smeg.model.settings.reaches import ReachItem
from smeg.util.replacing import replace


def guest_destinations(facts: MeshFacts, request: GuestDestinationsRequest) -> list[Destination]:
    """The device and its reach may not be signed yet, so a stand-in with its key and tags takes its place."""
    key = request["wireguard"]
    entities = [each for each in known_entities(facts) if each.id != key]
    tags = frozenset((GUEST, *request["tags"]))
    stand_in = Entity(Kind.DEVICE, key, "", tags=tags, both_ways=True)

    rules = replace(effective_rules(facts), expects_guests=True, reaches=facts.settings.reaches)
    if "destinations" in request:
        ids = {each.id for each in entities if each.kind in (Kind.MEMBER, Kind.DEVICE)}
        items = frozenset(ReachItem(each, (each,) if each in ids else ()) for each in request["destinations"])
        rules = replace(rules, reaches={owner.id: items for owner in owners_of(tags)})
    access = rules.access([stand_in, *entities])

    reached = 0
    for destinations, _ in access.grants_from(access.entities.index(stand_in)):
        reached |= destinations
    found = (access.entities[index] for index in indexes(reached & access.of_kind(*IN_MESH)))
    rows = [_row(each) for each in found if each.routed_networks]
    return sorted(rows, key=lambda row: row["name"])


def _row(entity: Entity) -> Destination:
    ipv4_first = sorted(dict.fromkeys(entity.routed_networks), key=lambda each: each.version)
    return {"name": entity.name, "addresses": list(map(_text, ipv4_first))}


def _text(network: Network) -> str:
    return str(network.network_address if network.num_addresses == 1 else network)
