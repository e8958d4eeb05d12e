"""Reads systemd-resolved's DNS scopes (servers with their routing domains) over D-Bus (org.freedesktop.resolve1(5)).

There is a global scope, one for each *link* (a network interface), and one for each *delegate* (a `.dns-delegate`
file). The *manager* is resolved's main D-Bus object.

The `resolv.conf` that resolved writes is not enough: it lacks ports and routing domains.
"""

import socket
from collections.abc import Collection, Iterable
from ipaddress import ip_address

import msgspec
from msgspec import Struct

from actors.dns.scopes import Scope
from smeg.edges.dns.nameservers import PORT, Server
from smeg.edges.system.commands import CommandResult, run

_SERVICE = "org.freedesktop.resolve1"
_PATH = "/org/freedesktop/resolve1"
_GLOBAL_INDEX = 0
_LOOPBACK_INDEX = 1
"""Newer versions of resolved list a loopback address under this index, whichever scope has the address."""
_UNICAST_DNS = 1
"""The bit in `ScopesMask` of a link whose DNS servers are in use."""
_TLS_PORT = 853
TIMEOUT = 20.0
"""A small board that relays at full speed leaves `busctl` little CPU time. Only worker threads wait for it."""


class UnknownScopesError(Exception):
    """resolved could not be queried, or its reply could not be parsed."""


class _LinkServer(Struct, frozen=True, array_like=True):
    family: int
    address: tuple[int, ...]
    port: int


class _ListedServer(Struct, frozen=True, array_like=True):
    link: int
    family: int
    address: tuple[int, ...]
    port: int


class _Manager(Struct):
    servers: list[_ListedServer] = msgspec.field(name="DNSEx")
    """The global servers, and then the servers of all links."""
    fallback: list[_ListedServer] = msgspec.field(name="FallbackDNSEx")
    current: _ListedServer = msgspec.field(name="CurrentDNSServerEx")
    domains: list[tuple[int, str, bool]] = msgspec.field(name="Domains")  # (ifindex, name, is routing-only)
    tls: str = msgspec.field(name="DNSOverTLS")


class _Link(Struct):
    servers: list[_LinkServer] = msgspec.field(name="DNSEx")
    current: _LinkServer = msgspec.field(name="CurrentDNSServerEx")
    protocols: int = msgspec.field(name="ScopesMask")
    is_default_route: bool = msgspec.field(name="DefaultRoute")
    tls: str = msgspec.field(name="DNSOverTLS")


class _Delegate(Struct):
    """The scope of a `.dns-delegate` file, since version 258."""

    servers: list[_ListedServer] = msgspec.field(name="DNS")
    current: _ListedServer = msgspec.field(name="CurrentDNSServer")
    domains: list[tuple[str, bool]] = msgspec.field(name="Domains")  # (name, is routing-only)
    is_default_route: bool = msgspec.field(name="DefaultRoute")


class _Delegates(Struct):
    data: tuple[list[tuple[str, str]]]
    """The name and the path of each."""


class _Property(Struct):
    data: object


_INTERFACES = {_Manager: "Manager", _Link: "Link", _Delegate: "DnsDelegate"}


def read_servers() -> tuple[set[Server], set[Server]]:
    """The global servers with those of all links, and the fallback servers. Raises `UnknownScopesError`."""
    manager = _read_properties(_Manager, _PATH)
    regular = {_to_server(each, interfaces={}) for each in manager.servers}
    fallback = {_to_server(each, interfaces={}) for each in manager.fallback}
    return regular, fallback


def read_link_scopes(names: Collection[str]) -> dict[str, Scope]:
    """The scopes of those of these interfaces that exist. Raises `UnknownScopesError`."""
    manager = _read_properties(_Manager, _PATH)
    interfaces = dict(socket.if_nameindex())
    links = _read_links(index for index, name in interfaces.items() if name in names)
    return {interfaces[index]: _link_scope(manager, index, link, interfaces) for index, link in links.items()}


def read_scopes(own: Collection[Server]) -> list[Scope]:
    """The scopes that resolved would have without the servers in `own`. Slow. Raises `UnknownScopesError`."""
    manager = _read_properties(_Manager, _PATH)
    links = _read_relevant_links(manager)
    interfaces = dict(socket.if_nameindex())

    global_scope = _global_scope(manager, _global_servers(manager, links), interfaces).without(own)
    link_scopes = {index: _link_scope(manager, index, link, interfaces).without(own) for index, link in links.items()}
    delegates = [_delegate_scope(manager, each, interfaces).without(own) for each in _read_delegates()]

    # resolved uses its fallback servers only while none of these scopes has a server.
    default_delegates = [each for each in delegates if each.is_default_route]
    suppressing_fallback = (global_scope, *link_scopes.values(), *default_delegates)
    if not any(each.servers for each in suppressing_fallback):
        global_scope = _global_scope(manager, manager.fallback, interfaces).without(own)

    link_scopes_in_use: list[Scope] = []
    for index, link in links.items():
        if link.protocols & _UNICAST_DNS and index in interfaces:
            link_scopes_in_use.append(link_scopes[index])
    return [global_scope, *link_scopes_in_use, *delegates]


def _read_relevant_links(manager: _Manager) -> dict[int, _Link]:
    """Read only the links that may have a server, because a host with containers has hundreds."""
    candidates = {each.link for each in manager.servers} | {link for link, _, _ in manager.domains}
    links = _read_links(candidates - {_GLOBAL_INDEX, _LOOPBACK_INDEX})
    # A loopback server that none of these links has looks global, but may belong to any other link.
    if any(each.link == _LOOPBACK_INDEX for each in _global_servers(manager, links)):
        all_indexes = {index for index, _ in socket.if_nameindex()}
        links |= _read_links(all_indexes - links.keys())
    return links


def _global_scope(manager: _Manager, listed: list[_ListedServer], interfaces: dict[int, str]) -> Scope:
    domains = frozenset(name.lower() for link, name, _ in manager.domains if link == _GLOBAL_INDEX)
    return Scope(_current_first(listed, manager.current.address, interfaces), domains, demands_tls=manager.tls == "yes")


def _link_scope(manager: _Manager, index: int, link: _Link, interfaces: dict[int, str]) -> Scope:
    listed = [_ListedServer(index, each.family, each.address, each.port) for each in link.servers]
    servers = _current_first(listed, link.current.address, interfaces)
    domains = frozenset(name.lower() for owner, name, _ in manager.domains if owner == index)
    return Scope(servers, domains, link.is_default_route, demands_tls=link.tls == "yes")


def _delegate_scope(manager: _Manager, delegate: _Delegate, interfaces: dict[int, str]) -> Scope:
    servers = _current_first(delegate.servers, delegate.current.address, interfaces)
    domains = frozenset(name.lower() for name, _ in delegate.domains)
    return Scope(servers, domains, delegate.is_default_route, demands_tls=manager.tls == "yes")


def _current_first(
    servers: list[_ListedServer], current: tuple[int, ...], interfaces: dict[int, str]
) -> dict[Server, str | None]:
    """Each server with its interface, beginning with the one at the address `current`."""
    ordered = sorted(servers, key=lambda each: each.address != current)
    return {_to_server(each, interfaces): interfaces.get(each.link) for each in ordered}


def _read_delegates() -> list[_Delegate]:
    listed = _busctl("call", _SERVICE, _PATH, f"{_SERVICE}.Manager", "ListDelegates")
    if "Unknown method" in listed.error:  # Before version 258.
        return []
    if not listed.worked:
        raise UnknownScopesError(listed.error)
    try:
        (delegates,) = msgspec.json.decode(listed.output, type=_Delegates).data
    except msgspec.DecodeError as error:
        raise UnknownScopesError(f"the output of busctl is unreadable: {error}") from None
    return [_read_properties(_Delegate, path) for _, path in delegates]


def _global_servers(manager: _Manager, links: dict[int, _Link]) -> list[_ListedServer]:
    """The manager's list minus each link's own servers. The ifindex cannot tell them apart, because a global `DNS=`
    entry can name an interface too."""
    # Reversed, so that `remove` takes the last of equal entries: the links' servers follow the global ones.
    remaining = manager.servers[::-1]
    for index, link in links.items():
        for server in link.servers:
            for listed_index in (index, _LOOPBACK_INDEX):
                listed = _ListedServer(listed_index, server.family, server.address, server.port)
                if listed in remaining:
                    remaining.remove(listed)
                    break
    return remaining[::-1]


def _to_server(listed: _ListedServer, interfaces: dict[int, str]) -> Server:
    address = ip_address(bytes(listed.address))
    has_zone = address.version == 6 and address.is_link_local and listed.link in interfaces
    host = f"{address}%{interfaces[listed.link]}" if has_zone else str(address)
    # 0 is the default port. smegmesh sends only plain DNS, so it cannot use the port of DNS over TLS.
    port = PORT if listed.port in (0, _TLS_PORT) else listed.port
    return host, port


def _read_links(indexes: Iterable[int]) -> dict[int, _Link]:
    links = {}
    for index in sorted(indexes):
        try:
            # D-Bus paths escape a leading digit in hexadecimal: link 12 is `_312`.
            links[index] = _read_properties(_Link, f"{_PATH}/link/_3{index}")
        except UnknownScopesError:
            if index in dict(socket.if_nameindex()):  # A link that no longer exists is skipped.
                raise
    return links


def _read_properties[Properties: (_Manager, _Link, _Delegate)](kind: type[Properties], path: str) -> Properties:
    names: list[str] = [each.encode_name for each in msgspec.structs.fields(kind)]
    interface = f"{_SERVICE}.{_INTERFACES[kind]}"
    result = _busctl("get-property", _SERVICE, path, interface, *names)
    if not result.worked:
        raise UnknownScopesError(result.error)
    try:
        values = [msgspec.json.decode(line, type=_Property).data for line in result.output.splitlines()]
        return msgspec.convert(dict(zip(names, values, strict=False)), kind)
    except msgspec.DecodeError as error:
        raise UnknownScopesError(f"the output of busctl is unreadable: {error}") from None


def _busctl(*arguments: str) -> CommandResult:
    return run(["busctl", "--json=short", *arguments], timeout=TIMEOUT)
