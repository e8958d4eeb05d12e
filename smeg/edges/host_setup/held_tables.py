"""Holds tables of nftables that no other program can change or remove, not even by `flush ruleset`.

A table with `flags owner` belongs to the netlink socket that has made it, and ends with that socket. The program `nft`
ends after each command, so these tables are loaded by its library, libnftables(3), which keeps one socket open.
"""

from __future__ import annotations

import ctypes

from smeg.host.nft_text import changed_elements, contents
from smeg.model.host_plan import Filter

SUFFIX = ".held"
"""The name of a held table is that of the ordinary one, and this."""
_LIBRARY = "libnftables.so.1"


class HeldTables:
    """For use from one thread. `close` has to be called."""

    def __init__(self) -> None:
        self._session: _Session | None = None
        self._held: dict[str, Filter] = {}
        self._refused: dict[str, tuple[Filter, str]] = {}
        """The contents that could not be loaded, and why. They are not tried again."""

    def __contains__(self, name: str) -> bool:
        return name in self._held

    @property
    def error(self) -> str:
        """Why a table is not held; empty if all are."""
        return next((error for _, error in self._refused.values()), "")

    def ensure(self, name: str, wanted: Filter | None) -> None:
        """Hold a copy of the table with this name, or none."""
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
        if self._session is not None:
            self._session.close()
        self._session = None
        self._held.clear()

    def _run(self, commands: str) -> str:
        """Returns an error message, which is empty on success."""
        try:
            self._session = self._session or _Session()
        except OSError as error:
            return str(error)
        return self._session.run(commands)


class _Session:
    """A context of libnftables. Raises `OSError` if the library is not installed."""

    def __init__(self) -> None:
        self._library = library = ctypes.CDLL(_LIBRARY)
        library.nft_ctx_new.restype = ctypes.c_void_p
        library.nft_ctx_get_error_buffer.restype = ctypes.c_char_p
        self._context = ctypes.c_void_p(library.nft_ctx_new(0))
        library.nft_ctx_buffer_output(self._context)
        library.nft_ctx_buffer_error(self._context)

    def run(self, commands: str) -> str:
        status = self._library.nft_run_cmd_from_buffer(self._context, commands.encode())
        errors: bytes = self._library.nft_ctx_get_error_buffer(self._context) or b""
        first_line = errors.decode(errors="replace").strip().partition("\n")[0]
        return (first_line or "nftables gave no reason") if status else ""

    def close(self) -> None:
        self._library.nft_ctx_free(self._context)
