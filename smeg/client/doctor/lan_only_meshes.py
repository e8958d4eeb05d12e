"""Detects meshes that work only within one LAN because no peer has a public address, for `up` and `doctor`.

Such a mesh is healthy until a laptop leaves that LAN. Only the member list is used; no external service is queried.
"""

from collections.abc import Sequence

from smeg.commands.members import MemberRow
from smeg.config.configuration import Config
from smeg.documents.endpoints import Endpoint, is_private, may_be_public_ipv4, parse_endpoint
from smeg.wire.ports import in_words, inviter_ports


def lan_only_warning(mesh: str, members: Sequence[MemberRow], config: Config) -> tuple[str, str] | None:
    """A message and a hint if no peer has a public address, unless the user has set `publicEndpoint`."""
    peers = [row for row in members if row.get("role") == "peer"]
    published = [parse_endpoint(each) for row in peers for each in row.get("endpoints") or ()]
    if config.public_endpoint or not published:
        return None
    if any(may_be_public_ipv4(each.host) for each in published):
        return None
    private = [each for each in published if is_private(each.host)]
    if not private or any(map(_is_reached_at_public_address, members)):
        return None

    if len(private) == len(published):
        message = f"no peer of {mesh} has a public address, so the mesh works only in the network of {private[0].host}"
    else:
        message = (
            f"no peer of {mesh} has a public IPv4 address, so outside the network of {private[0].host} the mesh works "
            "only over IPv6, and only if the router allows incoming IPv6 connections"
        )
    return message, _port_forwarding_hint(private[0], config)


def _is_reached_at_public_address(member: MemberRow) -> bool:
    """Checks where the member has answered when this node joined (`found_at`), and its last WireGuard endpoint."""
    endpoints = filter(None, (member.get("found_at"), member.get("last_endpoint")))
    return any(may_be_public_ipv4(parse_endpoint(each).host) for each in endpoints)


def _port_forwarding_hint(wireguard: Endpoint, config: Config) -> str:
    ports = in_words(inviter_ports(config.gossip_port, wireguard.port))
    return (
        f"to use the mesh from other networks, have the router forward {ports} to an always-on machine, and run "
        "`smeg-cli up --public-endpoint HOST` there, with the router's public address or name; or add a server that "
        "has a public address"
    )
