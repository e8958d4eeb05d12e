"""Applies a bridge's check of guests (`smeg/acl/crossings.py`) to the answers of `smeg-cli why`."""

from collections.abc import Iterable, Mapping, Sequence

from actors.control.reports.access.connection_check import find_hosts
from actors.control.reports.shared.mesh_view import MeshView
from smeg.acl.access import Access, indexes
from smeg.acl.crossings import services_across
from smeg.acl.effective_rules import effective_rules
from smeg.acl.entities import Entity, Network, as_network, contains, known_entities
from smeg.acl.parser import INTERNET
from smeg.acl.services import EVERYTHING, Services, format_services, intersection, read_service
from smeg.commands.rules import Allowed
from smeg.documents.addresses import node_id, overlay_prefix
from smeg.documents.keys import NodeKey


class GuestSource:
    """A guest member, device or subnet of the mesh `view`, as the source of a connection."""

    def __init__(self, view: MeshView, access: Access, index: int) -> None:
        self.view = view
        self._access = access
        self._index = index

    def services_at(self, destination: Network) -> Services:
        """The services in another mesh to which a bridge forwards her connections."""
        return services_across(self._access, self._index, destination)

    @property
    def refusal(self) -> str:
        name = self._access.entities[self._index].name
        return f"{name} is a guest in {self.view.name}, and a bridge forwards only what her reach names"


def find_guest(view: MeshView, text: str, wall: int) -> GuestSource | None:
    """The guest with this name, id or address."""
    facts = view.facts.at(wall)
    if not facts.guests:
        return None
    access = effective_rules(facts).access(known_entities(facts))
    hosts = find_hosts(access.entities, text)
    network = as_network(text)
    for index in indexes(access.guests):
        entity = access.entities[index]
        if entity in hosts or (network is not None and access.ownership.owns(entity, network)):
            return GuestSource(view, access, index)
    return None


def own_refusal(view: MeshView, own: NodeKey, destination: Network, wall: int) -> str:
    """Why a bridge of this mesh forwards nothing from this node to a destination. Empty if it forwards something."""
    guest = find_guest(view, node_id(own), wall) if own in view.facts.guest_members else None
    return guest.refusal if guest is not None and not guest.services_at(destination) else ""


def after_bridges(
    verdicts: Mapping[str, Allowed], views: Mapping[str, MeshView], source: str, destination: str, port: str, wall: int
) -> dict[str, Allowed]:
    """Correct the verdicts, by mesh id, for a source that is a guest in one of this node's meshes."""
    result = dict(verdicts)
    for guest in filter(None, (find_guest(view, source, wall) for view in views.values())):
        for mesh, verdict in result.items():
            if verdict["to"] == INTERNET:
                beyond = _bridged_subnet(views.values(), destination)
            else:
                entities = known_entities(views[mesh].facts.at(wall))
                is_inside = mesh == guest.view.id or find_hosts(entities, source)
                beyond = None if is_inside else as_network(destination) or _prefix_of(verdict["to"], entities, mesh)
            if beyond is not None:
                result[mesh] = _limited(verdict, guest, guest.services_at(beyond), port)
    return result


def _bridged_subnet(views: Iterable[MeshView], destination: str) -> Network | None:
    """The rules of a mesh take a public subnet in another mesh for the internet."""
    network = as_network(destination)
    offered = (prefix for view in views if view.routes is not None for prefix in view.routes.offered)
    return network if network is not None and any(contains(prefix, network) for prefix in offered) else None


def _prefix_of(name: str, entities: Sequence[Entity], mesh: str) -> Network:
    """The address of a destination in a verdict. A machine that does not exist yet may get any in the mesh."""
    found = [each for each in entities if each.is_service and each.name == name] or find_hosts(entities, name)
    return found[0].real_prefix if len(found) == 1 else as_network(name) or overlay_prefix(mesh)


def _limited(verdict: Allowed, guest: GuestSource, forwarded: Services, port: str) -> Allowed:
    if forwarded == EVERYTHING:
        return verdict
    if intersection(forwarded, read_service(port) if port else EVERYTHING):
        note = f"{guest.refusal}: {format_services(forwarded)}"
        return {**verdict, "notes": [*verdict["notes"], note]}
    return {**verdict, "allowed": False, "line": None, "rule": "", "services": "nothing", "reason": guest.refusal}
