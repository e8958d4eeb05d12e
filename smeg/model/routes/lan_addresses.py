"""Serialises the address that a subnet router has on the LAN of each of its subnets, as the annex `LABEL`.

The routers of one subnet probe each other there (`actors/host/lan_monitor.py`). IPv4 subnets are IPv4-mapped prefixes.
"""

from collections.abc import Mapping
from ipaddress import IPv4Address, IPv6Address, IPv6Network, ip_address
from itertools import islice

import orjson
from msgspec import Struct

from smeg.documents.annex_readers import reads_json
from smeg.model.addressing import ipv4

LABEL = "lan-addresses"
MAX_ADDRESSES = 48
LanAddresses = Mapping[IPv6Network, IPv4Address | IPv6Address]


def body(addresses: LanAddresses) -> bytes:
    listed = {str(ipv4.unmapped(prefix)): str(addresses[prefix]) for prefix in sorted(addresses)[:MAX_ADDRESSES]}
    return orjson.dumps({"addresses": listed}) if listed else b""


class _Body(Struct):
    addresses: dict[str, str]
    """By subnet."""


@reads_json(LABEL, _Body, otherwise={})
def read_body(listed: _Body) -> LanAddresses:
    """The inverse of `body`. Drops IPv6 zone ids (`%eth0`), in which the sender could hide any text."""
    return {
        ipv4.parse_mapped(network.partition("%")[0]): ip_address(address.partition("%")[0])
        for network, address in islice(listed.addresses.items(), MAX_ADDRESSES)
    }
