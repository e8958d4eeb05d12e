"""The signed entry is the only permission for a service's address, so a service ends only when an admin ends it."""

import random
from ipaddress import IPv4Network

import pytest

from actors.control.reports.routes.shares import require_room_for_share
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import mapped
from smeg.model.provider_states import ADDRESS_TAKEN, provider_states
from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.routes.shares import MAX_SHARES, Share
from smeg.model.service_permissions import share_of
from smeg.model.settings.service_addresses import MAX_PROVIDERS
from smeg.util.replacing import replace
from tests.mesh.admin.services import LAN, UNCHECKED, facts, offering, remove, serve
from tests.mesh.admins_world import MESH, AdminsWorld, Member
from tests.mesh.worlds import refusal


def certified(viewer: Member, host: Member) -> tuple:
    return facts(viewer).members[host.key].certified.grant.prefixes


def test_no_certificate_or_restriction_changes_with_a_service() -> None:
    world = AdminsWorld(1, hosts=2, admins=1)
    admin, provider = world.hosts
    before = facts(admin).members[provider.key]
    serve(admin, "wiki", provider.name, ports=UNCHECKED)
    assert offering(admin) == {"wiki": {provider.name}}
    remove(admin, "wiki")
    after = facts(admin).members[provider.key]
    assert (after.certified, after.restriction) == (before.certified, before.restriction)


def test_no_certificate_allows_the_address_of_a_service() -> None:
    world = AdminsWorld(2, hosts=3, admins=1)
    admin, provider, other = world.hosts
    admin.do("grant", node=other.name, prefixes=["0.0.0.0/0"])
    serve(admin, "wiki", provider.name, ports=UNCHECKED)
    known = facts(admin)
    offer = share_of(known.settings.service_addresses["wiki"])
    mapped_to_it = Share(IPv4Network("192.168.1.5/32"), "office", offer.network)

    def allowed(host: Member) -> list[Share]:
        shares = (offer, replace(offer, site="office"), Share(offer.network, "wiki"), mapped_to_it, Share(LAN, "a"))
        return [each for each in shares if facts(admin).service_permissions.may_share(known.members[host.key], each)]

    assert (allowed(provider), allowed(other)) == ([offer], [Share(LAN, "a")])
    remove(admin, "wiki")
    assert offer not in allowed(other)


@pytest.mark.slow
def test_a_copy_from_1_9_stays_in_the_certificate_and_is_hidden() -> None:
    world = AdminsWorld(3, hosts=2, admins=1)
    admin, provider = world.hosts
    copy = IPv4Network(serve(admin, "wiki", provider.name, ports=UNCHECKED)["address"])
    admin.do("grant", node=provider.name, prefixes=[str(copy), str(LAN), "10.0.0.1/32"])
    world.run(3.0)
    assert admin.do("grant", node=provider.name, prefixes=[str(LAN)], revoke=True)["prefixes"] == ["10.0.0.1/32"]
    provider.do("rotate-key")
    world.run(10.0)
    remove(admin, "wiki")
    assert mapped(copy) in certified(admin, provider)
    rights = {row["name"]: row["rights"]["prefixes"] for row in admin.dashboard.members(MESH)["members"]}
    assert rights[provider.name] == ["10.0.0.1/32"]
    (renewal,) = (row["detail"] for row in admin.do("history")["entries"] if row["what"] == "changed")
    assert "10.0.0.1/32" in renewal
    assert str(copy) not in renewal


@pytest.mark.slow_variations
@pytest.mark.parametrize(
    ("command", "arguments"),
    [
        ("remove-name", {"name": "wiki"}),
        ("add-service-address", {"name": "wiki", "providers": ["host1"], "ports": UNCHECKED, "replace": True}),
        ("grant", {"node": "host2", "prefixes": [str(LAN)], "revoke": True}),
        ("grant", {"node": "host2", "exit": True, "tags": ["web"]}),
    ],
)
def test_a_command_that_cannot_be_saved_changes_nothing(command: str, arguments: dict) -> None:
    world = AdminsWorld(5, hosts=2, admins=1)
    admin, provider = world.hosts
    admin.do("grant", node=provider.name, prefixes=[str(LAN)])
    serve(admin, "wiki", provider.name, ports=UNCHECKED)
    before = facts(admin).members[provider.key].certified

    admin.disk.is_full = True
    assert "completes" not in refusal(admin, command, **arguments).hint
    admin.disk.is_full = False
    world.run(20.0)
    assert offering(admin) == {"wiki": {provider.name}}
    assert facts(admin).members[provider.key].certified == before


@pytest.mark.slow
def test_a_service_has_as_many_providers_as_the_limit_says() -> None:
    world = AdminsWorld(6, hosts=MAX_PROVIDERS, admins=1)
    names = {host.name for host in world.hosts}
    serve(world.hosts[0], "wiki", *sorted(names), ports=UNCHECKED)
    world.run(5.0)
    assert offering(world.hosts[-1]) == {"wiki": names}


def test_share_is_refused_where_it_would_take_the_room_of_a_service() -> None:
    world = AdminsWorld(7, hosts=1, admins=1)
    (host,) = world.hosts
    shares = tuple(Share(IPv4Network(f"192.168.{number}.0/24"), "office") for number in range(MAX_SHARES - 2))
    host.kill()
    host.start(routes=RoutePolicy(shares=shares))
    world.run(5.0)

    def check(network: str) -> None:
        require_room_for_share(host.dashboard.find(MESH), host.key, host.dashboard.policy, network)

    serve(host, "wiki", host.name, ports=UNCHECKED)
    check("172.16.0.0/24")

    serve(host, "shop", host.name, ports=UNCHECKED)
    with pytest.raises(LocalError, match="shared subnets and services"):
        check("172.16.0.0/24")
    for needs_no_room in ("192.168.0.0/24", "2001:db8::/64"):
        check(needs_no_room)


def _take_random_step(world: AdminsWorld, draw: random.Random) -> None:
    admin = draw.choice(world.hosts[:2])
    name = draw.choice(("wiki", "git", "chat", "pay76"))  # `wiki` and `pay76` hash to one address.
    node = draw.choice(world.hosts[2:]).name
    match draw.choice(("serve", "serve", "serve", "grant", "revoke", "remove", "partition")):
        case "serve":
            providers = [host.name for host in draw.sample(world.hosts[1:], draw.randint(1, 2))]
            serve(admin, name, *providers, ports=UNCHECKED, replace=True)
        case "grant" | "revoke" as verb:
            permission = draw.choice(({"exit": True}, {"prefixes": [str(LAN)]}, {"prefixes": ["10.0.0.0/8"]}))
            admin.do("grant", node=node, revoke=verb == "revoke", **permission)
        case "remove" if name in facts(admin).settings.service_addresses:
            remove(admin, name)
        case "partition":
            world.cut_off(*draw.sample(world.hosts, draw.randint(0, 2)))
    world.run(draw.uniform(0.0, 5.0))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_whatever_two_admins_do_every_defined_service_is_served(seed: int) -> None:
    draw = random.Random(seed)
    world = AdminsWorld(seed, hosts=4)
    world.cut_off(world.hosts[1], draw.choice(world.hosts[2:]))
    for _ in range(20):
        _take_random_step(world, draw)
    world.heal()

    services = facts(world.hosts[0]).settings.service_addresses
    assert services
    for host in world.hosts:
        assert facts(host).settings.service_addresses == services
        routes = {route.prefix: route.via for route in host.dashboard.find(MESH).routes.ipv4}
        served = set()
        for name, states in provider_states(facts(host), failed=()).items():
            service = services[name]
            if all(each.reason == ADDRESS_TAKEN for each in states):
                continue
            assert {each.state for each in states} == {"healthy"}
            assert routes.get(mapped(service.network), host.key) in service.providers
            served.add(service.address)
        assert served == {service.address for service in services.values()}


@pytest.mark.slow
def test_a_grant_of_the_address_of_a_service_says_that_it_has_no_effect() -> None:
    admin, provider, other = AdminsWorld(2, hosts=3, admins=1).hosts
    serve(admin, "wiki", provider.name, ports=UNCHECKED)
    address = facts(admin).settings.service_addresses["wiki"].network
    (warning,) = admin.do("grant", node=other.name, prefixes=[str(address)])["warnings"]
    assert "`smeg-cli name add demo wiki --served-by host3 --replace`" in warning["hint"]
