"""Looks up the original destination of a redirected (DNAT) flow in conntrack: SO_ORIGINAL_DST, but for UDP too."""

from contextlib import closing
from ipaddress import IPv6Address, ip_address

from smeg.edges.netlink.requests import GET, HEADER_BYTES, NETLINK_NETFILTER, Netlink, attribute, attributes, nested
from smeg.edges.system.sockets import family_of
from smeg.model.host_setup.kernel_routing import Address

# From linux/netlink.h and linux/netfilter/nfnetlink_conntrack.h.
_IPCTNL_MSG_CT_GET = 1 << 8 | 1
_NLM_F_ACK = 4
_CTA_TUPLE_ORIG = 1
_CTA_TUPLE_REPLY = 2
_CTA_TUPLE_IP = 1
_CTA_TUPLE_PROTO = 2
_CTA_IP_SRC_AND_DST = {4: (1, 2), 6: (3, 4)}
_CTA_PROTO_NUM = 1
_CTA_PROTO_SRC_PORT = 2
_CTA_PROTO_DST_PORT = 3


def original_destination(protocol: int, local: tuple[Address, int], client: tuple[Address, int]) -> Address:
    """`local` and `client` are the addresses and ports that the server's socket sees. Raises `OSError`."""
    (local_ip, local_port), (client_ip, client_port) = _unmapped(*local), _unmapped(*client)
    source_type, destination_type = _CTA_IP_SRC_AND_DST[local_ip.version]
    addresses = [attribute(source_type, local_ip.packed), attribute(destination_type, client_ip.packed)]
    transport = [
        attribute(_CTA_PROTO_NUM, bytes([protocol])),
        attribute(_CTA_PROTO_SRC_PORT, local_port.to_bytes(2)),
        attribute(_CTA_PROTO_DST_PORT, client_port.to_bytes(2)),
    ]
    header = bytes([family_of(str(local_ip)), 0, 0, 0])  # struct nfgenmsg
    reply_tuple = nested(_CTA_TUPLE_REPLY, [nested(_CTA_TUPLE_IP, addresses), nested(_CTA_TUPLE_PROTO, transport)])
    with closing(Netlink(NETLINK_NETFILTER)) as kernel:
        # The kernel flags this response as multipart, and only the acknowledgement terminates it.
        (response,) = kernel.request(_IPCTNL_MSG_CT_GET, GET | _NLM_F_ACK, header + reply_tuple)
    value = response[HEADER_BYTES + len(header) :]
    for kind in (_CTA_TUPLE_ORIG, _CTA_TUPLE_IP, destination_type):  # Descend into the nested attributes.
        value = dict(attributes(value))[kind]
    return ip_address(bytes(value))


def _unmapped(address: Address, port: int) -> tuple[Address, int]:
    return (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address, port
