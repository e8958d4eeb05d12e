"""Asks this host's resolver whether it knows the short names of members as names of other hosts.

`mail` is such a name if the search domain is example.com and mail.example.com exists. Only full names are looked up. So
the answers are never the short names that this node itself gives to members.
"""

from __future__ import annotations

import secrets
import socket
import time
from collections.abc import Callable, Collection
from ipaddress import IPv4Network, IPv6Network
from math import inf
from pathlib import Path
from threading import Lock, Thread

from msgspec import Struct, field

from smeg.edges.dns.host_resolver import addresses_of
from smeg.names.short_names import Lookup
from smeg.names.zone_meshes import SHORT

CACHE_TIME = 300.0
"""Seconds for which an answer is valid. With more names it is valid for longer, so that on average at most one name per
second is looked up again."""
RETRY_AFTER = 30.0
"""Seconds until the next lookup if the resolver gave no clear answer. With more names it is longer, likewise."""
METERED_CACHE_TIME = 24 * 3600.0
METERED_RETRY_AFTER = 3600.0
"""The same on a metered link. There the time until the next try begins at `RETRY_AFTER`, and doubles up to this."""
MAX_LOOKUPS = 8
"""The most names that are looked up at the same time. Some resolvers take seconds to report that a name does not
exist."""
Network = IPv4Network | IPv6Network


class _Questions(Struct):
    """The lookups under one configuration of the resolver."""

    configuration: str
    waiting: list[str] = field(default_factory=list)
    running: set[str] = field(default_factory=set)
    answers: dict[str, tuple[Lookup, float]] = field(default_factory=dict)
    """With the time at which each came."""
    unclear_since: dict[str, float] = field(default_factory=dict)
    """When the first of the unclear answers in a row came."""
    current_until: float = -inf
    """Until then, `lookups` has neither new answers nor work for the same names."""


class ShortNames:
    """Times are monotonic seconds. `changed` is called from another thread when an answer has come."""

    def __init__(
        self, changed: Callable[[], None], configuration: Path = Path("/etc/resolv.conf"), is_metered: bool = False
    ) -> None:
        self._is_metered = is_metered
        self._changed = changed
        self._configuration = configuration
        self._lock = Lock()
        self._questions = _Questions("")
        self._meshes: tuple[Network, ...] = ()
        self._threads = 0

    def lookups(self, labels: Collection[str], meshes: Collection[Network], now: float) -> dict[str, Lookup]:
        """The answers that have come for these names. Missing and old ones are looked up in the background."""
        configured = self._read_configuration()
        with self._lock:
            if configured != self._questions.configuration:
                self._questions = _Questions(configured)
            self._meshes = tuple(meshes)
            questions = self._questions
            answers = questions.answers = {label: each for label, each in questions.answers.items() if label in labels}
            questions.unclear_since = {label: at for label, at in questions.unclear_since.items() if label in labels}
            ends = {label: at + max(self._valid_for(label), len(labels)) for label, (_, at) in answers.items()}
            questions.current_until = min(ends.values(), default=inf)
            old = [label for label, end in ends.items() if now >= end]
            new = [label for label in labels if label not in answers]
            # The last ones are taken first.
            questions.waiting = [label for label in (*old, *new) if label not in questions.running]
            for _ in range(min(len(questions.waiting), MAX_LOOKUPS - self._threads)):
                Thread(target=self._look_up_waiting, name="short names", daemon=True).start()
                self._threads += 1
            return {label: answer for label, (answer, _) in answers.items()}

    def is_current(self, now: float) -> bool:
        """Whether another call of `lookups` with the same names would change nothing."""
        questions = self._questions
        return now < questions.current_until and self._read_configuration() == questions.configuration

    def close(self) -> None:
        """Start no further lookups."""
        with self._lock:
            self._questions = _Questions("")

    def _read_configuration(self) -> str:
        try:
            return self._configuration.read_text(errors="replace")
        except OSError:
            return ""

    def _valid_for(self, label: str) -> float:
        """Seconds for which the last answer about a name is valid."""
        answer, at = self._questions.answers[label]
        if answer is not Lookup.UNCLEAR:
            return METERED_CACHE_TIME if self._is_metered else CACHE_TIME
        unclear_for = at - self._questions.unclear_since[label]
        return min(RETRY_AFTER + unclear_for, METERED_RETRY_AFTER) if self._is_metered else RETRY_AFTER

    def _look_up_waiting(self) -> None:
        while True:
            with self._lock:
                questions, meshes = self._questions, self._meshes
                if not questions.waiting:
                    self._threads -= 1
                    return
                label = questions.waiting.pop()
                questions.running.add(label)
            answer = _look_up(label, search_domains(questions.configuration), meshes)
            with self._lock:
                # If the configuration has changed meanwhile, these questions are no longer in use.
                questions.running.discard(label)
                now = time.monotonic()
                questions.answers[label], questions.current_until = (answer, now), -inf
                if answer is Lookup.UNCLEAR:
                    questions.unclear_since.setdefault(label, now)
                else:
                    questions.unclear_since.pop(label, None)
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


def _look_up(label: str, domains: tuple[str, ...], meshes: tuple[Network, ...]) -> Lookup:
    result = Lookup.FREE
    for suffix in (*(f".{domain}." for domain in domains), "."):
        found = addresses_of(label + suffix)
        if outside := {address for address in found or () if not any(address in mesh for mesh in meshes)}:
            made_up = f"smeg-{secrets.token_hex(6)}"
            if not outside <= set(addresses_of(made_up + suffix) or ()):
                return Lookup.KNOWN
            result = Lookup.UNCLEAR
        elif found is None and suffix != ".":
            # Some resolvers know names without a domain. Others return an error for them, which says nothing.
            result = Lookup.UNCLEAR
    return result
