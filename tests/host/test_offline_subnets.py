"""Which subnets stay routed into a mesh without a router. `tests/daemons/test_offline_subnets.py` sends the packets."""

from ipaddress import IPv4Network, ip_address

from smeg.model.host_setup.kernel_routing import FLOATING_METRIC, ListedRoute, Network
from smeg.util.replacing import replace
from tests.host.hosts import FAR_LAN, FAR_LAN_6, HOME, INSIDE, LAN, LAN_6, UPLINK, WORK, Case


def offering(*subnets: Network) -> Case:
    return Case(meshes=(replace(HOME, offered_subnets=subnets),))


def floating(case: Case) -> set[Network]:
    return {route.prefix for route in case.plan().routes if route.metric == FLOATING_METRIC}


def test_a_subnet_keeps_its_floating_route_even_if_the_lan_covers_it_or_is_a_part_of_it() -> None:
    for subnets in ({LAN, LAN_6}, {LAN.supernet(), LAN_6.supernet()}):
        assert floating(offering(*subnets)) == subnets


def test_a_link_without_a_carrier_is_no_local_network() -> None:
    layout, _ = offering(LAN.supernet()).with_facts(links=(UPLINK, replace(INSIDE, has_carrier=False))).planned()
    assert LAN not in layout.networks()["local"]  # Otherwise the packets of containers would take the default route.


def test_a_clash_keeps_the_network_of_the_mesh_and_its_subnets_off_the_default_route() -> None:
    home = replace(HOME, offered_subnets=(FAR_LAN,), remote_subnets=(FAR_LAN,), served=(FAR_LAN,))
    plan = Case(meshes=(home,)).with_facts(ipv4_routes=(IPv4Network("10.7.250.0/24"),)).plan()
    assert {(each.prefix, each.kind) for each in plan.routes} == {
        (FAR_LAN, "unreachable"),
        (HOME.address.network, "unreachable"),
    }


def test_a_clash_of_two_meshes_leaves_the_network_to_the_first() -> None:
    second = replace(WORK, address=HOME.address, offered_subnets=(IPv4Network("10.7.130.0/24"), FAR_LAN))
    layout, _ = Case(meshes=(HOME, second)).planned()
    assert layout.offline == [FAR_LAN]


def test_only_narrow_routes_of_the_host_are_exempt_from_the_second_layer() -> None:
    narrow = ListedRoute(IPv4Network("192.168.7.128/25"), "tailscale0", table=52)
    routes = (narrow, ListedRoute(IPv4Network("128.0.0.0/1"), "tun0"), ListedRoute(FAR_LAN, "smeg-home", is_own=True))
    layout, _ = offering(FAR_LAN, FAR_LAN_6).with_facts(routes=routes).planned()
    assert layout.own_routes == [narrow.prefix]


def test_a_floating_route_does_not_hide_the_router_of_a_wider_subnet_in_another_mesh() -> None:
    wider = FAR_LAN.supernet()
    work = replace(WORK, offered_subnets=(wider,), remote_subnets=(wider,), served=(wider,))
    case = Case(meshes=(replace(HOME, offered_subnets=(FAR_LAN,)), work))

    layout, _ = case.planned()
    assert floating(case) == {wider}
    assert not layout.offline


def test_a_gateway_or_dns_server_in_an_offline_subnet_keeps_its_route() -> None:
    server = ip_address("192.168.7.53")
    plan = offering(FAR_LAN).with_facts(servers=(server,)).plan()
    assert any(rule.destination == f"{server}/32" for rule in plan.rules)
