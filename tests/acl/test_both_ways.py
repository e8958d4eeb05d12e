"""The rules decide what the machines of a network reach that is shared both ways, by its addresses and by its range."""

from ipaddress import IPv4Network

import pytest

from smeg.acl.entities import known_entities
from smeg.acl.services import Service
from smeg.acl.signed_rules import check
from smeg.acl.targets import targets
from smeg.documents.addresses import overlay_prefix
from smeg.model.addressing import ipv4
from smeg.model.routes.shares import mapped_subnet_of
from tests.acl.offices import OFFICE, offices
from tests.helpers.mesh_facts import facts_of
from tests.routing_table.routed_meshes import Meshes

SSH = Service("tcp", 22, 22)


def let_in(world: Meshes, sources: str) -> set[str]:
    """The sites from whose ranges the server accepts SSH by a rule for these sources, and `plain` if it does from the
    addresses of `OFFICE`."""
    mesh = world["a"].id
    network = ipv4.derived_network(mesh)
    entities = known_entities(facts_of(mesh, world.members(mesh), world.annexes[mesh]))
    checked = check(f"allow: [{{from: [{sources}], to: server, ports: ssh}}]", entities, {})
    assert not checked.mistakes
    found = targets(checked.signed.access(entities), world.daemons["server"].key, [overlay_prefix(mesh), network])
    (own,) = (target for target in found if target.is_self)
    shared = (share for daemon in world.daemons.values() for share in daemon.routes[mesh].shares)
    networks = {"plain": OFFICE} | {share.site: mapped_subnet_of(network, share) for share in shared}
    return {name for name, each in networks.items() if own.allows(IPv4Network(each[20]), SSH)}


@pytest.mark.slow_variations
@pytest.mark.parametrize("source", ["site:east", str(OFFICE), "192.168.1.20", "192.168.0.0/16", "all"])
def test_a_rule_lets_a_network_in_only_if_it_is_shared_both_ways(source: str) -> None:
    assert let_in(offices(east=True), source) == {"east", "plain"}
    assert let_in(offices(east=False), source) == set()


@pytest.mark.parametrize("sources", ["server, east", "192.168.1.21"])
def test_a_rule_for_every_member_or_for_another_machine_does_not_let_it_in(sources: str) -> None:
    assert let_in(offices(east=True), sources) == set()


def test_a_site_does_not_get_the_rights_of_another_with_the_same_addresses() -> None:
    world = offices(east=True, west=True)
    assert let_in(world, "site:east") == {"east", "plain"}
    assert let_in(world, "site:west") == {"west"}
