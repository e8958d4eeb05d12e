"""A device's peer knows which IPv4 destinations lie at members that do not know the addresses of devices."""

from __future__ import annotations

from ipaddress import IPv4Network

from smeg.documents.records import Route
from smeg.model.addressing.ipv4 import parse_mapped
from smeg.routing.legacy_destinations import LegacyDestinations
from tests.helpers.builders import MadeMesh, NodeStore, older

MESH = MadeMesh("older destinations")
OLD, NEW = MESH.founder("old"), MESH.founder("new")


def test_the_address_and_the_networks_of_an_older_member_count_until_it_is_upgraded() -> None:
    store, found = NodeStore(MESH.id), LegacyDestinations()
    store.take([*OLD.documents(), *NEW.documents()])
    addresses = {OLD.key: parse_mapped("10.7.0.1"), NEW.key: parse_mapped("10.7.0.2")}
    routes = Route(parse_mapped("192.168.0.0/22"), OLD.key), Route(parse_mapped("192.168.1.0/24"), NEW.key)
    mixed = older(store.members, [OLD.key])
    assert found.update(mixed, addresses, routes)
    assert found.networks == tuple(map(IPv4Network, ("10.7.0.1", "192.168.0.0/24", "192.168.2.0/23")))
    assert not found.update(mixed, addresses, routes)
    assert found.update(store.members, addresses, routes)
    assert found.networks == ()
