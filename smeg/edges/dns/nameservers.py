"""The DNS servers that this host asks."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from itertools import islice
from pathlib import Path

_FILES = (Path("/etc/resolv.conf"), Path("/run/systemd/resolve/resolv.conf"))
"""resolv.conf(5). The second one has the servers that systemd-resolved asks. The first then names only itself."""
_NETWORK_MANAGER = Path("/run/NetworkManager/no-stub-resolv.conf")
"""The servers that the network has announced, whatever cache is in use."""
PORT = 53
_MAX_ASKED = 3
"""The C library ignores any further servers in /etc/resolv.conf."""

Server = tuple[str, int]
"""An address, perhaps with a zone, and a port."""


def nameservers() -> list[IPv4Address | IPv6Address]:
    """The DNS servers that this host is set to ask. Servers on other hosts come before those on this one."""
    found = [address for file in _FILES for address in _listed(file)]
    return sorted(dict.fromkeys(found), key=lambda address: address.is_loopback)


def effective_nameservers(files: tuple[Path, Path] = _FILES) -> list[IPv4Address | IPv6Address]:
    """The servers on which the names of this host depend."""
    of_programs, of_resolved = files
    return list(dict.fromkeys((*islice(_listed(of_programs), _MAX_ASKED), *_listed(of_resolved))))


def libc_resolvers(file: Path = _FILES[0]) -> list[Server]:
    """The addresses and ports that the programs of this host ask now, in order. Link-local addresses have their zone.
    If none is listed, they ask this host itself."""
    return [(host, PORT) for host in dict.fromkeys(_hosts(file))] or [("127.0.0.1", PORT)]


def announced_servers() -> list[Server]:
    """The servers in all files, also those behind a cache on this host."""
    return [(host, PORT) for file in (*_FILES, _NETWORK_MANAGER) for host in _hosts(file)]


def has_resolver() -> bool:
    """Whether /etc/resolv.conf names a server. While a host is offline, it often does not."""
    return any(_hosts(_FILES[0]))


def network_manager_upstreams() -> list[Server] | None:
    """The servers that NetworkManager has got from the network. None if the programs of this host ask a resolver that
    NetworkManager has not chosen, and that may therefore ask other servers."""
    chosen = list(_hosts(_NETWORK_MANAGER.with_name("resolv.conf")))
    return [(host, PORT) for host in _hosts(_NETWORK_MANAGER)] if chosen and chosen == list(_hosts(_FILES[0])) else None


def _listed(file: Path) -> Iterator[IPv4Address | IPv6Address]:
    return (ip_address(host.partition("%")[0]) for host in _hosts(file))


def _hosts(file: Path) -> Iterator[str]:
    with suppress(OSError):
        for line in file.read_text(errors="replace").splitlines():
            match line.split():
                case ["nameserver", address, *_]:
                    with suppress(ValueError):
                        yield str(ip_address(address))
