"""Tells which IP addresses are globally routable.

Python's own `is_global` differs between versions. Sources: IANA's special-purpose address registries for IPv4 and IPv6
(RFC 6890), and RFC 4291, section 2.4.
"""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address

_NOT_PUBLIC_4 = tuple(IPv4Network(text) for text in (
    "0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.0.0.0/24",
    "192.0.2.0/24", "192.168.0.0/16", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "224.0.0.0/3",
))  # fmt: skip
_PUBLIC_6 = (IPv6Network("2000::/3"), IPv6Network("64:ff9b::/96"))
"""Global unicast addresses, and the well-known NAT64 prefix."""
_NOT_PUBLIC_6 = (IPv6Network("2001::/23"), IPv6Network("2001:db8::/32"), IPv6Network("3fff::/20"))


def is_public(address: IPv4Address | IPv6Address | str) -> bool:
    """Whether an address can be reached from the whole internet. Raises `ValueError` if a text is not an address."""
    found = ip_address(address) if isinstance(address, str) else address
    if isinstance(found, IPv6Address):
        if found.ipv4_mapped is None:
            return any(found in net for net in _PUBLIC_6) and not any(found in net for net in _NOT_PUBLIC_6)
        found = found.ipv4_mapped
    return not any(found in net for net in _NOT_PUBLIC_4)


def has_public(network: IPv4Network | IPv6Network) -> bool:
    """Whether any address of a network can be reached from the whole internet."""
    if isinstance(network, IPv4Network):
        return not any(map(network.subnet_of, _NOT_PUBLIC_4))
    return any(map(network.overlaps, _PUBLIC_6)) and not any(map(network.subnet_of, _NOT_PUBLIC_6))
