"""The networks for a device's config file, and the reasons why a device needs a new one."""

from ipaddress import IPv4Network, IPv6Network

import pytest

from actors.control.reports.members.device_files import DeviceFiles
from actors.control.reports.shared.mesh_view import MeshView
from smeg.commands.devices import SECOND_DNS_REASON
from smeg.documents.addresses import overlay_prefix
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device
from smeg.model.devices.files import FileInputs, FileOptions
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.routes.shares import Share
from smeg.model.settings import reaches
from smeg.model.settings.merged_state import NO_CLOCK, MergedState
from smeg.model.settings.owners import GUEST, owner_tag
from smeg.model.settings.reaches import ReachItem
from smeg.model.settings.tags import device_setting_name, device_value
from tests.control.route_views import views
from tests.helpers.builders import MadeMesh, grant
from tests.routing_table.routed_meshes import BRIDGE, Meshes

KEY = bytes(range(32))
LAB, WIDE = "fd12:3456::/48", "10.0.0.0/8"


def phone(*networks: object, uses_exit: bool = False, **options: tuple[str, ...]) -> Device:
    chosen = FileOptions(networks=options.get("chosen", ()), endpoint="home.test", dns=options.get("dns", ()))
    file = FileInputs("a.smeg", tuple(map(str, networks)), options=chosen)
    return Device("phone", KEY, NEVER, DeviceDetails(KEY, exit=uses_exit, file=file))


def mesh_with(policy: RoutePolicy) -> Meshes:
    """The mesh `a` has the device's peer, another member, and a router with this policy, which is also in `b`."""
    world = Meshes("a", "b")
    world.add("peer", "a")
    world.add("other", "a")
    world.add("router", "ab", policy, grant(prefixes=("::/0",), exit_allowed=True))
    world.settle()
    return world


def own(world: Meshes) -> IPv6Network:
    return overlay_prefix(world["a"].id)


def reasons(world: Meshes, device: Device, judge: str = "peer") -> list[str]:
    daemon = world.daemons[judge]
    files = DeviceFiles(views(world, daemon)[world["a"].id], daemon.key, "smeg")
    return files.stale_reasons(world.daemons["peer"].key, device, has_ipv4=True)


def no_route(network: object) -> list[str]:
    return [f"its file has no route to {network}"]


def test_a_file_of_release_1_3_is_judged_although_its_peer_has_just_left_the_member_table() -> None:
    """The members and the devices arrive in separate snapshots, so a device can be listed longer than its peer."""
    mesh = MadeMesh("home")
    judge, peer = mesh.founder("own", 1), mesh.founder("peer", 2)
    device = Device("phone", KEY, NEVER, DeviceDetails(KEY, file=FileInputs(options=None)))
    files = DeviceFiles(MeshView(mesh.id, "home"), judge.key, "smeg")
    assert files.stale_reasons(peer.key, device, has_ipv4=True) == [SECOND_DNS_REASON]


def test_only_a_file_of_1_9_with_the_default_dns_and_a_split_tunnel_may_have_a_second_server() -> None:
    world = mesh_with(RoutePolicy())
    assert reasons(world, phone()) == [SECOND_DNS_REASON]
    for device in (phone(own(world)), phone("fd00::/8"), phone(dns=("mesh",)), phone(uses_exit=True)):
        assert reasons(world, device) == []


@pytest.mark.parametrize("judge", ["peer", "other", "router"])
def test_a_bridge_needs_a_new_file_unless_the_file_routes_all_meshes(judge: str) -> None:
    world = mesh_with(BRIDGE)
    bridged = overlay_prefix(world["b"].id)
    assert reasons(world, phone(own(world)), judge) == no_route(bridged)
    assert reasons(world, phone(dns=("mesh",), chosen=("ranges",)), judge) == no_route(bridged)
    for device in (phone(own(world), bridged), phone("fd00::/8"), phone(dns=("mesh",))):
        assert reasons(world, device, judge) == []


def test_a_bridge_counts_if_the_peer_is_in_both_meshes_without_bridging_them() -> None:
    world = Meshes("a", "b")
    world.add("peer", "ab")
    world.add("router", "ab", BRIDGE)
    world.settle()
    assert reasons(world, phone(own(world))) == no_route(overlay_prefix(world["b"].id))


def test_a_bridge_counts_while_it_is_offline() -> None:
    world = mesh_with(BRIDGE)
    world.daemons["router"].alive = False
    world.settle()
    assert reasons(world, phone(own(world))) == no_route(overlay_prefix(world["b"].id))


@pytest.mark.parametrize("judge", ["peer", "router"])
def test_a_private_ipv6_subnet_needs_a_new_file_and_an_exit_does_not(judge: str) -> None:
    world = mesh_with(RoutePolicy(behind=frozenset({IPv6Network(LAB), DEFAULT_ROUTE}), shard_bits=2))
    assert reasons(world, phone(own(world)), judge) == no_route(LAB)


def test_a_subnet_that_contains_the_meshs_network_belongs_in_a_file() -> None:
    world = mesh_with(RoutePolicy(shares=(Share(IPv4Network(WIDE), "office"),)))
    assert reasons(world, phone(own(world))) == no_route(WIDE)


@pytest.mark.slow_variations
@pytest.mark.parametrize(
    ("destination", "missing"),
    [
        ("tag:web", ""),
        (LAB, LAB),
        ("10.0.3.0/24", "10.0.3.0/24"),
        ("site:office", f"{WIDE}, {LAB}"),
        ("all", f"{WIDE}, {LAB}"),
    ],
)
def test_a_guest_needs_a_new_file_only_for_her_reach(destination: str, missing: str) -> None:
    world = mesh_with(RoutePolicy(behind=frozenset({IPv6Network(LAB)}), shares=(Share(IPv4Network(WIDE), "office"),)))
    device, owner = phone(own(world)), owner_tag("priya")
    tags = MergedState(device_setting_name(world.daemons["peer"].key, device), (), (), NO_CLOCK)
    reach = MergedState(reaches.setting_name(owner), (), (), NO_CLOCK)
    world._sign("a", tags.name, device_value(device, tags, frozenset({GUEST, owner})))
    world._sign("a", reach.name, reaches.next_value(reach, [ReachItem(destination)]))
    assert reasons(world, device) == (no_route(missing) if missing else [])
