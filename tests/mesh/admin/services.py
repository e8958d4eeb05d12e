"""An admin's commands for services in a simulated mesh, and what its members know of them."""

from ipaddress import IPv4Network

from smeg.model.mesh_facts import MeshFacts
from tests.mesh.admins_world import MESH, Member

UNCHECKED = ["53/udp"]
"""Ports without a health check, so that a provider offers the address at once."""
LAN = IPv4Network("192.168.1.0/24")


def facts(host: Member) -> MeshFacts:
    return host.dashboard.find(MESH).facts


def serve(admin: Member, name: str, *providers: str, **more):
    result = admin.do("add-service-address", name=name, providers=list(providers), **{"ports": ["8080"], **more})
    admin.world.run(3.0)
    return result


def remove(admin: Member, name: str):
    result = admin.do("remove-name", name=name)
    admin.world.run(3.0)
    return result


def offering(viewer: Member) -> dict[str, set[str]]:
    """By site, the members whose offers count."""
    found: dict[str, set[str]] = {}
    for node, shares in facts(viewer).shares.items():
        for share in shares:
            found.setdefault(share.site, set()).add(facts(viewer).members[node].record.name)
    return found
