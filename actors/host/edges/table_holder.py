"""The *holder*: a child process that passes commands to libnftables(3), whose netlink socket owns the copies of tables.

The library cannot run in the daemon: its select(2) aborts the process for a descriptor above 1,023, and a peer with a
thousand clients has no lower one left. Each command on standard input ends with a zero byte. The reply is one line: the
error, or empty.

At the end of its input, the holder is an *orphan*. Mesh interfaces outlive their daemon, so it keeps each copy until
another daemon has replaced that table, or no mesh interface is left. It exits with its last copy. At
`LIFT_SIGNAL` it deletes only the chains for using an exit node, because the rest still protects the interfaces.

The arguments are the daemon's PID, the prefix of mesh interfaces, the main table, its exit chains (joined by commas),
and the *guard chains*: a daemon never loads a table with such a chain without a copy. This file imports only the
standard library, and not `re`, `typing`, `collections` or `contextlib`, so that the process stays small.
"""

# ruff: noqa: SIM105

import ctypes
import errno
import os
import select
import signal
import socket
import stat
import struct
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

LIFT_SIGNAL = signal.SIGUSR1
_LIBRARY = "libnftables.so.1"
_READ_BYTES = 65536
# From linux/netlink.h, linux/rtnetlink.h and linux/netfilter/nf_tables.h.
_NETLINK_NETFILTER = 12
_RTMGRP_LINK = 1 << 0
_NFTABLES_GROUP = 1 << 6
_NFT_MSG_GETTABLE = 10 << 8 | 1
_NFT_MSG_GETCHAIN = 10 << 8 | 4
_DUMP_INET = struct.pack("=HIIB3x", 0x301, 0, 0, 1)
"""The rest of a request after its length and type: NLM_F_REQUEST | NLM_F_DUMP, and the family `inet`."""
_NLMSG_ERROR, _NLMSG_DONE = 2, 3
_NLM_F_DUMP_INTR = 0x10
_NFTA_TABLE_NAME, _NFTA_CHAIN_NAME, _NFTA_TABLE_HANDLE = 1, 3, 4
_MAX_DUMPS = 1000


def copy_name(table: str, holder: int) -> str:
    """With the PID of the holder in the name, the next daemon can load its copy before this one is deleted."""
    return f"{table}.{holder}.held"


def parse_copy_name(name: str) -> tuple[str, int]:
    """The inverse of `copy_name`. "" and 0 for the name of another table."""
    table, _, holder = name.removesuffix(".held").rpartition(".")
    is_copy = name.endswith(".held") and table and holder.isdecimal()
    return (table, int(holder)) if is_copy else ("", 0)


def table_handles() -> dict[str, int]:
    """The handle of each `inet` table, by name. A table that was created later has a higher one. Raises `OSError`."""
    tables = _dump(_NFT_MSG_GETTABLE)
    return {_text(each[_NFTA_TABLE_NAME]): int.from_bytes(each.get(_NFTA_TABLE_HANDLE, b""), "big") for each in tables}


def chains_of(table: str) -> set[str]:
    """The names of the chains in an `inet` table. Raises `OSError`."""
    chains = _dump(_NFT_MSG_GETCHAIN)
    return {_text(each[_NFTA_CHAIN_NAME]) for each in chains if _text(each[_NFTA_TABLE_NAME]) == table}


class _LiftRequests:
    """Receives `LIFT_SIGNAL`, and is readable after it."""

    def __init__(self, main_table: str, exit_chains: Collection[str]) -> None:
        self.table = main_table
        self._exit_chains = exit_chains
        self._pipe, writer = os.pipe2(os.O_NONBLOCK)
        signal.set_wakeup_fd(writer, warn_on_full_buffer=False)
        signal.signal(LIFT_SIGNAL, lambda *_: None)

    def fileno(self) -> int:
        return self._pipe

    def serve(self, nftables: _Nftables) -> bool:
        """Returns whether there was a request."""
        try:
            os.read(self._pipe, _READ_BYTES)
        except BlockingIOError:
            return False
        copy = copy_name(self.table, os.getpid())
        chains = chains_of(copy).intersection(self._exit_chains)
        commands = [f"{verb} chain inet {copy} {chain}\n" for verb in ("flush", "delete") for chain in chains]
        if commands and (error := nftables.run("".join(commands).encode())):
            try:
                os.write(sys.stderr.fileno(), f"cannot lift the kill switch in {copy}: {error}\n".encode())
            except OSError:  # A terminal may be gone. The sender notices that the chains remain.
                pass
        return True


class _Nftables:
    def __init__(self) -> None:
        self._library = ctypes.CDLL(_LIBRARY)
        self._library.nft_ctx_new.restype = ctypes.c_void_p
        self._library.nft_ctx_get_error_buffer.restype = ctypes.c_char_p
        self._context = ctypes.c_void_p(self._library.nft_ctx_new(0))
        self._library.nft_ctx_buffer_output(self._context)
        self._library.nft_ctx_buffer_error(self._context)

    def run(self, command: bytes) -> str:
        """Returns an error message, which is empty on success."""
        status = self._library.nft_run_cmd_from_buffer(self._context, command)
        errors: bytes = self._library.nft_ctx_get_error_buffer(self._context) or b""
        first_line = errors.decode(errors="replace").strip().partition("\n")[0]
        return (first_line or "nftables gave no reason") if status else ""

    def drop_cache(self) -> None:
        """The library keeps its copy of the ruleset until a command finds it outdated. An empty one reads nothing."""
        self.run(b"")


def main() -> None:
    _, _daemon, interface_prefix, main_table, exit_chains, *guard_chains = sys.argv
    lifts = _LiftRequests(main_table, exit_chains.split(","))
    try:
        nftables = _Nftables()
    except OSError as error:
        for _ in _commands():
            _reply(str(error))
        return
    for command in _commands():
        _reply(nftables.run(command))
        nftables.drop_cache()
        _release_free_memory()

    # An inherited pipe would keep the daemon's parent waiting.
    if stat.S_ISFIFO(os.fstat(sys.stderr.fileno()).st_mode):
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stderr.fileno())
    _hold_as_orphan(nftables, interface_prefix, guard_chains, lifts)


def _release_free_memory() -> None:
    """Otherwise glibc would keep what the largest table needed while it was parsed. musl lacks this function."""
    if malloc_trim := getattr(ctypes.CDLL(None), "malloc_trim", None):
        malloc_trim(ctypes.c_size_t(0))


def _commands() -> Iterator[bytes]:
    """Yields the complete commands. An unterminated one means that the daemon was killed while writing it."""
    unfinished = b""
    while data := os.read(sys.stdin.fileno(), _READ_BYTES):
        *commands, unfinished = (unfinished + data).split(b"\0")
        yield from commands


def _reply(line: str) -> None:
    try:
        os.write(sys.stdout.fileno(), f"{line}\n".encode())
    except BrokenPipeError:  # The daemon was killed during the command.
        pass


def _hold_as_orphan(
    nftables: _Nftables, interface_prefix: str, guard_chains: Collection[str], lifts: _LiftRequests
) -> None:
    subscriptions = [_subscribe(socket.NETLINK_ROUTE, _RTMGRP_LINK), _subscribe(_NETLINK_NETFILTER, _NFTABLES_GROUP)]
    at_first = _versions(guard_chains)
    held = {table for table, holder in map(parse_copy_name, at_first) if holder == os.getpid()}
    while any(name.startswith(interface_prefix) for _, name in socket.if_nameindex()):
        now = _versions(guard_chains)
        if lifts.serve(nftables) and lifts.table in now:
            # The sender will remove the kill switch from the table itself, which must not count as a replacement.
            handle, _ = now[lifts.table]
            at_first[lifts.table] = handle, False
        for table in [each for each in held if _is_replaced(each, at_first, now)]:
            held.remove(table)
            if error := nftables.run(f"delete table inet {copy_name(table, os.getpid())}".encode()):
                sys.exit(f"cannot delete the outdated copy of {table}, so all copies end: {error}")
        if not held:
            return
        _wait_for_change(subscriptions, lifts)


def _versions(guard_chains: Collection[str]) -> dict[str, tuple[int, bool]]:
    """For each table, its handle and whether it has a guard chain."""
    for _ in range(_MAX_DUMPS):
        handles = table_handles()
        chains = _dump(_NFT_MSG_GETCHAIN)
        guarded = {_text(each[_NFTA_TABLE_NAME]) for each in chains if _text(each[_NFTA_CHAIN_NAME]) in guard_chains}
        if handles == table_handles():  # After a flush between the dumps, a table would seem to have lost its chains.
            break
    return {name: (handle, name in guarded) for name, handle in handles.items()}


def _is_replaced(table: str, at_first: Mapping[str, tuple[int, bool]], now: Mapping[str, tuple[int, bool]]) -> bool:
    own_handle, _ = at_first[copy_name(table, os.getpid())]
    has_newer_copy = any(parse_copy_name(name)[0] == table and handle > own_handle for name, (handle, _) in now.items())
    if has_newer_copy:
        return True
    if table not in now:  # It was flushed.
        return False

    # With a guard chain, either a newer copy will follow, or no daemon has loaded it: nftables.service restores the
    # kill switch after its flush.
    _, is_guarded = now[table]
    return not is_guarded and now[table] != at_first.get(table)


def _subscribe(protocol: int, groups: int) -> socket.socket:
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, protocol)
    sock.bind((0, groups))
    return sock


def _wait_for_change(subscriptions: list[socket.socket], lifts: _LiftRequests) -> None:
    poller = select.poll()
    for descriptor in (lifts.fileno(), *(sock.fileno() for sock in subscriptions)):
        poller.register(descriptor, select.POLLIN)
    poller.poll()
    for sock in subscriptions:
        try:
            while sock.recv(1):
                pass
        except OSError:  # The queue is empty, or has overflowed.
            continue


def _dump(request: int) -> list[dict[int, bytes]]:
    """The attributes of each nftables object of one kind, in the family `inet`. Raises `OSError`."""
    for _ in range(_MAX_DUMPS):
        try:
            return list(_dump_once(request))
        except InterruptedError:
            continue
    raise OSError(errno.EBUSY, "the nftables ruleset keeps changing")


def _dump_once(request: int) -> Iterator[dict[int, bytes]]:
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER) as sock:
        sock.send(struct.pack("=IH", 6 + len(_DUMP_INET), request) + _DUMP_INET)
        while True:
            for (kind, flags, _, _), body in _records("=IHHII", sock.recv(_READ_BYTES)):
                if flags & _NLM_F_DUMP_INTR:
                    raise InterruptedError
                if kind in (_NLMSG_ERROR, _NLMSG_DONE):
                    if code := -struct.unpack_from("=i", body)[0]:
                        raise OSError(code, os.strerror(code))
                    return
                yield {attribute: value for (attribute,), value in _records("=HH", body[4:])}  # After `nfgenmsg`.


def _records(header: str, data: bytes) -> Iterator[tuple[list[int], bytes]]:
    """Split netlink messages or attributes. Yields the fields of the `header` after the length, and the payload."""
    offset = 0
    while offset < len(data):
        length, *fields = struct.unpack_from(header, data, offset)
        yield fields, data[offset + struct.calcsize(header) : offset + length]
        offset += (length + 3) & ~3


def _text(attribute: bytes) -> str:
    return attribute.rstrip(b"\0").decode(errors="replace")


if __name__ == "__main__":
    main()
