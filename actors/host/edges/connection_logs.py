"""Keeps each mesh's connection log (`smeg/acl/log_table.py`) in the kernel, and lists it on a thread when asked.

A table outlives the daemon as long as its mesh has an interface. A failure here never affects the access rules.
"""

import struct
import time
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from smeg import messages as m
from smeg.acl.log_table import TABLE_PREFIX, ages_by_set, interpret, log_sets, log_table_for, log_table_name
from smeg.edges.firewalls.nftables import TIMEOUT_SECONDS, NftablesTable, removal_script
from smeg.edges.netlink.nftables_objects import set_expiries, table_names
from smeg.edges.system.commands import run
from smeg.model.host_setup.connection_log import ConnectionLog, NotRecorded
from smeg.model.host_setup.kernel_routing import Address
from smeg.problems.nftables import NftError

CACHE_SECONDS = 30.0


class ConnectionLogs:
    """The owner must call `close`, which leaves the tables."""

    def __init__(self, log_error: Callable[[str], None]) -> None:
        self.wanted: dict[str, str] = {}
        """The chains, by mesh id."""
        self._ensured: dict[str, str] = {}
        """`wanted` at the last `ensure`."""
        self._log_error = log_error
        self._is_on = True
        self._tables: dict[str, NftablesTable] = {}
        self._errors: dict[str, NftError | None] = {}
        """The result of the last attempt to load each mesh's table."""
        self._removal_error = ""
        self._reader = ThreadPoolExecutor(1, "connection log")
        self._listings: dict[str, tuple[float, ConnectionLog]] = {}
        """The last listing of each mesh, after the time at which it began. The reader's thread adds them."""

    def close(self) -> None:
        self._reader.shutdown(wait=False, cancel_futures=True)

    @property
    def is_outdated(self) -> bool:
        return self.wanted != self._ensured

    def ensure(self, is_on: bool, mesh_addresses: Collection[Address], main_error: NftError | None) -> None:
        """Load the wanted tables, and remove those of meshes that neither run nor have one of `mesh_addresses`.
        After a `main_error` with the main table, nothing is loaded: an `nft` that hangs would delay the actor more."""
        self._is_on = is_on
        self._ensured = dict(self.wanted)
        wanted = self.wanted if is_on else {}
        self._tables = {mesh: table for mesh, table in self._tables.items() if mesh in wanted}
        for mesh, (began, _) in list(self._listings.items()):
            if time.monotonic() - began > CACHE_SECONDS:
                self._listings.pop(mesh)
        before = self._errors
        self._errors = {mesh: main_error or self._load(mesh, chains) for mesh, chains in wanted.items()}
        for mesh, error in self._errors.items():
            if error and not main_error and error != before.get(mesh):
                self._log_error(error.text)

        needed = {*map(log_table_name, wanted), *map(log_table_for, mesh_addresses)}
        failure = _remove_all_except(needed if is_on else ())
        if failure and failure != self._removal_error:
            self._log_error(failure)
        self._removal_error = failure

    def read(self, asked: m.ConnectionsAsked, done: Callable[[m.ConnectionsRead], object]) -> None:
        """Calls `done`, possibly on another thread."""
        if reason := self._why_not_recorded(asked.mesh):
            done(m.ConnectionsRead(asked.request_id, ConnectionLog(not_recorded=reason)))
            return
        # Questions that wait for the thread share one listing.
        oldest = time.monotonic() - (0 if asked.is_first_page else CACHE_SECONDS)
        self._reader.submit(lambda: done(m.ConnectionsRead(asked.request_id, self._listing(asked.mesh, oldest))))

    def _why_not_recorded(self, mesh: str) -> NotRecorded | None:
        if not self._is_on:
            return "off"
        if mesh not in self._errors:
            return "starting"
        if error := self._errors[mesh]:
            return "no-nftables" if error.is_missing else "failed"
        return None

    def _load(self, mesh: str, chains: str) -> NftError | None:
        name = log_table_name(mesh)
        if mesh not in self._tables:
            self._tables[mesh] = NftablesTable("inet", name, has_large_sets=True)
            self._tables[mesh].adopt()
        keeping_sets = f"flush table inet {name}\ntable inet {name} {{\n{chains}}}\n"
        return self._tables[mesh].ensure(log_sets() + chains, update=keeping_sets, rewrites_chains=True)

    def _listing(self, mesh: str, oldest: float) -> ConnectionLog:
        began, cached = self._listings.get(mesh, (oldest, None))
        if cached is not None and began >= oldest:
            return cached
        began = time.monotonic()
        try:
            sets = ages_by_set(partial(set_expiries, log_table_name(mesh)))
        except (OSError, ValueError, struct.error) as error:
            self._log_error(f"cannot read the connection log: {error}")
            return ConnectionLog(not_recorded="failed")
        # The sets are read one after another, and their times are rounded to seconds.
        log = interpret(sets, tolerance=time.monotonic() - began + 1)
        self._listings[mesh] = began, log
        return log


def _remove_all_except(needed: Collection[str]) -> str:
    """Returns an error message, or ""."""
    try:
        unused = [name for name in table_names("inet") if name.startswith(TABLE_PREFIX) and name not in needed]
    except OSError as error:
        return f"cannot list the nftables tables: {error}"
    script = "".join(removal_script("inet", name) for name in unused)
    return run(["nft", "-f", "-"], script, TIMEOUT_SECONDS).error if unused else ""
