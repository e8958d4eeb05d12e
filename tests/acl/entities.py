"""A small mesh for tests of rules: members with and without tags, a phone, a shared network, and the internet."""

from ipaddress import ip_network

from smeg.acl.entities import INTERNET_ENTITY, Entity, Kind
from smeg.documents.keys import NodeKey
from smeg.util.replacing import replace

MESH = ip_network("fd53::/64")
OFFICE, RANGE = ip_network("192.168.1.0/24"), ip_network("10.77.129.0/24")


def key(name: str) -> NodeKey:
    return NodeKey(name.encode().ljust(32))


def member(name: str, number: int, *tags: str) -> Entity:
    address = ip_network(f"fd53::{number:x}")
    return Entity(Kind.MEMBER, f"{name}-id", name, (address,), frozenset([key(name)]), tags=frozenset(tags))


ADA, BO, CY = (member(name, number) for number, name in enumerate(("ada", "bo", "cy"), 1))
WEB = member("web", 4, "server")
PHONE = Entity(Kind.DEVICE, "phone-key", "phone", (ip_network("fd53::5"),), frozenset([key("web")]), "phone.web")
SHARED = Entity(Kind.NETWORK, str(OFFICE), str(OFFICE), (OFFICE, RANGE), frozenset([key("web")]), site="office")
EXIT = replace(INTERNET_ENTITY, via=frozenset([key("web")]))
ENTITIES = (ADA, BO, CY, WEB, PHONE, SHARED, EXIT)
