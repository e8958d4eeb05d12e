"""Computes the addresses, internet egress and source NAT of the devices (such as phones) that connect to this host.

| The host | The traffic and the DNS queries of a device with `--exit` |
|---|---|
| uses an exit node | use that exit node, and are blocked while it is unavailable |
| is an exit node, and uses none | leave directly; also while its own exit is paused, or is down with `--or-direct` |
| neither | are blocked |

A `Layout` has the host's settings and meshes. `DEFAULT_ROUTE` (`::/0`) stands for its service as an exit node.
"""

from collections.abc import Collection, Iterator
from ipaddress import IPv4Network

from actors.host.forwarding import forwards
from actors.host.layout import Layout
from smeg import messages as m
from smeg.documents.addresses import host_prefix, overlay_address
from smeg.errors import Problem
from smeg.model.addressing.ipv4 import exported_device_network, last_quarter, unmapped
from smeg.model.devices.device_list import Device
from smeg.model.devices.numbers import address_in_file
from smeg.model.host_setup.forwarding import Mode
from smeg.model.host_setup.host_plan import MeshOnHost
from smeg.model.host_setup.kernel_routing import Network
from smeg.model.host_setup.nft_text import collapsed
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.problems.exits import DEVICE_EXIT_BLOCKED
from smeg.problems.kind import DEFAULT_REMEDY
from smeg.problems.names import DEVICE_DNS_UNUSABLE
from smeg.problems.nftables import NftError, nft_remedy
from smeg.util.replacing import replace


def with_devices(mesh: MeshOnHost, devices: Collection[Device]) -> MeshOnHost:
    """Add the devices' addresses to `mesh`. Devices from `export --static` have no settings (`details`)."""
    routed = frozenset(mesh.routed_devices)

    def addresses(device: Device) -> Iterator[Network]:
        yield host_prefix(overlay_address(mesh.id, device.wireguard))
        ipv4 = address_in_file(device)
        # Another peer may have written the device's config file, so its address counts only if the mesh routes it.
        if ipv4 is not None:
            network = IPv4Network(int(ipv4))
            if network in routed:
                yield network

    def addresses_of_all(chosen: Collection[Device]) -> tuple[Network, ...]:
        return tuple(address for device in chosen for address in addresses(device))

    with_details = [device for device in devices if device.details]
    with_exit = [device for device in devices if device.details and device.details.exit]
    # This host's owner has not added these. `primary_peer` is set only if it is another peer.
    foreign = [device for device in with_exit if device.primary_peer or (device.details and device.details.remote)]
    return replace(
        mesh,
        devices=addresses_of_all(with_details),
        exit_devices=addresses_of_all(with_exit),
        foreign_devices=addresses_of_all(foreign),
    )


def with_ipv4_numbering(mesh: MeshOnHost, devices: Collection[Device], routing: m.RoutesChanged | None) -> MeshOnHost:
    """Set the devices' IPv4 network: the last quarter of the mesh's, or a separate one for `export --static`."""
    if not devices:
        return replace(mesh, device_network=None, routed_devices=())

    has_static_export = any(device.details is None for device in devices)
    if has_static_export or mesh.address is None:
        network = exported_device_network(mesh.id)
    else:
        network = last_quarter(mesh.address.network)
    mesh = replace(mesh, device_network=network)
    if routing is None:
        return mesh
    routed_devices = map(unmapped, sorted(routing.device_ipv4.values()))
    return replace(mesh, routed_devices=tuple(routed_devices))


def may_use_other_mesh_exit(layout: Layout, mesh: MeshOnHost) -> bool:
    """Whether devices that other machines added to `mesh` may use this host's exit node in another mesh."""
    return layout.is_exit and DEFAULT_ROUTE not in mesh.forbidden


def device_services(layout: Layout, mesh: MeshOnHost, problem: Problem | None = None) -> m.DeviceServices:
    """How the devices of `mesh` reach the internet. `problem`: why their DNS queries fail."""
    uses_exit = layout.ipv4_uses_exit
    may_be_exit = DEFAULT_ROUTE not in mesh.forbidden  # The certificate or `exportRoutes` can forbid it in this mesh.
    exit_interface = ""
    if uses_exit:
        exit_interface = next((each.interface for each in layout.meshes if each.has_ipv4_exit), "")

    falls_back_to_direct = layout.settings.exit.or_direct and not exit_interface
    is_direct = layout.is_exit and may_be_exit and (falls_back_to_direct or not uses_exit)
    forwards_ipv6 = layout.settings.forwarding is not Mode.NONE or forwards(layout.facts.sysctls, mesh.interface, 6)
    can_fail_over = layout.facts.can_rewrite_packets
    is_ready = problem is None and mesh.answers_dns
    ready = frozenset((*mesh.devices, *layout.confined) if is_ready else ())
    return m.DeviceServices(
        mesh.id, exit_interface, is_direct, may_be_exit, problem, forwards_ipv6, can_fail_over, ready
    )


def blocked_problem(layout: Layout) -> Problem | None:
    for mesh in layout.meshes:
        if not mesh.exit_devices:
            continue
        blocked = _why_blocked(layout, mesh)
        if blocked:
            why, remedy = blocked
            message = f"devices that use this peer as an exit node reach the mesh, but not the internet: {why}"
            return DEVICE_EXIT_BLOCKED.problem(message, remedy)
    return None


def _why_blocked(layout: Layout, mesh: MeshOnHost) -> tuple[str, str] | None:
    """Why the devices have no internet access, and the hint's key; None if they have."""
    egress = device_services(layout, mesh)
    is_in_other_mesh = egress.exit_interface not in ("", mesh.interface)
    if mesh.foreign_devices and is_in_other_mesh and not may_use_other_mesh_exit(layout, mesh):
        return "they were added on another machine, and this host's exit node is in another mesh", "only_backup_peer"
    if egress.is_direct or egress.exit_interface:
        return None
    if layout.ipv4_uses_exit:
        return "this host's exit node is unavailable", "gone"
    if layout.settings.exit.paused_until:
        return "this host's use of an exit node is paused", "paused"
    return "this host neither is an exit node nor uses one", DEFAULT_REMEDY


def device_dns_problem(table_error: NftError) -> Problem:
    message = f"this peer cannot answer the DNS queries of devices, because nftables rejected a table: {table_error}"
    return DEVICE_DNS_UNUSABLE.problem(message, nft_remedy(table_error))


def skip_device_nat(mesh: MeshOnHost) -> str:
    """Skip masquerading for devices: an exit node in the same mesh knows them, and applies the access rules."""
    return f'saddr @exit_devices iifname "{mesh.interface}" oifname "{mesh.interface}" accept'


def masquerade_devices(mesh: MeshOnHost) -> Iterator[str]:
    """Masquerade the devices whose IPv4 addresses the mesh does not route, such as those from `export --static`."""
    within_mesh = f'iifname "{mesh.interface}" oifname "{mesh.interface}"'
    routed_devices = ", ".join(map(str, collapsed(mesh.routed_devices, 4)))
    if routed_devices:
        yield f"ip saddr {{ {routed_devices} }} {within_mesh} accept"
    yield f"ip saddr {mesh.device_network} {within_mesh} masquerade"
