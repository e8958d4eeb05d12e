"""Keeps one table of nftables as it should be, also when other programs change or remove it."""

from __future__ import annotations

from smeg.edges.system.commands import run
from smeg.edges.system.host_watch import filter_generation


def table_name(interface: str) -> str:
    """The name of the tables for an interface. nftables accepts only ASCII."""
    return interface if interface.isascii() else interface.encode("punycode").decode()


class FilterTable:
    """`family` and `name` identify the table."""

    def __init__(self, family: str, name: str) -> None:
        self._table = (family, name)
        self._rules = ""
        self._error = ""
        self._listed = ""
        """The table as nftables listed it at the last check."""
        self._generation = 0

    def text(self, rules: str) -> str:
        """Input for `nft -f` that replaces the whole table at once. Without rules it removes the table."""
        family, name = self._table
        # nftables can only delete a table that exists, so it is created first.
        removal = f"table {family} {name} {{ }}\ndelete table {family} {name}\n"
        return f"{removal}table {family} {name} {{\n{rules}}}\n" if rules else removal

    def keep(self, rules: str) -> str:
        """Have exactly these rules in the table, or no table without rules. Returns an error message, or nothing if it
        worked.

        The table is only written if the rules have changed, or if another program has changed or removed it."""
        done = rules == self._rules and not self._error
        if done and (self._generation == filter_generation() or self._is_there()):
            return ""
        self._rules = rules
        self._error = run(["nft", "-f", "-"], self.text(rules)).error
        self._is_there()
        return self._error

    def _is_there(self) -> bool:
        """Whether the table is the same as at the last call."""
        self._generation, before = filter_generation(), self._listed
        self._listed = run(["nft", "--stateless", "list", "table", *self._table]).output
        return self._listed == before
