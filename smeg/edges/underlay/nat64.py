"""Discovers NAT64 prefixes and synthesises addresses (RFC 6052), so that an IPv6-only host can reach IPv4 endpoints.

The prefix is derived from DNS64's AAAA records for `ipv4only.arpa` (RFC 7050), or else taken from the PREF64 option of
router advertisements (RFC 8781).
"""

import socket
import struct
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, IPv6Network

from smeg.documents.endpoints import is_private
from smeg.edges.netlink.host_routes import default_routes
from smeg.edges.system.sockets import accept_only_icmp6_type

DISCOVERY_NAME = "ipv4only.arpa"
DISCOVERY_ADDRESS = "192.0.0.170"
_DISCOVERY_ADDRESSES = IPv4Address(DISCOVERY_ADDRESS), IPv4Address("192.0.0.171")
_PREFIX_LENGTHS = 96, 64, 56, 48, 40, 32
"""The possible lengths of a prefix, in the order of their codes in a router advertisement."""
_WELL_KNOWN_PREFIX = IPv6Network("64:ff9b::/96")
"""The well-known prefix, which must not be used for private IPv4 addresses (RFC 6052, section 3.1)."""
ADVERTISEMENT_TIMEOUT_SECONDS = 2.0
_ALL_ROUTERS = "ff02::2"
_SOLICITATION = 133
_ADVERTISEMENT = 134
_ADVERTISEMENT_HEADER_BYTES = 16
_PREF64_OPTION = 38
_MAX_ADVERTISEMENTS = 64


def prefixes(addresses: Iterable[str]) -> tuple[IPv6Network, ...]:
    """The prefixes of the translators, computed from the addresses that the resolver returns for `DISCOVERY_NAME`."""
    found: dict[IPv6Network, None] = {}
    for text in addresses:
        with suppress(ValueError):
            address = IPv6Address(text)
            for length in _PREFIX_LENGTHS:
                prefix = IPv6Network((address, length), strict=False)
                if any(embed_ipv4(each, prefix) == address for each in _DISCOVERY_ADDRESSES):
                    found[prefix] = None
    return tuple(found)


def embed_ipv4(address: IPv4Address, prefix: IPv6Network) -> IPv6Address:
    """The IPv6 address for an IPv4 address behind a translator (RFC 6052, section 2.2)."""
    octets = bytearray(prefix.network_address.packed)
    # Bits 64 to 71 stay zero.
    positions = (position for position in range(prefix.prefixlen // 8, 16) if position != 8)
    for position, octet in zip(positions, address.packed, strict=False):
        octets[position] = octet
    return IPv6Address(bytes(octets))


def synthesise(host: str, translators: Iterable[IPv6Network]) -> Iterator[str]:
    """The IPv6 addresses at which the translators with these prefixes forward to `host`, a literal address. Empty
    if `host` is not an IPv4 address."""
    with suppress(ValueError):
        address = IPv4Address(host)
        usable = (prefix for prefix in translators if prefix != _WELL_KNOWN_PREFIX or not is_private(host))
        yield from (str(embed_ipv4(address, prefix)) for prefix in usable)


def advertised_prefixes() -> tuple[IPv6Network, ...]:
    """The NAT64 prefixes from the first router that advertises any. Only routers with a default route of this host are
    asked. Empty after a timeout, or if this process may not open a raw socket."""
    with suppress(OSError), socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as sock:
        accept_only_icmp6_type(sock, _ADVERTISEMENT)
        # Routers ignore solicitations with another hop limit, because they may come from another network.
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        links = {socket.if_nametoindex(route.interface) for route in default_routes(6)}
        for link in links:
            with suppress(OSError):  # Some links, such as tunnels, cannot send multicast.
                sock.sendto(bytes([_SOLICITATION]) + bytes(7), (_ALL_ROUTERS, 0, 0, link))
        deadline = time.monotonic() + ADVERTISEMENT_TIMEOUT_SECONDS
        for _ in range(_MAX_ADVERTISEMENTS if links else 0):
            sock.settimeout(max(0.001, deadline - time.monotonic()))
            # The scope ID is 0 unless the source is link-local, and routers forward nothing from such a source.
            advertisement, (_, _, _, link) = sock.recvfrom(2048)
            if link in links and (found := tuple(read_prefixes(advertisement))):
                return found
    return ()


def read_prefixes(advertisement: bytes) -> Iterator[IPv6Network]:
    """The NAT64 prefixes in a router advertisement, without expired ones."""
    options = advertisement[_ADVERTISEMENT_HEADER_BYTES:]
    while len(options) >= 2 and options[1]:
        kind = options[0]
        size = options[1] * 8
        if kind == _PREF64_OPTION and size == 16 and len(options) >= size:
            # 13 bits for the lifetime, in units of 8 seconds, and 3 bits for the prefix length.
            (field,) = struct.unpack_from(">H", options, 2)
            lifetime, length_code = divmod(field, 8)
            if lifetime and length_code < len(_PREFIX_LENGTHS):
                address = IPv6Address(options[4:size] + bytes(4))
                yield IPv6Network((address, _PREFIX_LENGTHS[length_code]), strict=False)
        options = options[size:]
