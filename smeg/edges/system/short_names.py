"""Finds out which short names this host's resolver already resolves to other hosts, so that no member takes them over.

`mail` is such a name if the search domain is example.com and mail.example.com exists. Only full names are looked up. So
the answers are never the short names that this node itself gives to members.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Collection
from contextlib import suppress
from ipaddress import IPv4Network, IPv6Network, ip_address
from pathlib import Path
from threading import Thread

from smeg.names.zone import SHORT

CACHE_TIME = 300.0
"""seconds for which an answer is valid. With more names it is valid for longer, so that at most one name per second is
looked up again."""
RETRY_AFTER = 30.0
"""seconds until the next lookup if the resolver did not answer."""
MAX_LOOKUPS = 8
"""The most names that are looked up at the same time. Some resolvers take seconds to report that a name does not
exist."""
Network = IPv4Network | IPv6Network
_NO_SUCH_NAME = (socket.EAI_NONAME, getattr(socket, "EAI_NODATA", socket.EAI_NONAME))


class ShortNames:
    """Times are monotonic seconds. `changed` is called from another thread when an answer has come."""

    def __init__(self, changed: Callable[[], None], configuration: Path = Path("/etc/resolv.conf")) -> None:
        self._changed = changed
        self._configuration = configuration
        self._configured = ""
        """The content of the resolver's configuration file at the last call of `taken_names`."""
        self._answers: dict[str, bool] = {}
        self._resolved_at: dict[str, float] = {}
        """When the last answer for each name came."""
        self._retry_at = 0.0
        self._pending: set[str] = set()

    def taken_names(self, labels: Collection[str], meshes: Collection[Network], now: float) -> frozenset[str]:
        """The names among `labels` that resolve to an address outside the meshes. Lookups run in the background.

        Until its answer has come, a name counts as taken if the host has a search domain.
        """
        configured = ""
        with suppress(OSError):
            configured = self._configuration.read_text(errors="replace")
        if configured != self._configured:
            self._configured = configured
            self._resolved_at = {}
            self._retry_at = now
        domains = search_domains(configured)
        cache_time = max(CACHE_TIME, len(labels))
        due = [label for label in labels if now - self._resolved_at.get(label, -cache_time) >= cache_time]
        if now >= self._retry_at:
            for label in [label for label in due if label not in self._pending][: MAX_LOOKUPS - len(self._pending)]:
                self._pending.add(label)
                arguments = (label, domains, tuple(meshes), self._resolved_at)
                Thread(target=self._look_up, args=arguments, name=f"short name {label}", daemon=True).start()
        return frozenset(label for label in labels if self._answers.get(label, bool(domains)))

    def _look_up(
        self, label: str, domains: tuple[str, ...], meshes: tuple[Network, ...], resolved_at: dict[str, float]
    ) -> None:
        """`resolved_at` gets the time of the answer. If the configuration has changed meanwhile, it is no longer in
        use, so the name is looked up again."""
        found = _resolves_outside(label, domains, meshes)
        if found is None:
            self._retry_at = time.monotonic() + RETRY_AFTER
        else:
            self._answers[label] = found
            resolved_at[label] = time.monotonic()
        self._pending.discard(label)
        self._changed()


def search_domains(configured: str) -> tuple[str, ...]:
    """The domains that complete short names, by resolv.conf(5): those of the last `search` or `domain` line, or else
    this host's own domain.

    The domain under which this node itself serves short names is left out.
    """
    found = socket.gethostname().partition(".")[2].split()
    for line in configured.splitlines():
        word, *domains = line.split() or [""]
        found = domains if word in ("search", "domain") else found
    return tuple(domain.rstrip(".") for domain in found if domain.strip(".") and not domain.startswith(SHORT))


def _resolves_outside(label: str, domains: tuple[str, ...], meshes: tuple[Network, ...]) -> bool | None:
    """Whether a name resolves to an address outside the meshes. None if the resolver does not answer."""
    answers = [_addresses(f"{label}.{domain}.") for domain in domains]
    # Some resolvers know names without a domain. Others return an error for them, which is ignored.
    answers.append(_addresses(f"{label}.") or ())
    for address in (address for answer in answers for address in answer or ()):
        if not any(address in mesh for mesh in meshes):
            return True
    return None if None in answers else False


def _addresses(name: str) -> tuple[object, ...] | None:
    """The addresses of a name; None if the resolver does not answer."""
    try:
        # For a `str`, Python would load its IDNA module now, which an upgrade may have replaced.
        found = socket.getaddrinfo(name.encode("ascii"), None, type=socket.SOCK_DGRAM)
    except socket.gaierror as error:
        return () if error.errno in _NO_SUCH_NAME else None
    except (OSError, UnicodeError):
        return ()
    return tuple(ip_address(str(address[0]).partition("%")[0]) for *_, address in found)
