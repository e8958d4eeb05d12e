"""Which subnets stay routed into a mesh without a router. `tests/daemons/test_offline_subnets.py` sends the packets."""

from ipaddress import IPv4Network, ip_address

from smeg.model.host_setup.kernel_routing import FLOATING_METRIC, Network
from smeg.util.replacing import replace
from tests.host.hosts import CONTAINERS, FAR_LAN, FAR_LAN_6, HOME, INSIDE, LAN, LAN_6, UPLINK, WORK, Case


def offering(*subnets: Network) -> Case:
    return Case(meshes=(replace(HOME, offered_subnets=subnets),))


def floating(case: Case) -> set[Network]:
    return {route.prefix for route in case.plan().routes if route.metric == FLOATING_METRIC}


def test_a_host_whose_lan_is_a_part_of_an_offline_subnet_uses_its_own_routes() -> None:
    case = offering(LAN.supernet(), LAN_6.supernet(), FAR_LAN, FAR_LAN_6)
    assert floating(case) == {FAR_LAN, FAR_LAN_6}


def test_a_subnet_that_the_lan_covers_keeps_its_floating_route() -> None:
    assert floating(offering(LAN, LAN_6)) == {LAN, LAN_6}


def test_a_link_without_a_carrier_does_not_put_the_host_into_a_subnet() -> None:
    wide = {LAN.supernet(), LAN_6.supernet()}
    case = offering(*wide).with_facts(links=(UPLINK, replace(INSIDE, has_carrier=False)))

    layout, _ = case.planned()
    assert floating(case) == wide
    assert LAN not in layout.networks()["local"]  # Otherwise the packets of containers would take the default route.


def test_a_bridge_of_containers_does_not_put_the_host_into_a_subnet() -> None:
    wide = IPv4Network("172.16.0.0/12")
    assert floating(offering(wide).with_facts(links=(UPLINK, CONTAINERS))) == {wide}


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
