"""Asks the kernel which nftables tables and chains exist, without running `nft`."""

import errno
from contextlib import closing

from smeg.edges.netlink.requests import DUMP, GET, HEADER_BYTES, NETLINK_NETFILTER, Netlink, attributes, text_attribute
from smeg.model.host_setup.nft_text import KILL_SWITCH_CHAIN, LEGACY_EXIT_TABLE, LEGACY_KILL_SWITCH_CHAIN, TABLE

# From linux/netfilter.h and linux/netfilter/nf_tables.h.
_NFT_MSG_GETTABLE = 10 << 8 | 1
_NFT_MSG_GETCHAIN = 10 << 8 | 4
_FAMILIES = {"inet": 1, "ip": 2, "arp": 3, "netdev": 5, "bridge": 7, "ip6": 10}
_NFTA_TABLE_NAME = 1
_NFTA_CHAIN_NAME = 3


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


def _object_exists(request: int, family: str, names: bytes) -> bool:
    return bool(_request(request, GET, family, names))


def _request(request: int, flags: int, family: str, names: bytes = b"") -> list[memoryview]:
    """The attributes of each object that the kernel has found."""
    header = bytes([_FAMILIES[family], 0, 0, 0])  # `struct nfgenmsg`.
    try:
        with closing(Netlink(NETLINK_NETFILTER)) as kernel:
            messages = kernel.request(request, flags, header + names)
    except OSError as error:
        # The last two come from a kernel without nftables.
        if error.errno in (errno.ENOENT, errno.EPROTONOSUPPORT, errno.EINVAL):
            return []
        raise
    return [memoryview(each)[HEADER_BYTES + len(header) :] for each in messages]
