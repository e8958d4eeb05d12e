"""Resolves names with getaddrinfo, as applications on this host do, and reads the settings that affect the result."""

import os
import shutil
import socket
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path

HOSTS_FILE = "/etc/hosts"
"""The only hosts file that the C library reads, and the one that dnsmasq serves by default."""
_NSSWITCH = Path("/etc/nsswitch.conf")
_RESOLV_CONF = Path("/etc/resolv.conf")
_RESOLVED_LINKS_FOLDER = "/run/systemd/resolve/netif"
"""systemd-resolved saves the settings of each interface in this folder."""
_NO_SUCH_NAME = (socket.EAI_NONAME, getattr(socket, "EAI_NODATA", socket.EAI_NONAME))


def addresses_of(name: str) -> tuple[IPv4Address | IPv6Address, ...] | None:
    """Empty if the name is unknown or cannot be looked up here; None if the resolver fails. May block for seconds."""
    try:
        # For a `str`, Python would load its IDNA module now, which an upgrade may have replaced.
        found = socket.getaddrinfo(name.encode("ascii"), None, type=socket.SOCK_DGRAM)
    except socket.gaierror as error:
        return () if error.errno in _NO_SUCH_NAME else None
    except OSError, UnicodeError:
        return ()
    return tuple(ip_address(str(address[0]).partition("%")[0]) for *_, address in found)


def name_sources(file: Path = _NSSWITCH) -> list[str]:
    """The words in the line `hosts` of nsswitch.conf(5), or the C library's default."""
    found = ["files", "dns"]
    for line in read_or_empty(file).splitlines():
        database, _, sources = line.partition("#")[0].partition(":")
        if database.strip() == "hosts":
            found = sources.replace("[", " [").replace("]", "] ").split()
    return found


def settings_fingerprint() -> object:
    """An opaque value that changes whenever the resolver's settings do."""
    links_changed_at = None
    with suppress(OSError):
        links_changed_at = os.stat(_RESOLVED_LINKS_FOLDER).st_mtime_ns
    return read_or_empty(_NSSWITCH), read_or_empty(_RESOLV_CONF), links_changed_at


def read_or_empty(file: Path) -> str:
    try:
        return file.read_text(errors="replace")
    except OSError:
        return ""


SOCKET = Path("/run/systemd/resolve/io.systemd.Resolve")
"""The socket on which resolved listens. The file remains when resolved stops."""
PROGRAM = "resolvectl"


def _is_usable(path: Path) -> bool:
    return is_running(path) and shutil.which(PROGRAM) is not None


def is_running(path: Path = SOCKET) -> bool:
    with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as client:
        client.setblocking(False)
        client.connect(str(path))
        return True
    return False


def is_system_resolver(configuration: Path = Path("/etc/resolv.conf"), path: Path = SOCKET) -> bool:
    """Whether /etc/resolv.conf links to resolved's stub file, resolved runs, and `resolvectl` is installed."""
    return configuration.resolve() == path.parent / "stub-resolv.conf" and _is_usable(path)
