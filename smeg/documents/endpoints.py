"""Parses and classifies endpoints: `192.0.2.1:51800`, `[2001:db8::1]:51800`, `host.example:51800`."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

from smeg.errors import RemoteError

MAX_ENDPOINTS = 8
_HOST_NAME = re.compile(
    r"(?=.{1,253}\Z)[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?(\.[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?)*\.?\Z"
)
_ENDPOINT = re.compile(r"(?:\[(?P<v6>[0-9A-Fa-f:.]+)\]|(?P<host>[^:\[\]]+)):(?P<port>[0-9]{1,5})\Z")
_PRIVATE_IPV4 = ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16", "127.0.0.0/8")
_PRIVATE_IPV6 = ("fc00::/7", "fe80::/10", "::1/128")
_PRIVATE = [ip_network(network) for network in (*_PRIVATE_IPV4, *_PRIVATE_IPV6)]
"""The networks of RFC 1918, 6598, 3927 and 4193, and loopback and link-local addresses."""


@dataclass(frozen=True, slots=True)
class Endpoint:
    """`host` is a host name, or a literal address without brackets."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def parse_endpoint(text: str) -> Endpoint:
    """Parse an endpoint. A literal address gets its canonical form. Raises `RemoteError`."""
    parts = _ENDPOINT.match(text)
    port = int(parts["port"]) if parts is not None else 0
    if parts is None or not 0 < port < 65536:
        raise RemoteError("bad-endpoint", f"{text!r} is not an endpoint", "write host:port, or [address]:port for IPv6")
    host = parts["v6"] or parts["host"]
    address = _address(host)
    if address is None:
        # A name of only digits and dots is refused, because resolvers would take it for an address.
        if parts["v6"] or not _HOST_NAME.match(host) or re.fullmatch(r"[0-9.]+", host):
            raise RemoteError("bad-endpoint", f"{text!r} is neither an address nor a host name")
        return Endpoint(host.lower(), port)
    has_brackets = bool(parts["v6"])
    needs_brackets = address.version == 6
    if has_brackets != needs_brackets:
        raise RemoteError("bad-endpoint", f"{text!r}: only an IPv6 address has brackets, and it needs them")
    return Endpoint(str(address), port)


def is_dialable(host: str) -> bool:
    """Whether a host could listen at this address, judging by the address alone. Always true for host names."""
    address = _address(host)
    return address is None or not (address.is_multicast or address.is_unspecified)


def is_host_name(host: str) -> bool:
    return _address(host) is None


def is_private(host: str) -> bool:
    """Whether an address is valid only within a network. Always false for host names."""
    address = _address(host)
    return address is not None and any(address in network for network in _PRIVATE)


def may_be_public_ipv4(host: str) -> bool:
    """Whether this is a host name, or an IPv4 address that is not private. IPv6 is excluded, because nearly all hosts
    at home have such an address, and their routers block connections to it."""
    return ":" not in host and not is_private(host)


@lru_cache(maxsize=256)
def _address(host: str) -> IPv4Address | IPv6Address | None:
    """None if `host` is not an address. The results are cached, because a record names its host several times."""
    try:
        return ip_address(host)
    except ValueError:
        return None


def on_local_networks(endpoints: Iterable[Endpoint], own: Iterable[Endpoint]) -> list[Endpoint]:
    """The endpoints that seem to be in the same LAN as one of the `own` endpoints."""
    local = {_network_prefix(endpoint.host) for endpoint in own}
    return [endpoint for endpoint in endpoints if _network_prefix(endpoint.host) in local]


def _network_prefix(host: str) -> str:
    """The /24 or /48 of an address, as text. This is only a heuristic for being in the same LAN."""
    if is_host_name(host):
        return host
    if ":" in host:
        return IPv6Address(host).packed[:6].hex(":")
    return ".".join(host.split(".")[:3])


Address = IPv4Address | IPv6Address


def parse_reported_address(raw: bytes) -> Address | None:
    """The address in these 4 or 16 bytes, if others could dial it; else None."""
    if len(raw) not in (4, 16):
        return None
    address: Address = IPv4Address(raw) if len(raw) == 4 else IPv6Address(raw)
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    is_undialable = address.is_loopback or address.is_link_local or address.is_unspecified or address.is_multicast
    return None if is_undialable else address
