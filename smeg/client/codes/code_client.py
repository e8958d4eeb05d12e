"""Redeems a short code for a join token, at `code_server.py` on the inviting machine (SPAKE2 over TCP)."""

import socket
from contextlib import suppress

from smeg.client.codes.code_exchange import MESSAGE_BYTES, Joiner
from smeg.client.codes.code_server import STATUS_OK, STATUS_UNKNOWN_CODE, TOKEN_LENGTH_PREFIX
from smeg.client.codes.short_codes import Code
from smeg.documents.endpoints import Endpoint, is_private
from smeg.edges.system.interfaces import read_local_networks
from smeg.edges.underlay.http_proxy import HttpProxy, ProxyError, connect_through
from smeg.edges.underlay.remote_hosts import connect
from smeg.errors import LocalError, RemoteError
from smeg.wire.ports import in_words, inviter_ports

_TIMEOUT = 10.0
_FIRST_ROUND_TIMEOUT = 3.0
"""The connect timeout for each address of a code that has both a public and a LAN (`lan`) address. If both fail, the
likelier one is retried with `_TIMEOUT`, and its error is reported."""
_NEW_CODE_HINT = "run `smeg-cli invite --code` on that machine for a new code"


def fetch_token(code: Code, proxy: HttpProxy | None = None) -> tuple[str, Endpoint]:
    """Returns the token and the endpoint that provided it. Raises `LocalError`."""
    if code.lan is not None:
        # If both machines are behind the same NAT, its public address may not work (no hairpinning).
        for endpoint in code.dial_endpoints:
            with suppress(OSError):
                connection = connect(endpoint, _FIRST_ROUND_TIMEOUT)
                return _fetch_from(code, endpoint, connection), endpoint

    likeliest = code.endpoint
    if code.lan is not None and read_local_networks().is_on_link(code.lan.host):
        likeliest = code.lan
    connection = _connect_or_explain(likeliest, proxy)
    return _fetch_from(code, likeliest, connection), likeliest


def _connect_or_explain(endpoint: Endpoint, proxy: HttpProxy | None) -> socket.socket:
    host = endpoint.host
    port = endpoint.port
    forward_hint = f"if {host} belongs to a router or a cloud, it has to forward them to that machine"
    ports = f"{in_words(inviter_ports(wireguard=port))} (with the default gossipPort)"
    firewall_hint = f"that machine's firewall has to allow {ports}, and `smeg-cli doctor` there prints the commands"
    try:
        return connect_through(proxy, endpoint, _TIMEOUT)
    except ProxyError as error:
        hint = "a token from `smeg-cli invite --output FILE` needs only the gossip port"
        raise LocalError("code-unanswered", f"cannot connect to {endpoint}: {error.strerror}", hint) from error
    except ConnectionRefusedError:
        message = (
            f"{host} has no valid code now: the code has been used, or is older than ten minutes; or a firewall "
            f"rejects TCP port {port}"
        )
        hint = f"{_NEW_CODE_HINT}; if a new code fails too, {firewall_hint}"
        raise LocalError("code-over", message, hint if is_private(host) else f"{hint}; {forward_hint}") from None
    except TimeoutError as error:
        message = f"{host} does not answer on TCP port {port}"
        nat_hint = "this private address works only in its own network" if is_private(host) else forward_hint
        hint = (
            f"check that the machine is on; {firewall_hint}; {nat_hint}. A token from "
            f"`smeg-cli invite --output FILE` does not need TCP port {port}"
        )
        raise LocalError("code-unanswered", message, hint) from error
    except OSError as error:
        message = f"cannot connect to {host} on TCP port {port}: {error.strerror or error}"
        hint = f"check the address after the @ and this host's network; if they are right, {firewall_hint}"
        raise LocalError("code-unanswered", message, hint) from error


def _fetch_from(code: Code, endpoint: Endpoint, connection: socket.socket) -> str:
    host = endpoint.host
    try:
        with connection:
            connection.settimeout(_TIMEOUT)
            return _exchange(connection, Joiner(code.number, code.words), host)
    except (OSError, EOFError) as error:
        message = f"{host} accepted a connection on TCP port {endpoint.port}, but ended the exchange"
        hint = "try again; if it fails again, see which process has that port there: `ss -ltnp`"
        raise LocalError("code-unanswered", message, hint) from error
    except RemoteError as error:
        raise LocalError(error.problem.code, f"{host} answered, but {error.problem.message}", _NEW_CODE_HINT) from error


def _exchange(connection: socket.socket, joiner: Joiner, host: str) -> str:
    connection.sendall(joiner.opening)
    with connection.makefile("rb") as stream:

        def read(count: int) -> bytes:
            received = stream.read(count)
            if len(received) != count:
                raise EOFError
            return received

        if read(1) == STATUS_UNKNOWN_CODE:
            message = f"{host} does not know this code: it may be used, expired or mistyped"
            raise LocalError("code-over", message, _NEW_CODE_HINT)

        connection.sendall(joiner.prove(read(MESSAGE_BYTES)))
        if read(1) != STATUS_OK:
            (attempts_left,) = read(1)
            retry_hint = f"type it again: {attempts_left} more attempts"
            hint = retry_hint if attempts_left else f"the code no longer works; {_NEW_CODE_HINT}"
            raise LocalError("code-wrong", "these are not the words of the code", hint)

        (length,) = TOKEN_LENGTH_PREFIX.unpack(read(TOKEN_LENGTH_PREFIX.size))
        token = joiner.decrypt(read(length))
        connection.sendall(joiner.receipt())
    return token.decode("ascii", "replace")
