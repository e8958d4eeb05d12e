"""Maintains smegmesh's nftables tables: the main one, for the whole host, and one with each mesh's access rules (ACL).

The tables survive the daemon. Some also get an *owned* copy (`flags owner`), which survives a firewall reload.
Loading the main table also removes the *legacy* tables, which releases up to 1.2 leave on the host. The functions below
`Tables` work on what the kernel has, such as a kill switch that an earlier daemon has left.
"""

from collections.abc import Collection, Iterable

from actors.host.edges.owned_tables import OwnedTables
from actors.host.packet_path import EXIT_CHAINS
from smeg.acl.nft_table import FORWARD_CHAIN, TARGETS_CHAIN, closed_filter, pausing_filter
from smeg.edges.firewalls.nftables import TIMEOUT_SECONDS, NftablesTable, nft_error, removal_script
from smeg.edges.netlink.nftables_objects import has_chain
from smeg.edges.system.commands import run
from smeg.edges.system.interfaces import mesh_interfaces
from smeg.edges.wireguard.errors import translate_errors
from smeg.model.host_setup.host_plan import Filter
from smeg.model.host_setup.nft_text import (
    LEGACY_EXIT_TABLE,
    LEGACY_KILL_SWITCH_CHAIN,
    TABLE,
    changed_elements,
    table_body,
    table_name,
)
from smeg.model.settings.enforced_rules import FallbackPolicy
from smeg.problems.nftables import NftError

_LEGACY_EXIT_NODE_TABLE = "smeg-offer"
_ABSENT = ""  # As the body of a table, this removes the table.
_REWRITE_TEST = "table inet smeg-test-of-rewriting { chain test { ip daddr set ip daddr & 0.0.0.255 | 192.0.2.0; }; }"


class Tables:
    """The methods that change a table return None on success. `close` has to be called."""

    def __init__(self) -> None:
        self.owned = OwnedTables()
        self._can_rewrite: bool | None = None
        """None until the kernel has given a definite answer."""
        self._tables: dict[str, NftablesTable] = {}
        self._bridge_table = NftablesTable("bridge", TABLE)
        self._loaded: dict[str, Filter] = {}
        """What this daemon has loaded last, by the name of the table."""
        self._maybe_in_use = mesh_interfaces()
        """The interfaces that may have carried connections before this daemon has loaded a table for them."""
        self._replaced_by: dict[str, str] = {}
        """For the table of each interface from before a key rotation, the table that has replaced it."""
        self._migrated: set[str] = set()
        """The interfaces whose legacy tables were removed."""
        self._is_host_migrated = False

    def close(self) -> None:
        self.owned.close()

    def can_rewrite_packets(self) -> bool:
        """Whether the kernel allows stateless address rewriting. Other `nft` errors surface when a table is loaded."""
        if self._can_rewrite is None:
            result = run(["nft", "--check", _REWRITE_TEST], timeout=TIMEOUT_SECONDS)
            is_refused = "Operation not" in result.error  # "... permitted" or "... supported".
            if result.worked or is_refused:
                self._can_rewrite = result.worked
        return bool(self._can_rewrite)

    def ensure_main_table(self, wanted: Filter | None, interfaces: Collection[str]) -> NftError | None:
        """Load the main table, or remove it if `wanted` is None. The same transaction removes the legacy tables of the
        host and of these mesh interfaces, once."""
        unmigrated = set(interfaces) - self._migrated
        removals = _legacy_removals(unmigrated, include_host_tables=not self._is_host_migrated)
        error = self._remove(TABLE, removals) if wanted is None else self._load(TABLE, wanted, removals)
        if not error:
            self._migrated.update(interfaces)
            self._is_host_migrated = True
        return error

    def ensure_bridge_table(self, wanted: Filter | None) -> NftError | None:
        """It has its own transaction, because a kernel may lack the family `bridge`."""
        return self._bridge_table.ensure(_ABSENT if wanted is None else table_body(wanted))

    def ensure_rules(self, interface: str, wanted: Filter | None, former_interface: str = "") -> NftError | None:
        """Load an interface's access rules (None if unknown). `former_interface` is the one before a key rotation."""
        if wanted is None:
            return self._ensure_interim_rules(interface, former_interface)
        self._replaced_by.pop(table_name(interface), None)  # It is in use again, so the next rotation must remove it.
        if error := self._load_rules(wanted, interface, former_interface):
            return error
        return self._remove_former(interface, former_interface)

    def _remove_former(self, interface: str, former_interface: str) -> NftError | None:
        name = table_name(interface)
        former = table_name(former_interface)
        if not former_interface or self._replaced_by.get(former) == name:
            return None
        error = self.remove_rules(former_interface)
        if not error:
            self._replaced_by[former] = name
        return error

    def _ensure_interim_rules(self, interface: str, former_interface: str) -> NftError | None:
        """While the rules are unknown, keep the last table, even a previous daemon's, or else deny all connections.
        A former interface that still has its own table stays under those rules."""
        name = table_name(interface)
        former = table_name(former_interface)
        if name not in self._loaded and self._is_in_kernel(name):
            return None
        has_former_table = bool(former_interface) and self._table(former).exists()
        deny_all = closed_filter([interface] if has_former_table else [interface, former_interface])
        return self._load_rules(self._loaded.get(name, deny_all), interface, former_interface)

    def _load_rules(self, wanted: Filter, interface: str, former_interface: str) -> NftError | None:
        name = table_name(interface)
        was_in_use = name in self._loaded or interface in self._maybe_in_use
        if not was_in_use or self._is_in_kernel(name):
            return self._load(name, wanted)
        # TCP connections may predate the table. `pausing_filter` drops their packets until conntrack is running.
        self._loaded.pop(name, None)
        table = self._table(name)
        pause = pausing_filter([interface, former_interface])
        error = table.ensure(table_body(pause))
        if not error:
            error = self._load(name, wanted)
        if error:
            self._maybe_in_use.add(interface)
            table.ensure(_ABSENT)  # Stop dropping packets. If this fails too, the first error is the one to report.
        return error

    def _is_in_kernel(self, name: str) -> bool:
        """Whether the kernel has the table or an owned copy. Cached knowledge is used first."""
        table = self._table(name)
        if name in self.owned:
            return True
        if name in self._loaded and table.is_intact():
            return True
        return table.exists() or self.owned.is_inherited(name)

    def remove_rules(self, interface: str) -> NftError | None:
        name = table_name(interface)
        return self._remove(name, removal_script("inet", name))

    def _load(self, name: str, wanted: Filter, preamble: str = "") -> NftError | None:
        """Load a table and its owned copy. `preamble` is an `nft` script for the same transaction."""
        before = self._loaded.get(name)
        table = self._table(name)
        if wanted.has_owned_copy and self.owned.is_inherited(name):
            self.owned.ensure(name, wanted)  # The orphan may delete its copy as soon as the table is replaced.
        if wanted != before or preamble or not table.is_intact():
            update = changed_elements(name, before, wanted) if before is not None else ""
            if error := table.ensure(table_body(wanted), update, preamble):
                return error
        self._loaded[name] = wanted
        self.owned.ensure(name, wanted if wanted.has_owned_copy else None)
        return None

    def _remove(self, name: str, preamble: str) -> NftError | None:
        error = self._table(name).ensure(_ABSENT, preamble=preamble)
        self._loaded.pop(name, None)
        self.owned.ensure(name, None)
        return error

    def _table(self, name: str) -> NftablesTable:
        if name not in self._tables:
            self._tables[name] = NftablesTable("inet", name)
        return self._tables[name]


def fallback_filtering(interface: str) -> FallbackPolicy:
    """The filtering in effect after the access rules failed to load. The kernel keeps the previous table, which may
    be from an earlier daemon."""
    try:
        if has_chain(table_name(interface), TARGETS_CHAIN):  # A deny-all table lacks this chain.
            return FallbackPolicy.EARLIER_RULES
        if has_chain(table_name(interface), FORWARD_CHAIN):
            return FallbackPolicy.CLOSED
        return FallbackPolicy.OPEN
    except OSError:
        return FallbackPolicy.UNKNOWN


def remove_exit_chains() -> NftError | None:
    """Remove the chains for using an exit node from the main table. Raises `LocalError` if it cannot be queried."""
    with translate_errors("read the nftables tables", "the kernel"):
        chains = [f"chain inet {TABLE} {name}" for name in EXIT_CHAINS if has_chain(TABLE, name)]
        has_legacy_table = has_chain(LEGACY_EXIT_TABLE, LEGACY_KILL_SWITCH_CHAIN)

    commands = [f"flush {chain}\n" for chain in chains]
    commands += [f"delete {chain}\n" for chain in chains]
    if has_legacy_table:
        commands.append(removal_script("inet", LEGACY_EXIT_TABLE))
    if not commands:
        return None
    return nft_error(run(["nft", "-f", "-"], "".join(commands)))


def _legacy_removals(interfaces: Iterable[str], include_host_tables: bool) -> str:
    """An `nft` script that removes the legacy tables, unless a mesh now has a table of that name."""
    tables = [(family, table_name(interface)) for interface in sorted(interfaces) for family in ("ip", "ip6")]
    if include_host_tables:
        host_tables = {LEGACY_EXIT_TABLE, _LEGACY_EXIT_NODE_TABLE} - mesh_interfaces()
        tables += [("inet", name) for name in sorted(host_tables)]
    return "".join(removal_script(*table) for table in tables)
