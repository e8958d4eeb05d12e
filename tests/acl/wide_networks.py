"""A mesh in which `bo` shares networks that contain the mesh itself and the two sites of `cy`."""

from ipaddress import ip_network

from smeg.acl.entities import INTERNET_ENTITY, Entity, Kind
from smeg.util.replacing import replace
from tests.acl.entities import key, member
from tests.acl.random_meshes import NETWORKS


def host(name: str, number: int) -> Entity:
    plain = member(name, number)
    return replace(plain, networks=(*plain.networks, ip_network(f"10.77.0.{number}")), mesh_networks=NETWORKS[:2])


def subnet(site: str, router: str, *texts: str) -> Entity:
    networks, via = tuple(map(ip_network, texts)), frozenset([key(router)])
    return Entity(Kind.NETWORK, texts[0], texts[0], networks, via, site=site, both_ways=True)


PHONE = Entity(Kind.DEVICE, "key", "phone", (ip_network("fd53::a"), ip_network("10.78.0.1")), frozenset([key("bo")]))
ENTITIES = (
    *(host(name, number) for number, name in enumerate(("ada", "bo", "cy", "web"), 1)),
    replace(PHONE, is_masqueraded=True),
    subnet("office", "bo", "10.0.0.0/8"),
    subnet("home", "cy", "192.168.1.0/24", "10.77.129.0/24"),
    subnet("lab", "cy", "10.5.0.0/16", "10.200.0.0/16"),
    subnet("", "bo", "fd00::/8"),
    INTERNET_ENTITY,
)
