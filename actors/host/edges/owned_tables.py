"""Maintains owned copies of nftables tables, which no other process can change or remove, even by `flush ruleset`.

A table with `flags owner` belongs to the netlink socket that created it, and is deleted when that socket closes. `nft`
exits after each command, so a long-lived child process of the daemon, the *holder* (`table_holder.py`), loads them.
The holder outlives the daemon as an *orphan*, so the copies protect the interfaces until the next daemon has its own.
"""

import os
import subprocess
import sys
import threading
from contextlib import suppress
from functools import partial

from actors.host.confinement import CONFINING_CHAIN
from actors.host.edges import table_holder
from actors.host.edges.orphaned_holders import find_orphans, kill_orphan
from actors.host.packet_path import EXIT_CHAINS
from smeg.acl.nft_table import TARGETS_CHAIN
from smeg.edges.firewalls.foreign_changes import own_transaction
from smeg.edges.system.interfaces import MESH_PREFIX, mesh_interfaces
from smeg.edges.system.other_process import OtherProcess
from smeg.model.host_setup.host_plan import Filter
from smeg.model.host_setup.nft_text import KILL_SWITCH_CHAIN, TABLE, changed_elements, table_body, table_name

_GUARD_CHAINS = (KILL_SWITCH_CHAIN, TARGETS_CHAIN, CONFINING_CHAIN)
"""A table with one of these chains always gets a copy."""


class OwnedTables:
    """Not thread-safe. `close` has to be called."""

    def __init__(self) -> None:
        self._holder: _Holder | None = None
        self._loaded: dict[str, Filter] = {}
        self._errors: dict[str, str] = {}
        """Why the last `ensure` of a table has failed."""
        self._ensured: set[str] = set()
        """The tables of which an orphan's copy is outdated."""
        self._orphan_error = ""

    def __contains__(self, name: str) -> bool:
        return name in self._loaded and self._holder is not None and self._holder.is_running

    @property
    def error(self) -> str:
        """Why a table could not be loaded, or an outdated copy not removed; empty if all is well."""
        return next(iter(self._errors.values()), self._orphan_error)

    def is_inherited(self, name: str) -> bool:
        """Whether an orphan is known to have a copy of the table, which this object has not replaced yet."""
        with suppress(OSError):  # `ensure` reports it.
            return name not in self._ensured and any(name in tables for tables in self._orphans().values())
        return False

    def ensure(self, name: str, wanted: Filter | None) -> None:
        """Create or update the owned copy of the table `name`. None removes it. Each call retries a failure."""
        self._ensure_copy(name, wanted)
        self._ensured.add(name)
        try:
            self._kill_outdated_orphans()
        except OSError as error:
            self._orphan_error = str(error)
        else:
            self._orphan_error = ""

    def close(self) -> None:
        """Leave the copies to an orphan while a mesh interface needs them, and otherwise remove them."""
        if self._holder is not None and self._loaded and mesh_interfaces():
            self._holder.detach()
            self._holder = None
        self._kill_holder()

    def _orphans(self) -> dict[OtherProcess, set[str]]:
        return find_orphans(self._holder.pid if self._holder is not None else None)

    def _kill_outdated_orphans(self) -> None:
        for orphan, tables in self._orphans().items():
            in_use = {TABLE, *map(table_name, mesh_interfaces())}
            if tables & in_use <= self._ensured:
                kill_orphan(orphan)

    def _ensure_copy(self, name: str, wanted: Filter | None) -> None:
        self._forget_lost_tables()
        current = self._loaded.get(name)
        self._errors.pop(name, None)
        if current == wanted:
            return
        try:
            holder = self._holder = self._holder or _Holder()
        except OSError as failure:
            self._errors[name] = f"the process that holds the tables cannot be started: {failure}"
            return

        table = table_holder.copy_name(name, holder.pid)
        removal = f"delete table inet {table}\n" if current is not None else ""
        if wanted is not None:
            error = own_transaction(partial(holder.load, table, current, wanted, removal))
            if not error:
                self._loaded[name] = wanted
                return
            self._errors[name] = error
        # An outdated copy would refuse packets that are allowed now. Closing the socket removes it in any case.
        self._loaded.pop(name, None)
        if removal and holder.run(removal) != "":
            self._kill_holder()  # The next `ensure` of each other table loads it again.

    def _kill_holder(self) -> None:
        """This makes the kernel delete the tables."""
        if self._holder is not None:
            self._holder.kill()
        self._holder = None
        self._loaded.clear()

    def _forget_lost_tables(self) -> None:
        """If the holder was killed, its tables are gone, and the next `ensure` of each table loads it again."""
        if self._holder is not None and not self._holder.is_running:
            self._kill_holder()


class _Holder:
    """A process of `table_holder.py`. Raises `OSError` if it cannot be started."""

    def __init__(self) -> None:
        arguments = [str(os.getpid()), MESH_PREFIX, TABLE, ",".join(EXIT_CHAINS), *_GUARD_CHAINS]
        # In a session of its own, the process does not get the Ctrl-C that is meant for the daemon.
        self._process = subprocess.Popen(
            [sys.executable, "-I", "-S", "-X", "utf8", table_holder.__file__, *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,
            cwd="/",
        )
        self.pid = self._process.pid

    @property
    def is_running(self) -> bool:
        return self._process.poll() is None

    def load(self, table: str, current: Filter | None, wanted: Filter, removal: str) -> str:
        """Update only the set elements if possible, or else replace the table. Returns an error message, or ""."""
        update = changed_elements(table, current, wanted) if current is not None else ""
        if update and self.run(update) == "":
            return ""
        return self.run(f"{removal}table inet {table} {{\n  flags owner\n{table_body(wanted)}}}\n")

    def run(self, commands: str) -> str:
        """Returns an error message, which is empty on success. There is no timeout: if the holder hangs, `status`
        reports the calling actor as stuck, and systemd's watchdog restarts the daemon, and the next one kills it."""
        assert self._process.stdin is not None and self._process.stdout is not None, "both are pipes"
        # If the pipe is broken, the reply is missing, too.
        with suppress(BrokenPipeError):
            self._process.stdin.write(commands.encode() + b"\0")
            self._process.stdin.flush()
        reply = self._process.stdout.readline()
        if not reply:
            return f"the process that holds the tables has ended with status {self._process.wait()}"
        return reply.decode(errors="replace").strip()

    def detach(self) -> None:
        """End the input, which makes the process an orphan. A thread reaps it, in case the daemon keeps running."""
        assert self._process.stdin is not None and self._process.stdout is not None, "both are pipes"
        with suppress(BrokenPipeError):
            self._process.stdin.close()
        self._process.stdout.close()
        threading.Thread(target=self._process.wait, name="orphaned holder", daemon=True).start()

    def kill(self) -> None:
        self._process.kill()
        self._process.communicate()
