"""Stands in for the host's routing table and resolver under userspace networking: finds the mesh for a destination."""

from collections.abc import Iterable, Iterator
from ipaddress import IPv4Address, IPv4Network, IPv6Address

from actors.userspace.mailbox import Inbox
from smeg import messages as m
from smeg.dns.named_mesh import NamedMesh
from smeg.dns.zone import Zone
from smeg.util.prefixes import Network

Address = IPv4Address | IPv6Address
Destinations = list[tuple[str, Address]]
"""The interfaces and addresses to try in turn."""


class UserspaceRoutes:
    """Follows the running meshes, and maps addresses and names to their interfaces. `zone` is the DNS suffix."""

    def __init__(self, zone: str) -> None:
        self._zone = Zone((), tuple(zone.split(".")))
        self._interfaces: dict[str, m.InterfaceReady] = {}
        self._ipv4_mtus: dict[str, tuple[tuple[IPv4Network, int], ...]] = {}

    def update(self, message: Inbox) -> None:
        if isinstance(message, m.ZoneUpdate):
            self._zone.update(message)
        match message:
            case m.InterfaceReady(mesh):
                self._interfaces[mesh] = message
            case m.Ipv4MtusChanged(mesh, mtus):
                self._ipv4_mtus[mesh] = mtus
            case m.MeshStopped(mesh):
                self._interfaces.pop(mesh, None)
                self._ipv4_mtus.pop(mesh, None)

    def ipv4(self) -> Iterator[tuple[str, tuple[Address, ...], tuple[tuple[IPv4Network, int], ...]]]:
        """For each interface, its IPv4 address if it has one, and the low path MTUs."""
        for mesh in self._zone.started.values():
            yield mesh.interface, mesh.own_addresses[1:], self._ipv4_mtus.get(mesh.id, ())

    def present_interface(self, name: str) -> str:
        """The interface whose access rules apply. It differs for the one with the key from before a rotation."""
        return next((each.interface for each in self._interfaces.values() if each.former_interface == name), name)

    def is_member(self, address: Address) -> bool:
        """Whether a member or a device has this address."""
        return any(_is_inside(mesh, address) and mesh.labels_at(address) for mesh in self._zone.started.values())

    def by_address(self, addresses: Iterable[Address]) -> Destinations:
        """A mesh's own networks come before another mesh's routes. Addresses outside all meshes are left out."""
        meshes = [mesh for _, mesh in sorted(self._zone.started.items())]  # As with a TUN interface.
        found: Destinations = []
        for address in addresses:
            mesh = _mesh_for(address, meshes)
            if mesh is not None:
                found.append((mesh.interface, address))
        return found

    def offers_with(self, addresses: Iterable[Address]) -> list[Network]:
        """The shared subnets and bridged meshes that contain any of these addresses, even those without a router."""
        meshes = self._zone.started.values()
        return [network for address in addresses for mesh in meshes for network in mesh.routing.offers_with(address)]

    def is_in_zone(self, host: str) -> bool:
        """Whether a name is below the meshes' DNS suffix, even if this node has left that mesh."""
        name = host.lower().removesuffix(".")
        suffix = ".".join(self._zone.apex)
        return name == suffix or name.endswith(f".{suffix}")

    def by_name(self, host: str) -> Destinations | None:
        """None unless the meshes define this name. A single label that two meshes have leads nowhere."""
        zone = self._zone
        name = tuple(host.lower().removesuffix(".").split("."))
        if "." not in host:
            return self._by_label(name[0])
        found = zone.find(name)
        if found is None or found.apex == zone.apex:
            return None

        # Two meshes may have the same IPv4 network, so the name chooses the mesh.
        mesh_label = found.apex[0]
        mesh_id = zone.mesh_of_external_name(name) or zone.mesh_ids_by_label().get(mesh_label, mesh_label)
        records = (each for kind in ("AAAA", "A") for each in found.records.get(kind, ()))
        return [(zone.started[mesh_id].interface, each) for each in records if isinstance(each, Address)]

    def _by_label(self, label: str) -> Destinations | None:
        meshes = [mesh for mesh in self._zone.started.values() if mesh.label_addresses(label)]
        if not meshes:
            return None
        if len(meshes) > 1:
            return []
        return [(meshes[0].interface, address) for address in meshes[0].label_addresses(label)]


def _mesh_for(address: Address, meshes: list[NamedMesh]) -> NamedMesh | None:
    for mesh in meshes:
        if _is_inside(mesh, address):
            return mesh
    return next((mesh for mesh in meshes if mesh.has_route_to(address)), None)


def _is_inside(mesh: NamedMesh, address: Address) -> bool:
    ipv6, ipv4 = mesh.networks
    return address in ipv6 or (address in ipv4 and mesh.routing.address is not None)
