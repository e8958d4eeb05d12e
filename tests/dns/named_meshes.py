"""Meshes for the tests of names: members with a name and a profile, and a zone that has heard of them."""

from collections.abc import Collection, Iterable, Mapping
from functools import cache
from ipaddress import IPv6Address

from smeg import messages as m
from smeg.dns.zone import Zone
from smeg.dns.zone_meshes import Name
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.documents.profile import EMPTY_PROFILE, NodeProfile
from smeg.documents.records import Member, OwnRecord
from smeg.model.membership.members import Members
from tests.helpers.builders import MadeMesh, NodeStore
from tests.helpers.mesh_facts import facts_changed

SERVER = IPv6Address("::1")
HOME = MadeMesh("home of names")


@cache
def member(mesh: str, number: int, name: str, profile: NodeProfile = EMPTY_PROFILE) -> Member:
    """The same number in one mesh is always the same node, whatever its name is."""
    made = MadeMesh(mesh)
    node = made.founder(f"node {number}")
    store = NodeStore(made.id)
    store.take([*node.certificates, node.record(1, OwnRecord(name, profile=profile)).raw])
    return store.members[node.key]


def members(named: Iterable[tuple[str, NodeProfile]], mesh: str = HOME.label) -> Members:
    """One member for each name and profile, in the given order and not in the order of keys."""
    found = (member(mesh, number, name, profile) for number, (name, profile) in enumerate(named))
    return Members.of({each.key: each for each in found})


def alias(label: str) -> NodeProfile:
    return NodeProfile(label)


def zone_of(
    known: Mapping[NodeKey, Member], dead: Collection[NodeKey] = (), mesh: MadeMesh = HOME, name: str = "home"
) -> Zone:
    zone = Zone([SERVER])
    show(zone, known, dead, mesh, name)
    return zone


def show(
    zone: Zone,
    known: Mapping[NodeKey, Member],
    dead: Collection[NodeKey] = (),
    mesh: MadeMesh = HOME,
    name: str = "home",
) -> None:
    """Tell the zone about a mesh that has started, its members, and which of them are dead."""
    zone.update(m.MeshStarted(mesh.id, name, "fd00::1", "smeg-home"))
    zone.update(facts_changed(mesh.id, known if isinstance(known, Members) else Members.of(known)))
    zone.update(m.LivenessChanged(mesh.id, None, frozenset(dead)))


def labels(text: str) -> Name:
    return tuple(text.split("."))


def id_of(one: Member) -> str:
    return node_id(one.key)
