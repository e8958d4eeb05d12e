"""Reads this host's DNS servers from the resolv.conf files of the C library, systemd-resolved and NetworkManager."""

from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from itertools import islice
from pathlib import Path

_RESOLV_CONFS = (Path("/etc/resolv.conf"), Path("/run/systemd/resolve/resolv.conf"))
"""The second file lists systemd-resolved's upstream servers. The first then names only its stub resolver."""
_NETWORK_MANAGER_CONF = Path("/run/NetworkManager/no-stub-resolv.conf")
"""Lists the servers that the network has announced, regardless of any local cache."""
PORT = 53
MAXNS = 3
"""The C library ignores any further servers in /etc/resolv.conf."""

Server = tuple[str, int]
"""An address, perhaps with a zone, and a port."""


def nameservers() -> list[IPv4Address | IPv6Address]:
    """The addresses of all configured DNS servers, with loopback addresses last."""
    found = [address for file in _RESOLV_CONFS for address in _addresses_in(file)]
    return sorted(dict.fromkeys(found), key=lambda address: address.is_loopback)


def effective_nameservers(files: tuple[Path, Path] = _RESOLV_CONFS) -> list[IPv4Address | IPv6Address]:
    """The addresses that are actually queried: the C library's first three, and systemd-resolved's."""
    libc_file, resolved_file = files
    return list(dict.fromkeys((*islice(_addresses_in(libc_file), MAXNS), *_addresses_in(resolved_file))))


def libc_servers(file: Path = _RESOLV_CONFS[0]) -> list[Server]:
    """The servers in resolv.conf, in order, with the zone of link-local addresses. Defaults to 127.0.0.1."""
    return [(host, PORT) for host in dict.fromkeys(_hosts_in(file))] or [("127.0.0.1", PORT)]


def servers_in_all_files() -> list[Server]:
    """The servers in all files, also those behind a cache on this host."""
    return [(host, PORT) for file in (*_RESOLV_CONFS, _NETWORK_MANAGER_CONF) for host in _hosts_in(file)]


def has_libc_server() -> bool:
    """Whether /etc/resolv.conf names a server. While a host is offline, it often does not."""
    return any(_hosts_in(_RESOLV_CONFS[0]))


def network_manager_servers() -> list[Server] | None:
    """The servers that NetworkManager got from the network. None if /etc/resolv.conf is not NetworkManager's, because
    another resolver may use other servers."""
    managed = list(_hosts_in(_NETWORK_MANAGER_CONF.with_name("resolv.conf")))
    if not managed or managed != list(_hosts_in(_RESOLV_CONFS[0])):
        return None
    return [(host, PORT) for host in _hosts_in(_NETWORK_MANAGER_CONF)]


def _addresses_in(file: Path) -> Iterator[IPv4Address | IPv6Address]:
    return (ip_address(host.partition("%")[0]) for host in _hosts_in(file))


def _hosts_in(file: Path) -> Iterator[str]:
    """The valid `nameserver` addresses, with their zones. A missing or unreadable file has none."""
    with suppress(OSError):
        for line in file.read_text(errors="replace").splitlines():
            match line.split():
                case ["nameserver", address, *_]:
                    with suppress(ValueError):
                        yield str(ip_address(address))
