"""Redeems a long code for a join token: fetches the encrypted tokens from a peer's gossip port, and opens one."""

from contextlib import suppress

from smeg.client.codes.code_boxes import open_box
from smeg.client.codes.short_codes import LongCode
from smeg.documents.endpoints import Endpoint
from smeg.edges.system.interfaces import read_local_networks
from smeg.edges.underlay.http_proxy import HttpProxy, connect_through
from smeg.errors import LocalError
from smeg.wire.code_queries import CODE_QUERY, GREETING_BYTES, read_boxes

_TIMEOUT = 10.0
_LAN_TIMEOUT = 3.0


def redeem_long_code(code: LongCode, proxy: HttpProxy | None = None) -> str:
    """The token. Raises `LocalError`."""
    for box in fetch_boxes(code, proxy):
        if (token := open_box(box, code.words)) is not None:
            return token
    message = f"{code.endpoint.host} does not know this code: it may be used, expired or mistyped"
    raise LocalError("code-over", message, "check the words, or run `smeg-cli invite --code` on an admin again")


def fetch_boxes(code: LongCode, proxy: HttpProxy | None = None) -> list[bytes]:
    """The boxes of all codes that the peer serves. Raises `LocalError` (`code-unanswered`)."""
    # Inside the peer's LAN, its public address may not work (no hairpinning). Another LAN may have the same addresses.
    if code.lan is not None and read_local_networks().is_on_link(code.lan.host):
        with suppress(LocalError):
            return _query(code.lan, _LAN_TIMEOUT)
    return _query(code.endpoint, _TIMEOUT, proxy)


def _query(endpoint: Endpoint, seconds: float, proxy: HttpProxy | None = None) -> list[bytes]:
    try:
        connection = connect_through(proxy, endpoint, seconds)
    except OSError as error:
        message = f"cannot connect to {endpoint.host} on TCP port {endpoint.port}: {error.strerror or error}"
        hint = "check the address, this host's network, and that the peer is running and allows this port"
        raise LocalError("code-unanswered", message, hint) from error
    with connection, connection.makefile("rb") as stream:

        def read(count: int) -> bytes:
            if len(received := stream.read(count)) != count:
                raise EOFError
            return received

        try:
            connection.sendall(CODE_QUERY)
            read(GREETING_BYTES)
            return read_boxes(read)
        except (OSError, EOFError, ValueError) as error:
            message = f"{endpoint.host} accepted a connection on TCP port {endpoint.port}, but sent no codes"
            hint = "try again, and check that this is the gossip port of a peer"
            raise LocalError("code-unanswered", message, hint) from error
