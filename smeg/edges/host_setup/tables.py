"""Keeps smegmesh's tables of nftables in the kernel: that of the packet path, and one with the rules of each mesh.

These tables outlast the daemon. Beside them it holds copies that outlast a reload of the firewall (`held_tables`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from smeg.edges.firewalls.nftables import TIMEOUT_SECONDS, NftablesTable, has_chain, removal_script
from smeg.edges.host_setup.owned_tables import OwnedTables
from smeg.edges.system.commands import run
from smeg.edges.system.interfaces import mesh_interfaces
from smeg.edges.wireguard.errors import translate_errors
from smeg.host.nft_text import changed_elements, contents, table_name
from smeg.host.packet_path import EXIT_CHAINS, KILL_SWITCH_CHAIN, TABLE
from smeg.host.rules_filter import closed_filter, pausing_filter
from smeg.model.host_setup.host_plan import Filter
from smeg.model.settings.enforced_rules import FallbackPolicy

_EXIT_OF_RELEASE_3 = "smeg-exit"
_OFFER_OF_RELEASE_3 = "smeg-offer"
_REWRITING = "table inet smeg-test-of-rewriting { chain test { ip daddr set ip daddr & 0.0.0.255 | 192.0.2.0; }; }"


class Tables:
    """The methods that change a table return an error message, which is empty on success. `close` has to be called."""

    def __init__(self) -> None:
        self.owned = OwnedTables()
        self._can_rewrite: bool | None = None
        self._tables: dict[str, NftablesTable] = {}
        self._loaded: dict[str, Filter] = {}
        self._inherited = mesh_interfaces()
        """The interfaces that may have carried connections before this daemon has loaded a table for them."""
        self._successors: dict[str, str] = {}
        """The table that has replaced each one of a former interface."""
        self._replaced: set[str] | None = None
        """The interfaces whose tables of earlier releases are gone. None before the first success."""

    def close(self) -> None:
        self.owned.close()

    def can_rewrite_packets(self) -> bool:
        """Any other failure of `nft` shows when a table is loaded."""
        if self._can_rewrite is None:
            checked = run(["nft", "--check", _REWRITING], timeout=TIMEOUT_SECONDS)
            if checked.worked or "Operation not" in checked.error:
                self._can_rewrite = checked.worked
        return bool(self._can_rewrite)

    def ensure_packet_path(self, wanted: Filter | None, interfaces: Collection[str]) -> str:
        """The tables that earlier releases had for the host and for these interfaces go in the same transaction."""
        is_first = self._replaced is None
        new = set(interfaces) - (self._replaced or set())
        error = self._ensure(TABLE, wanted, _earlier_tables(new, is_first))
        if not error:
            self._replaced = new | (self._replaced or set())
        return error

    def ensure_rules(self, interface: str, wanted: Filter | None, former_interface: str = "") -> str:
        """Without a filter, no connection can begin, unless an earlier daemon has left a table. A filter replaces the
        table that the interface of a former key still has."""
        name, former = table_name(interface), table_name(former_interface)
        if wanted is None:
            if name not in self._loaded and self._table(name).exists():
                return ""
            has_table = bool(former) and self._table(former).exists()
            closed = closed_filter([interface, "" if has_table else former_interface])
            return self._ensure_rules(self._loaded.get(name, closed), interface, former_interface)
        error = self._ensure_rules(wanted, interface, former_interface)
        self._successors.pop(name, None)
        if error or not former or self._successors.get(former) == name:
            return error
        error = self.remove_rules(former_interface)
        if not error:
            self._successors[former] = name
        return error

    def _ensure_rules(self, wanted: Filter, interface: str, former_interface: str) -> str:
        name = table_name(interface)
        table = self._table(name)
        was_in_use = name in self._loaded or interface in self._inherited
        if not was_in_use or name in self.owned or (name in self._loaded and table.is_intact()) or table.exists():
            return self._ensure(name, wanted)
        # Connections may have begun while there was no table.
        self._loaded.pop(name, None)
        error = table.ensure(contents(pausing_filter([interface, former_interface]))) or self._ensure(name, wanted)
        if error:
            self._inherited.add(interface)
            table.ensure("")
        return error

    def remove_rules(self, interface: str) -> str:
        name = table_name(interface)
        return self._ensure(name, None, removal_script("inet", name))

    def _ensure(self, name: str, wanted: Filter | None, first: str = "") -> str:
        before = self._loaded.get(name)
        update = changed_elements(name, before, wanted) if before is not None and wanted is not None else ""
        table = self._table(name)
        if wanted is not None and wanted == before and not first and table.is_intact():
            error = ""
        else:
            error = table.ensure(contents(wanted) if wanted is not None else "", update, first)
        if wanted is None:
            self._loaded.pop(name, None)
        elif not error:
            self._loaded[name] = wanted
        if wanted is None or not error:
            self.owned.ensure(name, wanted if wanted is not None and wanted.is_held else None)
        return error

    def _table(self, name: str) -> NftablesTable:
        if name not in self._tables:
            self._tables[name] = NftablesTable("inet", name, has_large_sets=name != TABLE)
        return self._tables[name]


def fallback_filtering(interface: str) -> FallbackPolicy:
    """The way the host filters after the rules could not be loaded. The kernel keeps the table that it had, perhaps
    from an earlier daemon."""
    try:
        if has_chain(table_name(interface), "towards"):
            return FallbackPolicy.EARLIER_RULES
        return FallbackPolicy.CLOSED if has_chain(table_name(interface), "passing") else FallbackPolicy.OPEN
    except OSError:
        return FallbackPolicy.UNKNOWN


def has_kill_switch() -> bool:
    """Whether a table in the kernel keeps internet traffic inside an exit, as far as this user can see."""
    try:
        return has_chain(TABLE, KILL_SWITCH_CHAIN) or has_chain(_EXIT_OF_RELEASE_3, "last")
    except OSError:
        return False


def remove_exit_chains() -> str:
    """Let traffic leave directly, and leave the rest of the packet path as it is. Raises `LocalError` if the kernel
    does not say which chains there are."""
    with translate_errors("read the nftables tables", "the kernel"):
        named = [f"chain inet {TABLE} {name}" for name in EXIT_CHAINS if has_chain(TABLE, name)]
        has_earlier_table = has_chain(_EXIT_OF_RELEASE_3, "last")
    commands = [f"{verb} {each}\n" for verb in ("flush", "delete") for each in named]
    if has_earlier_table:
        commands.append(removal_script("inet", _EXIT_OF_RELEASE_3))
    return run(["nft", "-f", "-"], "".join(commands)).error if commands else ""


def _earlier_tables(interfaces: Iterable[str], of_host: bool) -> str:
    """Input for `nft` that removes the tables of releases 1 to 3. A mesh called `exit` keeps that of its rules."""
    tables = [(family, table_name(interface)) for interface in sorted(interfaces) for family in ("ip", "ip6")]
    if of_host:
        tables += [("inet", name) for name in sorted({_EXIT_OF_RELEASE_3, _OFFER_OF_RELEASE_3} - mesh_interfaces())]
    return "".join(removal_script(*table) for table in tables)
