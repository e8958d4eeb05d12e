"""Talks to the process that gives out tokens for short codes. `offer_token` runs on the machine that invites, and
`fetch_token` on the one that joins."""

from __future__ import annotations

import socket
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

import orjson

from smeg.documents.endpoints import Endpoint, is_private, parse_endpoint
from smeg.edges.serving.code_server import ANSWERED, LENGTH, UNKNOWN, local_address
from smeg.edges.serving.control_group import is_in_group
from smeg.edges.system.underlay import connect
from smeg.errors import LocalError, RemoteError
from smeg.local.code_exchange import MESSAGE_BYTES, Joiner
from smeg.local.codes import Code

_TIMEOUT = 10.0
_ROUTER_TIMEOUT = 30.0
"""seconds to wait for a router. It may have to be asked in several ways."""
_OUTER_ADDRESS_TIMEOUT = 4.0
"""seconds to connect to a router's address, if the code also names an inner one."""
_NEW_CODE_HINT = "run `smeg-cli invite --code` on that machine for a new code"


def offer_token(token: str, seconds: float, port: int, group: int | None = None) -> tuple[int, str]:
    """Offer a token for so many seconds on this TCP port of this machine. Returns the number and the words of its new
    code. The processes of a group may share the port. Raises `LocalError`."""
    with _server(port, group) as connection:
        if not is_in_group(connection.fileno(), group, if_unknown=False):
            raise LocalError(
                "code-failed",
                f"another user is already serving a code on port {port}",
                "wait ten minutes, until that code has expired",
            )
        match _request(connection, {"token": token, "seconds": seconds}):
            case {"number": int(number), "words": str(words)}:
                return number, words
            case {"error": [str(code), str(message), str(hint)]}:
                raise LocalError(code, message, hint)
    raise LocalError("code-failed", "the process that serves codes did not answer", "try again")


def open_at_router(port: int) -> Endpoint | None:
    """Have the router forward this TCP port while codes are served there. Returns the endpoint that it opened, or None
    if it does not forward the port."""
    with suppress(OSError), _connect_local(port) as connection:
        connection.settimeout(_ROUTER_TIMEOUT)
        match _request(connection, {"router": True}):
            case {"opened": str(endpoint)}:
                return parse_endpoint(endpoint)
    return None


def _request(connection: socket.socket, request: Mapping[str, Any]) -> Mapping[str, Any]:
    connection.sendall(orjson.dumps(request) + b"\n")
    with connection.makefile("rb") as answers:
        answer: Mapping[str, Any] = orjson.loads(answers.readline() or b"{}")
    return answer


def _server(port: int, group: int | None) -> socket.socket:
    """A connection to the process that serves codes on this port. The process is started if it does not run."""
    with suppress(OSError):
        return _connect_local(port)
    command = [sys.executable, "-P", "-m", "smeg.edges.serving.code_server", str(port)]
    command += [str(group)] if group is not None else []
    process = subprocess.Popen(
        command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        cwd="/",
        start_new_session=True,
    )
    assert process.stdout is not None
    with process.stdout as output:
        error = output.readline().decode().strip()
    try:
        return _connect_local(port)
    except OSError:
        message = f"cannot serve codes on TCP port {port}: {error or 'the process for it failed'}"
        hint = "free the port, or create a token with `smeg-cli invite --output FILE`"
        raise LocalError("code-failed", message, hint) from None


def _connect_local(port: int) -> socket.socket:
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        connection.settimeout(_TIMEOUT)
        connection.connect(local_address(port))
    except OSError:
        connection.close()
        raise
    return connection


def fetch_token(code: Code) -> tuple[str, Endpoint]:
    """Fetch the token for a code from the machine that the code names. Returns it with the endpoint that answered.
    Raises `LocalError`."""
    *before, last = code.dial_endpoints
    for endpoint in before:
        # If both machines are behind the same router, its own address may not work.
        with suppress(OSError):
            return _fetch_from(code, endpoint, connect(endpoint, _OUTER_ADDRESS_TIMEOUT)), endpoint
    return _fetch_from(code, last, _connect_remote(last)), last


def _connect_remote(endpoint: Endpoint) -> socket.socket:
    """Raises `LocalError`."""
    host, port = endpoint.host, endpoint.port
    forward = f"if {host} belongs to a router or a cloud, it has to forward TCP port {port} to that machine"
    try:
        return connect(endpoint, _TIMEOUT)
    except ConnectionRefusedError:
        message = f"{host} has no valid code now: the code has been used, or is older than ten minutes"
        raise LocalError(
            "code-over", message, f"{_NEW_CODE_HINT}; {forward}" if not is_private(host) else _NEW_CODE_HINT
        ) from None
    except TimeoutError as error:
        message = f"{host} does not answer on TCP port {port}"
        hint = "open that port there while you use the code, or join with a token from `smeg-cli invite --output FILE`"
        raise LocalError("code-unanswered", message, f"{hint}; {forward}" if not is_private(host) else hint) from error
    except OSError as error:
        message = f"cannot connect to {host} on TCP port {port}: {error.strerror or error}"
        raise LocalError("code-unanswered", message, "check the address after the @") from error


def _fetch_from(code: Code, endpoint: Endpoint, connection: socket.socket) -> str:
    """Fetch the token over this connection. Raises `LocalError`."""
    host = endpoint.host
    try:
        with connection:
            connection.settimeout(_TIMEOUT)
            return _exchange(connection, Joiner(code.number, code.words), host)
    except (OSError, EOFError) as error:
        message = f"{host} accepted a connection on TCP port {endpoint.port}, but ended the exchange"
        hint = "try again; if it fails again, see which program has that port there: `ss -ltnp`"
        raise LocalError("code-unanswered", message, hint) from error
    except RemoteError as error:
        raise LocalError(error.problem.code, f"{host} answered, but {error.problem.message}", _NEW_CODE_HINT) from error


def _exchange(connection: socket.socket, joiner: Joiner, host: str) -> str:
    connection.sendall(joiner.opening)
    with connection.makefile("rb") as answers:

        def read(count: int) -> bytes:
            received = answers.read(count)
            if len(received) != count:
                raise EOFError
            return received

        if read(1) == UNKNOWN:
            raise LocalError(
                "code-over", f"{host} does not know this code: it may be used, expired or mistyped", _NEW_CODE_HINT
            )
        connection.sendall(joiner.prove(read(MESSAGE_BYTES)))
        if read(1) != ANSWERED:
            (left,) = read(1)
            hint = f"type it again: {left} more attempts" if left else f"the code no longer works; {_NEW_CODE_HINT}"
            raise LocalError("code-wrong", "these are not the words of the code", hint)
        token = joiner.decrypt(read(*LENGTH.unpack(read(LENGTH.size))))
        connection.sendall(joiner.receipt())
    return token.decode("ascii", "replace")
