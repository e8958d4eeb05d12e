"""Looks up the original destination of a redirected (DNAT) flow in conntrack: SO_ORIGINAL_DST, but for UDP too."""

from __future__ import annotations

from contextlib import closing
from ipaddress import IPv6Address, ip_address

from smeg.edges.netlink.requests import GET, HEADER_BYTES, NETLINK_NETFILTER, Netlink, attribute, attributes, nested
from smeg.edges.system.sockets import family_of
from smeg.model.host_setup.kernel_routing import Address

# From linux/netlink.h and linux/netfilter/nfnetlink_conntrack.h.
_IPCTNL_MSG_CT_GET = 1 << 8 | 1
_NLM_F_ACK = 4
_CTA_TUPLE_ORIG, _CTA_TUPLE_REPLY = 1, 2
_CTA_TUPLE_IP, _CTA_TUPLE_PROTO = 1, 2
_CTA_IP_SRC_AND_DST = {4: (1, 2), 6: (3, 4)}
_CTA_PROTO_NUM, _CTA_PROTO_SRC_PORT, _CTA_PROTO_DST_PORT = 1, 2, 3


def original_destination(protocol: int, local: tuple[Address, int], client: tuple[Address, int]) -> Address:
    """`local` and `client` are the addresses and ports that the server's socket sees. Raises `OSError`."""
    local, client = _unmapped(*local), _unmapped(*client)
    source, destination = _CTA_IP_SRC_AND_DST[local[0].version]
    addresses = [attribute(source, local[0].packed), attribute(destination, client[0].packed)]
    transport = [
        attribute(_CTA_PROTO_NUM, bytes([protocol])),
        attribute(_CTA_PROTO_SRC_PORT, local[1].to_bytes(2)),
        attribute(_CTA_PROTO_DST_PORT, client[1].to_bytes(2)),
    ]
    header = bytes([family_of(str(local[0])), 0, 0, 0])
    reply_tuple = nested(_CTA_TUPLE_REPLY, [nested(_CTA_TUPLE_IP, addresses), nested(_CTA_TUPLE_PROTO, transport)])
    with closing(Netlink(NETLINK_NETFILTER)) as kernel:
        # The kernel flags this response as multipart, and only the acknowledgement terminates it.
        (response,) = kernel.request(_IPCTNL_MSG_CT_GET, GET | _NLM_F_ACK, header + reply_tuple)
    value = response[HEADER_BYTES + len(header) :]
    for kind in (_CTA_TUPLE_ORIG, _CTA_TUPLE_IP, destination):
        value = dict(attributes(value))[kind]
    return ip_address(bytes(value))


def _unmapped(address: Address, port: int) -> tuple[Address, int]:
    return (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address, port
