"""Maintains owned copies of nftables tables, which no other process can change or remove, even by `flush ruleset`.

A table with `flags owner` belongs to the netlink socket that created it, and is deleted when that socket closes. `nft`
exits after each command, so a long-lived child process of the daemon, the *holder* (`table_holder.py`), loads them.
"""

from __future__ import annotations

import subprocess
import sys
from contextlib import suppress

from smeg.edges.host_setup import table_holder
from smeg.host.nft_text import changed_elements, table_body
from smeg.model.host_setup.host_plan import Filter

SUFFIX = ".held"
"""Appended to the name of the ordinary table."""


class OwnedTables:
    """For use from one thread; the tables are deleted when that thread exits. `close` has to be called."""

    def __init__(self) -> None:
        self._holder: _Holder | None = None
        self._loaded: dict[str, Filter] = {}
        self._errors: dict[str, str] = {}
        """Why the last `ensure` of a table has failed."""

    def __contains__(self, name: str) -> bool:
        return name in self._loaded and self._holder is not None and self._holder.is_running

    @property
    def error(self) -> str:
        """Why a table could not be loaded; empty if all were."""
        return next(iter(self._errors.values()), "")

    def ensure(self, name: str, wanted: Filter | None) -> None:
        """Create or update the owned copy of the table `name`. None removes it. Each call retries a failure."""
        self._forget_lost_tables()
        current = self._loaded.get(name)
        self._errors.pop(name, None)
        if current == wanted:
            return
        table = f"{name}{SUFFIX}"
        removal = f"delete table inet {table}\n" if current is not None else ""
        if wanted is not None:
            error = self._load(table, current, wanted, removal)
            if not error:
                self._loaded[name] = wanted
                return
            self._errors[name] = error
        # An outdated copy would refuse packets that are allowed now. Closing the socket removes it in any case.
        self._loaded.pop(name, None)
        if removal and self._run(removal) != "":
            self.close()  # The next `ensure` of each other table loads it again.

    def close(self) -> None:
        """Stop the holder, which makes the kernel delete the tables."""
        if self._holder is not None:
            self._holder.close()
        self._holder = None
        self._loaded.clear()

    def _load(self, table: str, current: Filter | None, wanted: Filter, removal: str) -> str:
        """Update only the set elements if possible, or else replace the table. Returns an error message, or ""."""
        update = changed_elements(table, current, wanted) if current is not None else ""
        if update and self._run(update) == "":
            return ""
        return self._run(f"{removal}table inet {table} {{\n  flags owner\n{table_body(wanted)}}}\n")

    def _forget_lost_tables(self) -> None:
        """If the holder was killed, its tables are gone, and the next `ensure` of each table loads it again."""
        if self._holder is not None and not self._holder.is_running:
            self.close()

    def _run(self, commands: str) -> str:
        """Returns an error message, which is empty on success."""
        try:
            self._holder = self._holder or _Holder()
        except OSError as error:
            return f"the process that holds the tables cannot be started: {error}"
        return self._holder.run(commands)


class _Holder:
    """A process of `table_holder.py`. Raises `OSError` if it cannot be started."""

    def __init__(self) -> None:
        # In a session of its own, the process does not get the Ctrl-C that is meant for the daemon.
        self._process = subprocess.Popen(
            [sys.executable, "-I", "-S", "-X", "utf8", table_holder.__file__],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,
        )

    @property
    def is_running(self) -> bool:
        return self._process.poll() is None

    def run(self, commands: str) -> str:
        """Returns an error message, which is empty on success. There is no timeout: if the holder hangs, `status`
        reports the calling actor as stuck, and systemd's watchdog restarts the daemon, which kills the holder."""
        assert self._process.stdin is not None and self._process.stdout is not None, "both are pipes"
        # If the pipe is broken, the reply is missing, too.
        with suppress(BrokenPipeError):
            self._process.stdin.write(commands.encode() + b"\0")
            self._process.stdin.flush()
        reply = self._process.stdout.readline()
        if not reply:
            return f"the process that holds the tables has ended with status {self._process.wait()}"
        return reply.decode(errors="replace").strip()

    def close(self) -> None:
        self._process.kill()
        self._process.communicate()
