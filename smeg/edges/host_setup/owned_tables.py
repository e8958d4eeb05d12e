"""Holds tables of nftables that no other program can change or remove, not even by `flush ruleset`.

A table with `flags owner` belongs to the netlink socket that has made it, and ends with that socket. The program `nft`
ends after each command, so these tables are loaded by `table_holder.py`, a child process that ends with the daemon.
"""

from __future__ import annotations

import subprocess
import sys
from contextlib import suppress

from smeg.edges.host_setup import table_holder
from smeg.host.nft_text import changed_elements, contents
from smeg.model.host_setup.host_plan import Filter

SUFFIX = ".held"
"""The name of a held table is that of the ordinary one, and this."""


class OwnedTables:
    """For use from one thread, with which the held tables end. `close` has to be called."""

    def __init__(self) -> None:
        self._holder: _Holder | None = None
        self._held: dict[str, Filter] = {}
        self._refused: dict[str, tuple[Filter, str]] = {}
        """The contents that could not be loaded, and why. They are not tried again."""

    def __contains__(self, name: str) -> bool:
        self._forget_lost_tables()
        return name in self._held

    @property
    def error(self) -> str:
        """Why a table is not held; empty if all are."""
        return next((error for _, error in self._refused.values()), "")

    def ensure(self, name: str, wanted: Filter | None) -> None:
        """Hold a copy of the table with this name, or none."""
        self._forget_lost_tables()
        held = self._held.get(name)
        if name in self._refused and self._refused[name][0] == wanted:
            return
        self._refused.pop(name, None)
        if held == wanted:
            return
        table = f"{name}{SUFFIX}"
        removal = f"delete table inet {table}\n" if held is not None else ""
        if wanted is not None:
            update = changed_elements(table, held, wanted) if held is not None else ""
            whole = f"{removal}table inet {table} {{\n  flags owner\n{contents(wanted)}}}\n"
            error = self._run(whole) if not update or self._run(update) else ""
            if not error:
                self._held[name] = wanted
                return
            self._refused[name] = wanted, error
        # An outdated copy would refuse packets that are allowed now. Closing the socket removes it in any case.
        self._held.pop(name, None)
        if removal and self._run(removal):
            self.close()

    def close(self) -> None:
        """The kernel removes the tables."""
        if self._holder is not None:
            self._holder.close()
        self._holder = None
        self._held.clear()

    def _forget_lost_tables(self) -> None:
        """If the holder was killed, its tables are gone, and the next `ensure` of each table loads it again."""
        if self._holder is not None and not self._holder.is_running:
            self.close()
            self._refused.clear()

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
        """Returns an error message, which is empty on success."""
        assert self._process.stdin is not None and self._process.stdout is not None, "both are pipes"
        # If the pipe is broken, the answer is missing, too.
        with suppress(BrokenPipeError):
            self._process.stdin.write(commands.encode() + b"\0")
            self._process.stdin.flush()
        answer = self._process.stdout.readline()
        if not answer:
            return f"the process that holds the tables has ended with status {self._process.wait()}"
        return answer.decode(errors="replace").strip()

    def close(self) -> None:
        self._process.kill()
        self._process.communicate()
