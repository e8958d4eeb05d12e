"""Creates a mesh, and gives it an IPv4 network."""

from smeg.client.ipv4 import NO_IPV4, sign_ipv4_network
from smeg.commands.declaration import Ask
from smeg.commands.meshes import NEW_MESH, JoinedMesh
from smeg.edges.netlink.host_routes import routed_ipv4
from smeg.model.addressing.ipv4 import derived_network, free_mesh_network


def create_mesh(ask: Ask, name: str, ipv4: str | None = None) -> JoinedMesh:
    """Create a mesh, and return the daemon's response. Raises `LocalError`.

    `ipv4` is the IPv4 network of the members, or `NO_IPV4`. The default is a network that this host does not use.
    """
    created = ask(NEW_MESH({"name": name}))
    if ipv4 == NO_IPV4:
        return created
    mesh_id = created["mesh"]["id"]
    sign_ipv4_network(ask, mesh_id, ipv4 or _unused_network(mesh_id))
    return created


def _unused_network(mesh_id: str) -> str:
    """The IPv4 network derived from the mesh id, or another if it overlaps a local route. `NO_IPV4` if none is free."""
    derived = derived_network(mesh_id)
    routed = routed_ipv4()
    if not any(map(derived.overlaps, routed)):
        return str(derived)
    return str(free_mesh_network(routed, mesh_id) or NO_IPV4)
