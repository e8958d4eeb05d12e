"""Exchanges short codes for join tokens: `python -m smeg.client.codes.code_server PORT [GROUP]`.

The process runs only while a code is valid, and keeps codes and tokens only in memory. It is separate from smeg-node,
so that unauthenticated clients talk to a process without privileges or mesh keys. A code such as `7-amber-fox` is a
public *number*, which selects the token, and secret *words*, which are the password of a SPAKE2 exchange.

`smeg-cli` and `smeg-api` register tokens over an abstract Unix socket, with one line of JSON each way. Root, the user
who started the process, and the group of the daemon's control socket may use it.
"""

import asyncio

# `getaddrinfo` imports this late, when this process may no longer be allowed to read Python's own folder.
import encodings.idna  # noqa: F401
import os
import socket
import struct
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import msgspec
import orjson

from smeg.client.codes.code_exchange import OPENING_BYTES, PROOF_BYTES, Inviter, read_opening
from smeg.client.codes.code_offering import local_address
from smeg.client.codes.nobody import become_nobody
from smeg.client.codes.short_codes import MAX_NUMBER, ActiveCode, ActiveCodes
from smeg.documents.endpoints import Endpoint
from smeg.edges.control_socket.callers import is_authorised
from smeg.edges.control_socket.control_group import API_GROUP, find_group
from smeg.edges.port_mapping.mappings import PortMappings
from smeg.edges.system.sockets import parse_address
from smeg.errors import LocalError, RemoteError
from smeg.util.schedule import Schedule
from smeg.util.untrusted_json import parse_json

TOKEN_LENGTH_PREFIX = struct.Struct(">H")
# The first byte of a response.
STATUS_OK = b"\0"
STATUS_UNKNOWN_CODE = b"\1"
STATUS_WRONG_WORDS = b"\2"
MAX_LOCAL_REQUEST_BYTES = 64 * 1024
_EXCHANGE_TIMEOUT_SECONDS = 15.0
MAX_SILENT_CONNECTIONS = 256
_LEASE_SECONDS = 600
"""The port mapping's lifetime. It is short, in case this process is killed."""


class _TokenRegistration(msgspec.Struct):
    token: str
    seconds: float


class SilentConnections:
    """The connections that have not sent their first message. Beyond `MAX_SILENT_CONNECTIONS`, the oldest one of the
    host with the most is closed, so that one host cannot lock out the others."""

    def __init__(self) -> None:
        self._hosts: dict[asyncio.StreamWriter, bytes] = {}

    def add(self, writer: asyncio.StreamWriter) -> None:
        self._hosts[writer] = _source_prefix(writer.get_extra_info("peername"))
        if len(self._hosts) > MAX_SILENT_CONNECTIONS:
            busiest, _ = Counter(self._hosts.values()).most_common(1)[0]
            oldest = next(each for each, host in self._hosts.items() if host == busiest)
            self.remove(oldest)
            oldest.transport.abort()

    def remove(self, writer: asyncio.StreamWriter) -> None:
        self._hosts.pop(writer, None)


def _source_prefix(peer: tuple[str, int] | None) -> bytes:
    """Identifies a remote host: its IPv4 address or IPv6 /64."""
    address = parse_address(peer[0]) if peer is not None else None
    if address is None:
        return b""
    return address.packed[:8]  # 64 bits, which include all of an IPv4 address.


class RouterPort:
    """Keeps a NAT port mapping for the TCP port `number`, from the first `open` until `close`."""

    def __init__(self, number: int) -> None:
        self._port = "TCP", number
        self._mappings = PortMappings(os.urandom(12), _LEASE_SECONDS)  # PCP has a nonce of 12 bytes.
        self._executor = ThreadPoolExecutor(1, "router-port")
        self._renewal: asyncio.Task[None] | None = None

    async def open(self) -> Endpoint | None:
        """Request the mapping, and start renewing it. Returns the external endpoint, or None on failure."""
        endpoint = await self._renew()
        if self._renewal is None:
            self._renewal = asyncio.create_task(self._keep_open())
        return endpoint

    async def close(self) -> None:
        if self._renewal is not None:
            self._renewal.cancel()
        await asyncio.get_running_loop().run_in_executor(self._executor, self._mappings.close)
        self._executor.shutdown()

    async def _keep_open(self) -> None:
        while True:
            await asyncio.sleep(self._mappings.seconds_until_check())
            await self._renew()

    async def _renew(self) -> Endpoint | None:
        request = asyncio.get_running_loop().run_in_executor(self._executor, self._mappings.keep_open, [self._port])
        with suppress(LocalError):
            return (await request)[self._port]
        return None


class CodeServer:
    """Takes tokens from root, `owner` and processes in `group`, and gives each to the client that knows its code."""

    def __init__(self, owner: int, group: int | None) -> None:
        self._owner = owner
        self._group = group
        self._codes = ActiveCodes(os.urandom, time.time)
        self._silent_connections = SilentConnections()
        self._watchers: dict[int, asyncio.StreamWriter] = {}
        """By the number of a code, the local connection that waits for its outcome."""
        self._changed = asyncio.Event()
        self._router: RouterPort | None = None
        self._startup_deadline: float | None = time.monotonic() + _EXCHANGE_TIMEOUT_SECONDS
        """When to exit if no token has been registered yet. None afterwards."""

    async def run(self, public: socket.socket, local: socket.socket) -> None:
        """Serve until no code is valid any more."""
        local_task = asyncio.create_task(self._accept_local(local, public.getsockname()[1]))
        async with await asyncio.start_server(self._serve_remote, sock=public):
            while (seconds := self._expire()) is not None:
                self._changed.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout(seconds):
                        await self._changed.wait()
        local_task.cancel()
        if self._router is not None:
            await self._router.close()

    def _expire(self) -> float | None:
        """Remove expired codes. Returns the seconds until the next expiry, or None if the process should exit."""
        # `remove_expired` and `is_due` record the earliest future time that they see in `schedule.deadline`.
        schedule = Schedule(time.monotonic())
        self._codes.remove_expired(schedule)
        if schedule.is_due(self._startup_deadline):
            self._startup_deadline = None
        return None if schedule.deadline is None else schedule.deadline - schedule.now

    async def _accept_local(self, local: socket.socket, port: int) -> None:
        # asyncio's server would call listen(2) again, and clients' SO_PEERCRED would then show the user `nobody`.
        while True:
            connection, _ = await asyncio.get_running_loop().sock_accept(local)
            reader, writer = await asyncio.open_unix_connection(sock=connection, limit=MAX_LOCAL_REQUEST_BYTES)
            await self._serve_local(port, reader, writer)

    async def _serve_local(self, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Handle one request on the local socket.

        - `{"token", "seconds"}` registers a token. The response is `{"number", "words"}` or `{"error"}`.
        - `{"router": true}` requests a port mapping. The response is `{"opened"}` with the endpoint, or null.
        - `{"watch": NUMBER}` is confirmed with `{"watching": true}`. Later, `{"delivered"}` says whether a client has
          got the token, or the code has run out of attempts.
        """
        if is_authorised(writer.get_extra_info("socket").fileno(), self._current_group(), self._owner):
            with suppress(OSError, ValueError, TimeoutError):  # msgspec's `ValidationError` is a `ValueError`.
                async with asyncio.timeout(_EXCHANGE_TIMEOUT_SECONDS):
                    request = parse_json(await reader.readline())
                match request:
                    case {"router": True}:
                        response = await self._open_at_router(port)
                    case {"watch": int(number)} if 0 < number <= MAX_NUMBER:
                        self._watchers[number] = writer
                        writer.write(b'{"watching": true}\n')
                        return
                    case _:
                        response = self._add_code(msgspec.convert(request, _TokenRegistration))
                writer.write(orjson.dumps(response) + b"\n")
                self._changed.set()
        await _close(writer)

    def _current_group(self) -> int | None:
        """The default group of root's daemon may have been created after this process started."""
        if self._group is None and self._owner == 0:
            with suppress(LocalError):
                return find_group(API_GROUP)
        return self._group

    def _add_code(self, registration: _TokenRegistration) -> dict[str, Any]:
        self._startup_deadline = None
        try:
            number, words = self._codes.add(registration.token.encode(), time.monotonic() + registration.seconds)
        except LocalError as error:
            return {"error": [error.problem.code, error.problem.message, error.problem.hint]}
        return {"number": number, "words": words}

    async def _open_at_router(self, port: int) -> dict[str, Any]:
        self._router = self._router or RouterPort(port)
        endpoint = await self._router.open()
        return {"opened": str(endpoint) if endpoint is not None else None}

    async def _serve_remote(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Handle an unauthenticated TCP client that wants to redeem a code. Bad input only ends its connection."""
        with suppress(OSError, EOFError, TimeoutError, RemoteError):
            async with asyncio.timeout(_EXCHANGE_TIMEOUT_SECONDS):
                await self._exchange(reader, writer)
        self._changed.set()
        await _close(writer)

    async def _exchange(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """The inviter's side of the exchange. Each opening costs the code an attempt, and a receipt removes it."""
        self._silent_connections.add(writer)
        try:
            opening = await reader.readexactly(OPENING_BYTES)
        finally:
            self._silent_connections.remove(writer)

        number, message = read_opening(opening)
        code = self._codes.attempt(number, time.monotonic())
        if code is None:
            writer.write(STATUS_UNKNOWN_CODE)
            return

        is_last_attempt = not code.attempts_left
        try:
            await self._deliver(number, code, message, reader, writer)
        finally:
            if is_last_attempt:
                self._tell_watcher(number, {"delivered": False})

    async def _deliver(
        self, number: int, code: ActiveCode, message: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        inviter = Inviter(number, code.words, message)
        writer.write(STATUS_OK + inviter.answer)
        if not inviter.check_proof(await reader.readexactly(PROOF_BYTES)):
            writer.write(STATUS_WRONG_WORDS + bytes([code.attempts_left]))
            return

        self._tell_watcher(number, {"delivered": True})
        ciphertext = inviter.encrypt(code.token)
        writer.write(STATUS_OK + TOKEN_LENGTH_PREFIX.pack(len(ciphertext)) + ciphertext)
        if inviter.check_receipt(await reader.readexactly(PROOF_BYTES)):
            self._codes.remove(number, code)

    def _tell_watcher(self, number: int, outcome: dict[str, bool]) -> None:
        if watcher := self._watchers.pop(number, None):
            watcher.write(orjson.dumps(outcome) + b"\n")
            watcher.close()


async def _close(writer: asyncio.StreamWriter) -> None:
    with suppress(OSError, TimeoutError):
        async with asyncio.timeout(_EXCHANGE_TIMEOUT_SECONDS):
            writer.close()
            await writer.wait_closed()


def listen_on_all_addresses(port: int) -> socket.socket:
    if socket.has_dualstack_ipv6():
        return socket.create_server(("", port), family=socket.AF_INET6, dualstack_ipv6=True)
    return socket.create_server(("", port))


def main() -> None:
    """Bind the sockets, drop root privileges, and print `ready` or the error. Then detach from stdio and serve."""
    port = int(sys.argv[1])
    owner = os.geteuid()
    group = int(sys.argv[2]) if len(sys.argv) > 2 else None
    local = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        public = listen_on_all_addresses(port)
        local.bind(local_address(port))
        local.listen()
        local.setblocking(False)
    except OSError as error:
        print(error.strerror, flush=True)
        sys.exit(1)
    if owner == 0:
        try:
            become_nobody()
        except OSError as error:
            print(f"cannot drop root privileges: {error.strerror}", flush=True)
            sys.exit(1)
    print("ready", flush=True)
    # Close the inherited pipes, so that a reader waiting for EOF does not wait for this process.
    null = os.open(os.devnull, os.O_RDWR)
    for descriptor in (0, 1, 2):
        os.dup2(null, descriptor)
    asyncio.run(CodeServer(owner, group).run(public, local))


if __name__ == "__main__":
    main()
