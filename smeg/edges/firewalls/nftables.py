"""Loads an nftables table with `nft`, and restores it when another process has changed or removed it.

The owner of a table calls `NftablesTable.ensure` when the rules change, and whenever `ForeignChangeWatch` reports a
change. The name of every table begins with `smeg-`. `smeg/model/host_setup/nft_text.py` writes their contents.
"""

import logging
import re
from functools import partial

from smeg.edges.firewalls.foreign_changes import foreign_generation, own_transaction
from smeg.edges.netlink.host_watch import nftables_generation
from smeg.edges.netlink.nftables_objects import has_table
from smeg.edges.system.commands import CommandResult, run
from smeg.problems.nftables import NftError

_ELEMENT_COUNT = re.compile(r"[ \t]*# count \d+")
_DYNAMIC_ELEMENTS = re.compile(r"(flags dynamic[^}]*?)\s*elements = \{[^}]*\}")
MAX_FULLY_CHECKED_BYTES = 64 * 1024
"""About two addresses for each of 1,000 members."""
TIMEOUT_SECONDS = 45.0
"""On a slow machine, the first table has to wait until the kernel has loaded its modules. The timeout has to stay below
the time after which an actor counts as stuck."""


def nft_error(result: CommandResult) -> NftError | None:
    return None if result.worked else NftError(result.error, result.is_missing, result.has_timed_out)


def _load(script: str) -> NftError | None:
    return nft_error(run(["nft", "-f", "-"], script, TIMEOUT_SECONDS))


def removal_script(family: str, name: str) -> str:
    """Input for `nft -f` that removes a table. nftables can only delete one that exists, so it is created first."""
    return f"table {family} {name} {{ }}\ndelete table {family} {name}\n"


def replacement_script(family: str, name: str, rules: str) -> str:
    """Input for `nft -f` that replaces a whole table atomically. Without rules it removes the table."""
    return removal_script(family, name) + (f"table {family} {name} {{\n{rules}}}\n" if rules else "")


class NftablesTable:
    """Keeps one table loaded. Listing many elements of sets takes long. So they are not checked for changes by other
    tools with `has_large_sets`, or in a table of more than `MAX_FULLY_CHECKED_BYTES`."""

    def __init__(self, family: str, name: str, has_large_sets: bool = False) -> None:
        self._family = family
        self._name = name
        self._has_large_sets = has_large_sets
        self._rules: str | None = ""
        """The rules that were loaded last. Empty if there should be no table, and None if loading failed."""
        self._listing = ""
        """The table as nftables listed it after that."""
        self._generation = 0
        """The `foreign_generation` at the last listing."""
        self._is_in_doubt = False
        """Whether another process has changed nftables between loading and listing, so the listing may show damage."""

    def ensure(
        self, rules: str, update: str = "", preamble: str = "", rewrites_chains: bool = False
    ) -> NftError | None:
        """Make the table contain exactly these rules, or remove it if there are none.

        `update` is an incremental `nft` script from the previous rules to these. If it is empty or fails, the whole
        table is replaced. `preamble` is a script to run before that, in the same transaction. `rewrites_chains` says
        that `update` replaces all rules, and so also repairs them."""
        if rules == self._rules and not preamble and self.is_intact():
            return None

        was_in_doubt = self._is_in_doubt
        can_update = bool(update) and not preamble and self._suits_update(rewrites_chains)
        before = nftables_generation()
        if can_update and not own_transaction(partial(_load, update)):
            error = None
        else:
            replace = partial(_load, preamble + replacement_script(self._family, self._name, rules))
            error = replace() if preamble else own_transaction(replace)  # A preamble changes other tables.

        self._rules = None if error else rules
        self._generation = foreign_generation()
        self._listing = self._list()
        # The second time is trusted, or a program that reacts to each change of nftables would cause endless loads.
        self._is_in_doubt = not was_in_doubt and nftables_generation() > before + 1
        return error

    def _suits_update(self, rewrites_chains: bool) -> bool:
        """An update keeps the table's damage, unless it replaces all rules."""
        return rewrites_chains if self._is_in_doubt else self.is_intact()

    def adopt(self) -> None:
        """Let the next `ensure` try its `update` on the table that an earlier daemon may have left."""
        self._generation = foreign_generation()
        self._rules = self._listing = self._list()
        if not self._listing:
            self._rules = None

    def exists(self) -> bool:
        return has_table(self._family, self._name)

    def is_intact(self) -> bool:
        """Whether the table is still as it was loaded. A positive result is cached until a foreign change."""
        if self._rules is None or self._is_in_doubt:
            return False
        if self._rules and not self._listing:
            # Another process removed the table before it could be listed.
            return False
        generation = foreign_generation()
        if generation != self._generation and self._list() != self._listing:
            return False
        self._generation = generation
        return True

    def _list(self) -> str:
        """Empty if there is no such table. The elements that packets have added to sets are left out."""
        if not self.exists():
            return ""
        is_large = self._has_large_sets or len(self._rules or "") > MAX_FULLY_CHECKED_BYTES
        options = ("--stateless", "--terse") if is_large else ("--stateless",)
        listed = run(["nft", *options, "list", "table", self._family, self._name], timeout=TIMEOUT_SECONDS)
        if listed.error and self.exists():
            logging.getLogger(__name__).warning("cannot list the nftables table %s: %s", self._name, listed.error)
        without_counts = _ELEMENT_COUNT.sub("", listed.output)
        return _DYNAMIC_ELEMENTS.sub(r"\1", without_counts)
