"""Opens a TCP connection to a webhook.

It takes the route of any program on this host, so it reaches members and shared subnets, and uses the exit node.
Only with `--direct` does what the kill switch blocks go over the underlay: the exit node may be the member that failed.
"""

import socket
from collections.abc import Sequence
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.edges.netlink.route_lookup import egress_for
from smeg.edges.system.sockets import closed_on_error, underlay_socket
from smeg.edges.underlay.http_proxy import HttpProxy
from smeg.edges.underlay.remote_hosts import (
    is_blocked,
    is_kill_switch_blocking,
    resolve,
    resolve_member,
    resolve_without_bypass,
)
from smeg.errors import LocalError

CONNECT_SECONDS = 4.0
"""For each address."""
PROXY_SECONDS = 10.0
MAX_ADDRESSES = 2
"""Of each IP version, so that a broken version cannot use up all attempts."""
_NO_MARK = 0

_Address = IPv4Address | IPv6Address


class Route(Struct, frozen=True):
    """How a webhook may be reached."""

    proxy: HttpProxy | None = None
    """From `proxy_for_programs`."""
    is_direct: bool = False
    """Whether the connection and its DNS queries may bypass the kill switch."""


def connect_to_webhook(endpoint: Endpoint, route: Route) -> socket.socket:
    """Raises `OSError`, or `LocalError` if the name cannot be resolved or the kill switch is in the way."""
    was_blocking = is_kill_switch_blocking()
    try:
        return _connect_by_present_routes(endpoint, route)
    except OSError, LocalError:
        if was_blocking or not is_kill_switch_blocking():
            raise
    # An exit node's failure starts this attempt a moment before it removes the routes to that node.
    return _connect_by_present_routes(endpoint, route)


def _connect_by_present_routes(endpoint: Endpoint, route: Route) -> socket.socket:
    proxy = route.proxy
    if proxy is not None and proxy.serves(endpoint.host) and not _is_routed_into_mesh(endpoint, route):
        # The connection to a proxy always takes the underlay.
        if is_kill_switch_blocking() and not route.is_direct:
            raise _blocked_error()
        return proxy.tunnel(endpoint, PROXY_SECONDS)

    failures: list[OSError | LocalError] = []
    for address in _first_of_each_version(_addresses(endpoint, route)):
        try:
            return _connect(address, endpoint.port, route)
        except (OSError, LocalError) as error:
            failures.append(error)
    # The resolver sorts addresses without a route last, and their errors say the least.
    raise failures[0]


def _blocked_error() -> LocalError:
    return LocalError("blocked", "the kill switch is blocking, and the webhook is not set to bypass it")


def _is_routed_into_mesh(endpoint: Endpoint, route: Route) -> bool:
    # Behind a proxy, often only the proxy can resolve public names.
    with suppress(LocalError):
        egresses = (egress_for(address, _NO_MARK) for address in _addresses(endpoint, route))
        return any(egress is not None and egress.in_mesh for egress in egresses)
    return False


def _addresses(endpoint: Endpoint, route: Route) -> list[_Address]:
    """At least one. Raises `LocalError`."""
    if not route.is_direct:
        return _resolve_like_any_program(endpoint.host)
    if not is_kill_switch_blocking():
        return [ip_address(found.host) for found in resolve(endpoint.host, endpoint.port)]
    hosts = resolve_member(endpoint.host)
    if not hosts:
        raise LocalError("unresolvable", f"cannot resolve {endpoint.host!r}, with or without the exit node")
    return [ip_address(host) for host in hosts]


def _resolve_like_any_program(host: str) -> list[_Address]:
    try:
        return [ip_address(found) for found in resolve_without_bypass(host)]
    except LocalError:
        if is_kill_switch_blocking():
            raise _blocked_error() from None
        raise


def _first_of_each_version(addresses: Sequence[_Address]) -> list[_Address]:
    chosen: list[_Address] = []
    for address in addresses:
        of_same_version = sum(other.version == address.version for other in chosen)
        if of_same_version < MAX_ADDRESSES:
            chosen.append(address)
    return chosen


def _connect(address: _Address, port: int, route: Route) -> socket.socket:
    family = socket.AF_INET if address.version == 4 else socket.AF_INET6
    needs_bypass = is_kill_switch_blocking() and is_blocked(egress_for(address, _NO_MARK))
    if needs_bypass and not route.is_direct:
        raise _blocked_error()
    make_socket = underlay_socket if needs_bypass else socket.socket
    connection = make_socket(family, socket.SOCK_STREAM)
    with closed_on_error(connection):
        connection.settimeout(CONNECT_SECONDS)
        connection.connect((str(address), port))
    return connection
