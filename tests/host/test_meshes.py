"""The inputs of a host's plan, from the messages about its meshes."""

from ipaddress import IPv4Interface, IPv4Network, IPv6Network

import pytest

from actors.host.meshes import HostMeshes
from smeg import messages as m
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model.addressing import ipv4
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device
from smeg.model.host_setup.host_plan import Filter, HostSettings
from smeg.model.routes import withheld_offers
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import MeshPolicy, RoutePolicy
from smeg.util.replacing import replace
from tests.helpers.odd_annexes import MeshWithLiar

HOME = "a" * 32
OTHER = NodeKey(bytes(32))
ACCEPTING = RoutePolicy(general=MeshPolicy(accept_defaults=True))
READY = m.InterfaceReady(HOME, "smeg-home", "kernel", 51820, former_interface="smeg-home-1")
ADDRESS = IPv4Interface("10.7.0.1/16")
WITH_EXIT = m.RoutesChanged(HOME, (Route(DEFAULT_ROUTE, OTHER),), (), (Route(ipv4.ALL_IPV4, OTHER),), ADDRESS)
WITHOUT_EXIT = m.RoutesChanged(HOME, (), address=ADDRESS)


def test_the_command_keeps_traffic_in_at_once_and_the_configuration_from_the_first_exit_on() -> None:
    commanded = HostMeshes(HostSettings(ACCEPTING, ExitOverride(use=True)), had_kill_switch=False)
    configured = HostMeshes(HostSettings(ACCEPTING), had_kill_switch=False)
    assert (commanded.has_kill_switch, commanded.awaits_exit(), configured.has_kill_switch) == (True, True, False)
    for meshes, blocked in ((commanded, "Traffic"), (configured, "IPv6 traffic")):
        meshes.handle(READY)
        meshes.handle(WITH_EXIT)
        assert (meshes.has_kill_switch, meshes.awaits_exit(), meshes.blocked_problem()) == (True, False, None)
        meshes.handle(WITHOUT_EXIT)
        problem = meshes.blocked_problem()
        assert problem is not None
        assert problem.message.startswith(f"{blocked} to the internet is blocked")
        meshes.handle(m.HostConfigured(HostSettings()))
        assert (meshes.has_kill_switch, meshes.blocked_problem()) == (False, None)


@pytest.mark.parametrize(
    ("has_device", "local_names", "is_named"), [(True, False, True), (False, False, False), (True, True, False)]
)
def test_a_peer_without_its_exit_says_that_the_queries_of_its_devices_are_blocked(has_device, local_names, is_named):
    meshes = HostMeshes(HostSettings(ACCEPTING, ExitOverride(use=True, local_names=local_names)), had_kill_switch=False)
    phone = Device("phone", bytes(range(32)), NEVER, DeviceDetails(bytes(range(32))))
    for message in (READY, m.DevicesServed(HOME, (phone,) if has_device else ()), WITH_EXIT, WITHOUT_EXIT):
        meshes.handle(message)
    assert ("DNS queries of this peer's devices" in meshes.blocked_problem().message) is is_named


def test_the_block_of_an_earlier_daemon_stays_only_while_an_exit_is_wanted() -> None:
    assert HostMeshes(HostSettings(ACCEPTING), had_kill_switch=True).has_kill_switch
    assert not HostMeshes(HostSettings(), had_kill_switch=True).has_kill_switch


def test_an_interface_is_known_when_all_its_inputs_have_come() -> None:
    meshes = HostMeshes(HostSettings(), had_kill_switch=False)
    rules = (m.FilterWanted(HOME, "smeg-home", each) for each in (None, Filter("")))
    for message in (WITHOUT_EXIT, m.DevicesServed(HOME, ()), READY, m.ForwardingNeeded(HOME, False), *rules):
        assert not meshes.has_inputs_for(["smeg-home", "smeg-home-1"])
        meshes.handle(message)
    assert meshes.has_inputs_for(["smeg-home", "smeg-home-1"])
    assert not meshes.has_inputs_for(["smeg-work"])


def test_routes_are_sorted_into_shared_networks_and_other_meshes() -> None:
    def route(prefix: str, overlay: bool = False) -> Route:
        return Route(IPv6Network(prefix), OTHER, overlay)

    exits = (route("::/0"), route("2000::/4"), route("3000::/4"))
    routes = (*exits, route("2001:db8::/49"), route("2001:db8:0:8000::/49"), route("fd0c::/69", overlay=True))
    meshes = HostMeshes(HostSettings(), had_kill_switch=False)
    meshes.handle(READY)
    meshes.handle(m.RoutesChanged(HOME, routes, address=ADDRESS, beyond=(IPv4Network("192.168.1.0/24"),)))
    (mesh,) = meshes.on_host()
    assert list(map(str, (*mesh.remote_subnets, *mesh.bridged))) == ["192.168.1.0/24", "2001:db8::/48", "fd0c::/64"]


@pytest.mark.slow_variations
@pytest.mark.parametrize(("accepting_in", "is_blocked"), [("demo", True), ("work", False)])
def test_an_exit_that_cannot_be_set_up_blocks_the_hosts_that_would_use_it(accepting_in, is_blocked) -> None:
    world = MeshWithLiar()
    world.publish(withheld_offers.LABEL, withheld_offers.body({DEFAULT_ROUTE: "it does not forward"}))
    view = world.victim.dashboard.find("demo")
    meshes = HostMeshes(HostSettings(RoutePolicy(meshes={accepting_in: ACCEPTING.general})), had_kill_switch=False)
    for message in (view.snapshot, view.started):
        meshes.handle(message)
    assert meshes.has_kill_switch is is_blocked


def test_a_member_that_is_named_after_the_id_of_the_chosen_exit_does_not_turn_the_kill_switch_on() -> None:
    world = MeshWithLiar()
    world.publish(withheld_offers.LABEL, withheld_offers.body({DEFAULT_ROUTE: "it does not forward"}))
    view = world.victim.dashboard.find("demo")
    liar = view.table[world.liar.key]
    for chosen, is_blocked in ((world.liar.key, True), (world.victim.key, False)):
        prefix = node_id(chosen)[:12]
        members = view.table.change({liar.key: replace(liar, record=replace(liar.record, name=prefix))})
        policy = RoutePolicy(general=MeshPolicy(accept_defaults=True, exit=prefix))
        meshes = HostMeshes(HostSettings(policy), had_kill_switch=False)
        for message in (replace(view.snapshot, facts=replace(view.facts, members=members)), view.started):
            meshes.handle(message)
        assert meshes.has_kill_switch is is_blocked


def test_only_an_added_device_awaits_its_route_and_not_one_at_the_start_or_in_a_failover() -> None:
    phone, tablet = (Device(name, name.encode().ljust(32), NEVER) for name in ("phone", "tablet"))
    meshes = HostMeshes(HostSettings(), had_kill_switch=False)
    at_start = READY, WITHOUT_EXIT, m.ForwardingNeeded(HOME, False), m.FilterWanted(HOME, "smeg-home", Filter(""))
    for message in at_start:
        meshes.handle(message)
    for message, awaits in (
        (m.DevicesServed(HOME, (phone,)), False),
        (m.DevicesServed(HOME, (phone, tablet)), True),
        (WITHOUT_EXIT, False),
        (m.DevicesServed(HOME, (phone, tablet), standby={phone.wireguard: 1}), False),
        (m.DevicesServed(HOME, (phone,)), False),
    ):
        meshes.handle(message)
        assert meshes.has_new_device is awaits, message
