"""Whether new rules would end a connection to the member `web`."""

from ipaddress import ip_network

import pytest

from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.lockout import Incoming, would_block
from smeg.acl.signed_rules import NO_RULES, check
from smeg.util.replacing import replace
from tests.acl.entities import ADA, BO, EXIT, PHONE, SHARED, WEB, key

ENTITIES = (
    replace(ADA, networks=(*ADA.networks, ip_network("10.77.0.1"))),
    replace(WEB, networks=(*WEB.networks, ip_network("10.77.0.4"))),
    *(BO, PHONE, SHARED, EXIT),
)

OPEN = EffectiveRules(NO_RULES)


def signed(rule):
    checked = check(f"allow: [{rule}]", ENTITIES, {})
    assert not checked.mistakes
    return checked.signed


@pytest.mark.parametrize(
    ("client", "server", "keeping"),
    [
        ("fd53::1", "fd53::4", "from: ada, to: web"),
        ("10.77.0.1", "10.77.0.4", "from: ada, to: tag:server"),
        ("::ffff:10.77.0.1", "::ffff:10.77.0.4", "from: all"),
        ("fd53::5", "fd53::4", "from: phone, to: web"),
        ("10.77.0.1", "192.168.1.2", "from: ada, to: site:office"),
        ("fd99::1", "fd53::4", "from: 'fd99::/64', to: web"),
    ],
)
def test_a_connection_through_the_mesh_ends_unless_a_rule_allows_its_port(client, server, keeping):
    def is_ended(rule):
        return would_block(
            Incoming.between(client, server, 2222), key("web"), OPEN, EffectiveRules(signed(rule)), ENTITIES
        )

    assert not is_ended(f"{{{keeping}, ports: 2222}}")
    assert is_ended(f"{{{keeping}, ports: [22, 2222/udp]}}")
    assert is_ended("{from: bo}")


@pytest.mark.parametrize(
    ("client", "server"),
    [
        ("::1", "::1"),
        ("127.0.0.1", "127.0.0.1"),
        ("fe80::1%eth0", "fe80::2%eth0"),
        ("fd53::4", "fd53::4"),
        ("fd53::1", "fd53::2"),
        ("192.168.1.9", "192.168.1.2"),
        ("192.168.5.9", "192.168.1.2"),
        ("9.9.9.9", "192.168.1.2"),
        ("9.9.9.9", "8.8.8.8"),
        ("2620:fe::9", "2620:fe::fe"),
    ],
)
def test_a_connection_that_this_node_does_not_filter_stays(client, server):
    assert not would_block(
        Incoming.between(client, server, 22), key("web"), OPEN, EffectiveRules(signed("{from: bo}")), ENTITIES
    )
