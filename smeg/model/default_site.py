"""Chooses the site of a subnet that is shared without one. That site is the router's own, and never another's.

It has the router's name, followed by the start of its id if the name is taken. A router keeps a site that it has
published. Two routers can take one name in a partition, so each marks a site that it has not named, and of two marked
ones, the higher key yields. Sites from 2.0.0 have no mark, so their routers stay together.
"""

from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.model.addressing import seniority
from smeg.model.mesh_facts import MeshFacts

_ID_LENGTH = 8
_MAX_LABEL_LENGTH = 63


def default_site(own: NodeKey, name: str, facts: MeshFacts) -> str:
    stem = name[: _MAX_LABEL_LENGTH - _ID_LENGTH - 1].rstrip("-")
    with_id = f"{stem}-{node_id(own)[:_ID_LENGTH]}"
    if own in routers_of_site(with_id, facts):
        return with_id

    routers = routers_of_site(name, facts)
    if own not in routers:
        return with_id if routers or is_service(name, facts) else name
    marked = [node for node in routers if _has_marked(node, name, facts)]
    return with_id if own in marked and own != min(marked) else name


def needs_mark(own: NodeKey, site: str, facts: MeshFacts) -> bool:
    """Whether the router `own` has to mark its default site."""
    return own not in routers_of_site(site, facts) or _has_marked(own, site, facts)


def routers_of_site(site: str, facts: MeshFacts) -> set[NodeKey]:
    """Includes the routers that are offline, or withhold their subnets."""
    return {node for node, locations in facts.router_ranks.items() if any(each == site for each, _ in locations)}


def is_service(site: str, facts: MeshFacts) -> bool:
    return any(service.name == site for service in facts.settings.service_addresses.values())


def _has_marked(node: NodeKey, site: str, facts: MeshFacts) -> bool:
    return bool(seniority.held_for(facts.annexes.get(node, {}), seniority.default_site_key(site)))
