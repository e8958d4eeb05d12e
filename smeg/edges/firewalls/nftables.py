"""Loads an nftables table with `nft`, and restores it when another process has changed or removed it.

The owner of a table calls `NftablesTable.ensure` when the rules change, and whenever `HostWatch` reports a change of
the host. The name of every table begins with `smeg-`. `smeg/model/host_setup/nft_text.py` writes their contents.
"""

from __future__ import annotations

import errno
import logging
import re
from contextlib import closing

from smeg.edges.netlink.host_watch import nftables_generation
from smeg.edges.netlink.requests import DUMP, GET, HEADER_BYTES, NETLINK_NETFILTER, Netlink, attributes, text_attribute
from smeg.edges.system.commands import CommandResult, run
from smeg.model.host_setup.nft_text import KILL_SWITCH_CHAIN, LEGACY_EXIT_TABLE, LEGACY_KILL_SWITCH_CHAIN, TABLE
from smeg.problems.nftables import NftError

_LOAD_COMMAND = ("nft", "-f", "-")
_ELEMENT_COUNT = re.compile(r"[ \t]*# count \d+")
_DYNAMIC_ELEMENTS = re.compile(r"(flags dynamic[^}]*?)\s*elements = \{[^}]*\}")
TIMEOUT_SECONDS = 45.0
"""On a slow machine, the first table has to wait until the kernel has loaded its modules. The timeout has to stay below
the time after which an actor counts as stuck."""
# From linux/netfilter.h and linux/netfilter/nf_tables.h.
_NFT_MSG_GETTABLE = 10 << 8 | 1
_NFT_MSG_GETCHAIN = 10 << 8 | 4
_FAMILIES = {"inet": 1, "ip": 2, "arp": 3, "netdev": 5, "bridge": 7, "ip6": 10}
_NFTA_TABLE_NAME = 1
_NFTA_CHAIN_NAME = 3


def nft_error(result: CommandResult) -> NftError | None:
    return None if result.worked else NftError(result.error, result.is_missing, result.has_timed_out)


def removal_script(family: str, name: str) -> str:
    """Input for `nft -f` that removes a table. nftables can only delete one that exists, so it is created first."""
    return f"table {family} {name} {{ }}\ndelete table {family} {name}\n"


def replacement_script(family: str, name: str, rules: str) -> str:
    """Input for `nft -f` that replaces a whole table atomically. Without rules it removes the table."""
    return removal_script(family, name) + (f"table {family} {name} {{\n{rules}}}\n" if rules else "")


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


class NftablesTable:
    """Keeps one table loaded. With `has_large_sets`, the elements of sets are not checked for changes
    by other tools, because listing them takes long."""

    def __init__(self, family: str, name: str, has_large_sets: bool = False) -> None:
        self._family = family
        self._name = name
        self._list_options = ("--terse", "--stateless") if has_large_sets else ("--stateless",)
        self._rules: str | None = ""
        """The rules that were loaded last. Empty if there should be no table, and None if loading failed."""
        self._listing = ""
        """The table as nftables listed it after that."""
        self._generation = 0
        """The nftables generation id at the last listing. The kernel increments it with every change."""

    def ensure(self, rules: str, update: str = "", preamble: str = "") -> NftError | None:
        """Make the table contain exactly these rules, or remove it if there are none.

        `update` is an incremental `nft` script from the previous rules to these. If it is empty or fails, the whole
        table is replaced. `preamble` is a script to run before that, in the same transaction."""
        if rules == self._rules and not preamble and self.is_intact():
            return None

        can_update = bool(update) and not preamble and self.is_intact()
        if can_update and run(_LOAD_COMMAND, update, TIMEOUT_SECONDS).worked:
            error = None
        else:
            full_script = preamble + replacement_script(self._family, self._name, rules)
            error = nft_error(run(_LOAD_COMMAND, full_script, TIMEOUT_SECONDS))

        self._rules = None if error else rules
        self._generation = nftables_generation()
        self._listing = self._list()
        return error

    def adopt(self) -> None:
        """Let the next `ensure` try its `update` on the table that an earlier daemon may have left."""
        self._generation = nftables_generation()
        self._rules = self._listing = self._list()
        if not self._listing:
            self._rules = None

    def exists(self) -> bool:
        return has_table(self._family, self._name)

    def is_intact(self) -> bool:
        """Whether the table is still as it was loaded. A positive result is cached until nftables changes again."""
        if self._rules is None:
            return False
        if self._rules and not self._listing:
            # Another process removed the table before it could be listed.
            return False
        generation = nftables_generation()
        if generation != self._generation and self._list() != self._listing:
            return False
        self._generation = generation
        return True

    def _list(self) -> str:
        """Empty if there is no such table. The elements that packets have added to sets are left out."""
        if not self.exists():
            return ""
        listed = run(["nft", *self._list_options, "list", "table", self._family, self._name], timeout=TIMEOUT_SECONDS)
        if listed.error and self.exists():
            logging.getLogger(__name__).warning("cannot list the nftables table %s: %s", self._name, listed.error)
        without_counts = _ELEMENT_COUNT.sub("", listed.output)
        return _DYNAMIC_ELEMENTS.sub(r"\1", without_counts)
