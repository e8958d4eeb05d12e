"""Who may open a connection across a bridge, while the mesh has guests."""

from ipaddress import ip_network

import pytest

from smeg.acl.crossings import crossings
from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.entities import INTERNET_ENTITY, Entity, Kind
from smeg.acl.services import read_service
from smeg.acl.signed_rules import SignedRules
from smeg.model.settings.reaches import ReachItem

LAB, BEHIND = "fd02::/64", "2001:db8:1::/48"
HERS = frozenset({"guest", "user--priya"})


def entity(kind, network, via, tags=frozenset()):
    return Entity(kind, network, network, (ip_network(network),), frozenset({via}), tags=tags)


ENTITIES = (
    entity(Kind.MEMBER, "fd01::1", b"bridge"),
    entity(Kind.MEMBER, "fd01::2", b"colleague", frozenset({"user--priya"})),
    entity(Kind.MEMBER, "fd01::3", b"laptop", HERS),
    entity(Kind.DEVICE, "fd01::4", b"bridge", HERS),
    entity(Kind.MEMBER, "fd01::5", b"other", frozenset({"guest", "user--bob"})),
    entity(Kind.NETWORK, "fd03:0:0:1::/64", b"laptop"),
    entity(Kind.NETWORK, "fd04::/64", b"colleague"),
    INTERNET_ENTITY,
)
REACH = frozenset({ReachItem("mesh:lab", (LAB,), "ssh"), ReachItem("fd02::7/128", port="443"), ReachItem("all")})


def crosses(source, destination, port="ssh", rules=None, reach=REACH):
    access = EffectiveRules(SignedRules(rules), True, {"user--priya": reach}).access(ENTITIES)
    found = crossings(access, [ip_network("fd03::/48")], b"bridge")
    return found.allows(ip_network(source), ip_network(destination), read_service(port)[0])


@pytest.mark.parametrize("source", ["fd01::2", "fd04::1", "fd03::1"], ids=["member", "subnet", "bridged"])
@pytest.mark.parametrize("rules", [None, "allow: []"])
def test_who_is_no_guest_crosses_freely(source, rules):
    assert crosses(source, "fd09::1", "80", rules)


@pytest.mark.parametrize("source", ["fd01::3", "fd01::4"], ids=["member", "device"])
def test_her_machines_cross_only_to_the_prefixes_and_ports_of_her_reach(source):
    assert crosses(source, "fd02::1")
    assert not crosses(source, "fd02::1", "443")
    assert crosses(source, "fd02::7", "443")
    assert crosses(source, "fd02::7")
    assert not crosses(source, "2001:db8:1::1")
    assert crosses(source, "2001:db8:1::1", reach=frozenset({ReachItem(BEHIND)}))


@pytest.mark.parametrize("source", ["fd01::5", "fd03:0:0:1::1", "fd01::9"], ids=["other guest", "subnet", "unknown"])
def test_nobody_else_crosses_whatever_the_rules_say(source):
    assert not crosses(source, "fd02::1", rules=f"allow: [{{from: tag:guest, to: '{LAB}'}}]")
