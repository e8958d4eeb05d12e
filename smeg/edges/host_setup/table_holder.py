"""Runs as a child process that passes commands to libnftables(3), keeping one netlink socket open until EOF.

The socket owns the tables with `flags owner` (`owned_tables.py`). The library cannot run in the daemon: its select(2)
aborts the process for a descriptor above 1,023, and a peer with a thousand clients has no lower one left.

Each command on standard input ends with a zero byte. The reply is one line: the error, or empty. This file imports only
the standard library, so that the process starts quickly and stays small.
"""

from __future__ import annotations

import ctypes
import signal
import sys
from collections.abc import Iterator

_LIBRARY = "libnftables.so.1"
_READ_BYTES = 65536
_PR_SET_PDEATHSIG = 1


def main() -> None:
    # If this process hangs, it never sees the end of its input, and would keep the tables from the next daemon.
    # So the kernel kills this process as soon as the thread that has started it ends.
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))
    try:
        library = ctypes.CDLL(_LIBRARY)
    except OSError as error:
        for _ in _commands():
            print(error, flush=True)
        return
    library.nft_ctx_new.restype = ctypes.c_void_p
    library.nft_ctx_get_error_buffer.restype = ctypes.c_char_p
    context = ctypes.c_void_p(library.nft_ctx_new(0))
    library.nft_ctx_buffer_output(context)
    library.nft_ctx_buffer_error(context)
    for command in _commands():
        status = library.nft_run_cmd_from_buffer(context, command)
        errors: bytes = library.nft_ctx_get_error_buffer(context) or b""
        first_line = errors.decode(errors="replace").strip().partition("\n")[0]
        print((first_line or "nftables gave no reason") if status else "", flush=True)


def _commands() -> Iterator[bytes]:
    """Yields the complete commands. An unterminated one means that the daemon was killed while writing it."""
    unfinished = b""
    with open(sys.stdin.fileno(), "rb", buffering=0, closefd=False) as source:
        while data := source.read(_READ_BYTES):
            *commands, unfinished = (unfinished + data).split(b"\0")
            yield from commands


if __name__ == "__main__":
    main()
