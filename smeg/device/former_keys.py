"""Keeps members that have replaced their WireGuard key reachable at their former address for a while.

Such a member has a second interface with its former key and address. To the other members this is one more peer. So no
packet has to be passed from one key to the other.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from dataclasses import replace
from ipaddress import IPv6Interface, IPv6Network

from smeg.documents.addresses import host_prefix, overlay_address, overlay_prefix
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.device import DeviceState, WgPeer
from smeg.model.members import Members


def still_used(members: Members, wall: int) -> frozenset[NodeKey]:
    """The members that are reached by two keys. `wall`: seconds since 1970."""
    return frozenset(
        key for key in members.rekeyed if (former := members[key].certified.former) is not None and former.until > wall
    )


def with_former(
    mesh: str,
    members: Members,
    rekeyed: Iterable[NodeKey],
    dialled: Iterable[NodeKey],
    relayed: Container[NodeKey],
    peers: Mapping[bytes, WgPeer],
) -> dict[bytes, WgPeer]:
    """Adds the former addresses of these members to the peers of an interface. With the `dialled` members a tunnel was
    agreed on. Its endpoint is valid for the present key only. The relays to `relayed` members know both keys."""
    found, taken, overlay = dict(peers), {*peers}, overlay_prefix(mesh)
    owners: dict[IPv6Network, bytes] = {}
    """Prefix → the WireGuard key of the peer that has it. Filled in once a member is found that is reached through
    another."""
    for key in sorted(rekeyed):
        member = members.get(key)
        former = member.certified.former if member is not None else None
        if member is None or former is None or former.wireguard in taken:
            continue
        taken.add(former.wireguard)
        address = overlay_address(mesh, former.wireguard)
        if members.at(address) is not None:
            continue
        prefix, present_prefix = host_prefix(address), host_prefix(member.address)
        hop = found.get(member.certified.wireguard)
        # A client sends its relay everything for which it has no better path, so the relay has the whole overlay.
        if hop is None or not {present_prefix, overlay} & {*hop.allowed_ips}:
            owners = owners or {each: peer.public_key for peer in peers.values() for each in peer.allowed_ips}
            relay = found.get(owners.get(present_prefix, b""))
            if relay is not None:
                allowed = tuple(sorted((*relay.allowed_ips, prefix)))
                found[relay.public_key] = replace(relay, allowed_ips=allowed)
            # The member may be reached directly again later. Then only the member itself can start the handshake.
            found[former.wireguard] = WgPeer(former.wireguard)
            continue
        at = hop.endpoint if member.direct_endpoints and former.port and key not in dialled else None
        endpoint = Endpoint(at.host, former.port) if at is not None else None
        endpoint = hop.endpoint if key in relayed else endpoint
        found[former.wireguard] = replace(hop, public_key=former.wireguard, allowed_ips=(prefix,), endpoint=endpoint)
    return found


def second_interface(main: DeviceState, mesh: str, key: bytes, port: int, leads: bool) -> DeviceState:
    """The interface for a second public key of this node, such as its former one, beside the interface `main`. `leads`:
    whether packets from this host to members leave through it."""
    overlay = overlay_prefix(mesh)
    return replace(
        main,
        public_key=key,
        listen_port=port,
        addresses=(IPv6Interface((overlay_address(mesh, key), 128)),),
        routes=(overlay,) if leads else (),
        unmarked_routes=(),
        own_routes=(overlay,),
    )
