"""Asks the kernel's connection tracking where a redirected connection was meant to go."""

from __future__ import annotations

from contextlib import closing
from ipaddress import IPv6Address, ip_address

from smeg.edges.netlink.requests import GET, HEADER_BYTES, Netlink, attribute, attributes, nested
from smeg.edges.system.sockets import family_of
from smeg.model.host_setup.kernel_routing import Address

# From linux/netlink.h and linux/netfilter/nfnetlink_conntrack.h.
_NETLINK_NETFILTER = 12
_GET_CONNECTION = 1 << 8 | 1
_ACKNOWLEDGED = 4
_ORIGINAL, _REPLY = 1, 2
_ADDRESSES, _TRANSPORT = 1, 2
_SOURCE_AND_DESTINATION = {4: (1, 2), 6: (3, 4)}
_PROTOCOL, _SOURCE_PORT, _DESTINATION_PORT = 1, 2, 3


def original_destination(protocol: int, own: tuple[Address, int], client: tuple[Address, int]) -> Address:
    """`own` and `client` are the addresses and ports that the server's socket sees. Raises `OSError`."""
    own, client = _unmapped(*own), _unmapped(*client)
    source, destination = _SOURCE_AND_DESTINATION[own[0].version]
    addresses = [attribute(source, own[0].packed), attribute(destination, client[0].packed)]
    transport = [
        attribute(_PROTOCOL, bytes([protocol])),
        attribute(_SOURCE_PORT, own[1].to_bytes(2)),
        attribute(_DESTINATION_PORT, client[1].to_bytes(2)),
    ]
    header = bytes([family_of(str(own[0])), 0, 0, 0])
    reply = nested(_REPLY, [nested(_ADDRESSES, addresses), nested(_TRANSPORT, transport)])
    with closing(Netlink(_NETLINK_NETFILTER)) as kernel:
        # The kernel marks this answer as a part of a list, and only the acknowledgement ends that list.
        (answer,) = kernel.request(_GET_CONNECTION, GET | _ACKNOWLEDGED, header + reply)
    value = answer[HEADER_BYTES + len(header) :]
    for kind in (_ORIGINAL, _ADDRESSES, destination):
        value = dict(attributes(value))[kind]
    return ip_address(bytes(value))


def _unmapped(address: Address, port: int) -> tuple[Address, int]:
    return (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address, port
