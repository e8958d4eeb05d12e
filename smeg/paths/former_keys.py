"""Keeps members that have rotated their WireGuard key reachable at their former address for a while.

Such a member has a second interface with its former key and address (`former_interface.py`). To the other members, that
is one more WireGuard peer. So no packet has to be forwarded from one interface to the other.
"""

from collections.abc import Container, Iterable, Mapping

from smeg.documents.addresses import host_prefix, overlay_address, overlay_prefix
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.membership.members import Members
from smeg.model.tunnels.interface import WgPeer
from smeg.paths.hops import Hops
from smeg.util.replacing import replace


def with_valid_former_key(members: Members, unix_time: int) -> frozenset[NodeKey]:
    former_keys = ((key, members[key].certified.former) for key in members.rekeyed)
    return frozenset(key for key, former in former_keys if former is not None and former.until > unix_time)


def former_peers(
    mesh: str,
    members: Members,
    rekeyed: Iterable[NodeKey],
    direct_candidates: Container[NodeKey],
    hops: Hops,
    peers: Mapping[bytes, WgPeer],
) -> dict[bytes, WgPeer]:
    """The peers to add or replace among `peers`, for the former keys and addresses of the `rekeyed` members.
    `direct_candidates` are the members with a hole-punched path, or with candidate endpoints for one."""
    changed: dict[bytes, WgPeer] = {}

    def peer(wireguard: bytes) -> WgPeer | None:
        return changed.get(wireguard) or peers.get(wireguard)

    for member in filter(None, map(members.get, sorted(rekeyed))):
        key = member.key
        former = member.certified.former
        if former is None or peer(former.wireguard) is not None:
            continue
        address = overlay_address(mesh, former.wireguard)
        if members.at(address) is not None:
            continue  # A member has that address now.

        former_prefix = host_prefix(address)
        current_prefix = host_prefix(member.address)
        # A client's relay has the whole overlay prefix, which includes the relay's own address.
        covering_prefixes = {current_prefix, overlay_prefix(mesh)}
        current = peer(member.certified.wireguard)
        if current is not None and covering_prefixes.intersection(current.allowed_ips):
            endpoint = _former_endpoint(member, current.endpoint, former.port, hops.relayed, direct_candidates)
            changed[former.wireguard] = WgPeer(former.wireguard, (former_prefix,), endpoint, current.keepalive)
            continue

        # A relay that decrypts this member's packets also routes them, so it gets those to the former address, too.
        next_hop = members.get(hops.to.get(key, key))
        relay = peer(next_hop.certified.wireguard) if next_hop is not None else None
        if relay is not None and current_prefix in relay.allowed_ips:
            changed[relay.public_key] = replace(relay, allowed_ips=tuple(sorted((*relay.allowed_ips, former_prefix))))
        # This empty peer only accepts the handshake that the member starts if it is reached directly again.
        changed[former.wireguard] = WgPeer(former.wireguard)
    return changed


def _former_endpoint(
    member: Member, current: Endpoint | None, port: int, relayed: Container[NodeKey], hole_punched: Container[NodeKey]
) -> Endpoint | None:
    """A relay forwards for both keys. But the endpoint of a hole-punched path is valid for the current key only."""
    if member.key in relayed:
        return current
    is_published = member.key not in hole_punched and bool(member.direct_endpoints)
    if not is_published or current is None or not port:
        return None
    return Endpoint(current.host, port)
