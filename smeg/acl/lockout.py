"""Checks whether new access rules would block an open TCP connection to this node, such as the admin's ssh session."""

from collections.abc import Sequence
from ipaddress import IPv6Address, ip_address, ip_network

from msgspec import Struct

from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.entities import Entity, Kind, Network
from smeg.acl.services import Service
from smeg.acl.verdicts import Evaluator
from smeg.documents.keys import NodeKey


class Incoming(Struct, frozen=True):
    """A TCP connection to this node."""

    client: Network
    server: Network
    port: int

    @staticmethod
    def between(client: str, server: str, port: int) -> Incoming:
        """Parse the addresses as sockets report them. Raises `ValueError`."""
        return Incoming(_host(client), _host(server), port)


def would_block(
    connection: Incoming, own: NodeKey, before: EffectiveRules, after: EffectiveRules, entities: Sequence[Entity]
) -> bool:
    """Whether the new rules refuse a connection that the current ones allow. `entities` are the mesh's members, devices
    and subnets. An open connection that the current rules refuse must be bypassing the filter, so it is safe."""
    return not _refuses(before, connection, own, entities) and _refuses(after, connection, own, entities)


def _refuses(rules: EffectiveRules, connection: Incoming, own: NodeKey, entities: Sequence[Entity]) -> bool:
    evaluator = Evaluator(rules.access(entities), asked=())  # Only addresses are looked up, and no names.
    # `sides_at` returns the entities at an address, with its owner first.
    source = next(iter(evaluator.sides_at(connection.client, is_source=True)), None)
    destination = next(iter(evaluator.sides_at(connection.server, is_source=False)), None)
    if source is None or destination is None:
        return False
    if not _is_filtered_here(source.entity, destination.entity, own):
        return False
    service = Service("tcp", connection.port, connection.port)
    return not evaluator.verdict(source, destination, (service,)).allowed


def _is_filtered_here(client: Entity, server: Entity, own: NodeKey) -> bool:
    """Whether a connection passes this node's filter. `via` is the member itself, or the routers of a subnet."""
    if server.kind is Kind.NETWORK and own in server.via:
        # This host's address in a shared subnet is also reached without the mesh: from outside it, and from the LAN.
        is_on_lan = client.kind is Kind.NETWORK and own in client.via
        return client.kind is not Kind.OUTSIDE and not is_on_lan
    return server.kind is Kind.MEMBER and own in server.via


def _host(text: str) -> Network:
    without_zone, _, _ = text.partition("%")
    address = ip_address(without_zone)
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        return ip_network(address.ipv4_mapped)
    return ip_network(address)
