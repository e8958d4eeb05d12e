"""Asks the kernel which nftables tables, chains and set elements exist, without running `nft`."""

import errno
from collections.abc import Iterator
from contextlib import closing
from ipaddress import IPv4Address, IPv6Address, ip_address

from smeg.edges.netlink.requests import DUMP, GET, HEADER_BYTES, NETLINK_NETFILTER, Netlink, attributes, text_attribute
from smeg.model.host_setup.nft_text import KILL_SWITCH_CHAIN, LEGACY_EXIT_TABLE, LEGACY_KILL_SWITCH_CHAIN, TABLE

# From linux/netfilter.h and linux/netfilter/nf_tables.h.
_NFT_MSG_GETTABLE = 10 << 8 | 1
_NFT_MSG_GETCHAIN = 10 << 8 | 4
_NFT_MSG_GETSETELEM = 10 << 8 | 13
_FAMILIES = {"inet": 1, "ip": 2, "arp": 3, "netdev": 5, "bridge": 7, "ip6": 10}
_NFTA_TABLE_NAME = 1
_NFTA_CHAIN_NAME = 3
_NFTA_SET_ELEM_LIST_TABLE = 1
_NFTA_SET_ELEM_LIST_SET = 2
_NFTA_SET_ELEM_LIST_ELEMENTS = 3
_NFTA_SET_ELEM_KEY = _NFTA_DATA_VALUE = 1
_NFTA_SET_ELEM_EXPIRATION = 5
_NFTA_SET_ELEM_EXPR = 7
_NFTA_EXPR_DATA = 2
_NFTA_COUNTER_PACKETS = 2


def has_table(family: str, name: str) -> bool:
    """Whether a table exists. Asking the kernel is much cheaper than running `nft`. After an error the table counts as
    missing, so that the caller loads it again and reports a failure of that."""
    try:
        return _object_exists(_NFT_MSG_GETTABLE, family, text_attribute(_NFTA_TABLE_NAME, name))
    except OSError:
        return False


def has_chain(table: str, name: str) -> bool:
    """Whether an `inet` table has this chain. Uses netlink, as `nft` may be what has failed. Raises `OSError`."""
    names = text_attribute(_NFTA_TABLE_NAME, table) + text_attribute(_NFTA_CHAIN_NAME, name)
    return _object_exists(_NFT_MSG_GETCHAIN, "inet", names)


def has_kill_switch() -> bool:
    """Whether a table in the kernel has a kill switch, as far as this user may see."""
    try:
        return has_chain(TABLE, KILL_SWITCH_CHAIN) or has_chain(LEGACY_EXIT_TABLE, LEGACY_KILL_SWITCH_CHAIN)
    except OSError:
        return False


def table_names(family: str) -> list[str]:
    """Raises `OSError`."""
    tables = (dict(attributes(each)) for each in _request(_NFT_MSG_GETTABLE, DUMP, family))
    return [bytes(each[_NFTA_TABLE_NAME]).rstrip(b"\0").decode(errors="replace") for each in tables]


def set_addresses(name: str) -> list[IPv4Address | IPv6Address]:
    """The addresses in a set of the main table. There are none while that is not loaded. Raises `OSError`."""
    return [_address_of(element) for element in _set_elements(name)]


def set_counters(name: str) -> dict[IPv4Address | IPv6Address, int]:
    """The packets that the intervals in a set of the main table have counted, by their first address. Those without
    any are left out, and so are the elements that only mark an interval's end. Raises `OSError`."""
    counters = {}
    for element in _set_elements(name):
        if packets := int.from_bytes(_nested(element, _NFTA_SET_ELEM_EXPR, _NFTA_EXPR_DATA, _NFTA_COUNTER_PACKETS)):
            counters[_address_of(element)] = packets
    return counters


def set_expiries(table: str, name: str) -> dict[bytes, int]:
    """The whole seconds until each element of a set in an `inet` table expires, by its key in the kernel's format.
    Raises `OSError`, also if the set is missing."""
    expiries = {}
    for element in _elements_in(_strict_request(_NFT_MSG_GETSETELEM, DUMP, "inet", _set_names(table, name))):
        values = dict(attributes(element))
        _, key = next(attributes(values[_NFTA_SET_ELEM_KEY]))
        expiries[bytes(key)] = int.from_bytes(values.get(_NFTA_SET_ELEM_EXPIRATION, b"")) // 1000
    return expiries


def _set_elements(name: str) -> Iterator[memoryview]:
    return _elements_in(_request(_NFT_MSG_GETSETELEM, DUMP, "inet", _set_names(TABLE, name)))


def _set_names(table: str, name: str) -> bytes:
    return text_attribute(_NFTA_SET_ELEM_LIST_TABLE, table) + text_attribute(_NFTA_SET_ELEM_LIST_SET, name)


def _elements_in(messages: list[memoryview]) -> Iterator[memoryview]:
    for message in messages:
        yield from (element for _, element in attributes(_nested(message, _NFTA_SET_ELEM_LIST_ELEMENTS)))


def _address_of(element: memoryview) -> IPv4Address | IPv6Address:
    return ip_address(bytes(_nested(element, _NFTA_SET_ELEM_KEY, _NFTA_DATA_VALUE)))


def _nested(data: memoryview, *path: int) -> memoryview:
    """The value of a nested attribute; empty if it is missing."""
    for kind in path:
        data = dict(attributes(data)).get(kind, memoryview(b""))
    return data


def _object_exists(request: int, family: str, names: bytes) -> bool:
    return bool(_request(request, GET, family, names))


def _request(request: int, flags: int, family: str, names: bytes = b"") -> list[memoryview]:
    """Like `_strict_request`, but empty if the object is missing."""
    try:
        return _strict_request(request, flags, family, names)
    except OSError as error:
        # The last two come from a kernel without nftables.
        if error.errno in (errno.ENOENT, errno.EPROTONOSUPPORT, errno.EINVAL):
            return []
        raise


def _strict_request(request: int, flags: int, family: str, names: bytes) -> list[memoryview]:
    """The attributes of each object that the kernel has found."""
    header = bytes([_FAMILIES[family], 0, 0, 0])  # `struct nfgenmsg`.
    with closing(Netlink(NETLINK_NETFILTER)) as kernel:
        messages = kernel.request(request, flags, header + names)
    return [memoryview(each)[HEADER_BYTES + len(header) :] for each in messages]
