"""NAT64: how a host that has only IPv6 reaches IPv4 addresses.

The network has a translator with an IPv6 prefix. A packet to an address that consists of this prefix and an IPv4
address is forwarded to the IPv4 address (RFC 6052). To find the prefix, the host looks up a name that has only two
well-known IPv4 addresses. If the resolver also returns IPv6 addresses for it, these begin with the prefix (RFC 7050).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, IPv6Network

from smeg.documents.endpoints import is_private

NAME = "ipv4only.arpa"
ITS_ADDRESS = "192.0.0.170"
_ITS_ADDRESSES = IPv4Address(ITS_ADDRESS), IPv4Address("192.0.0.171")
_LENGTHS = 32, 40, 48, 56, 64, 96
_WELL_KNOWN = IPv6Network("64:ff9b::/96")
"""The well-known prefix, which must not be used for private IPv4 addresses (RFC 6052, section 3.1)."""


def prefixes(addresses: Iterable[str]) -> tuple[IPv6Network, ...]:
    """The prefixes of the translators, computed from the addresses that the resolver returns for `NAME`."""
    found: dict[IPv6Network, None] = {}
    for text in addresses:
        with suppress(ValueError):
            address = IPv6Address(text)
            for length in _LENGTHS:
                prefix = IPv6Network((address, length), strict=False)
                if any(translated(each, prefix) == address for each in _ITS_ADDRESSES):
                    found[prefix] = None
    return tuple(found)


def translated(address: IPv4Address, prefix: IPv6Network) -> IPv6Address:
    """The IPv6 address for an IPv4 address behind a translator (RFC 6052, section 2.2)."""
    octets = bytearray(prefix.network_address.packed)
    # Bits 64 to 71 stay zero.
    free = (position for position in range(prefix.prefixlen // 8, 16) if position != 8)
    for position, octet in zip(free, address.packed, strict=False):
        octets[position] = octet
    return IPv6Address(bytes(octets))


def reached_at(host: str, known: Iterable[IPv6Network]) -> Iterator[str]:
    """The IPv6 addresses at which the translators with the `known` prefixes forward to `host`, a literal address. None
    if `host` is not an IPv4 address."""
    with suppress(ValueError):
        address = IPv4Address(host)
        usable = (prefix for prefix in known if prefix != _WELL_KNOWN or not is_private(host))
        yield from (str(translated(address, prefix)) for prefix in usable)
