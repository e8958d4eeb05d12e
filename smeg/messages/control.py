"""Messages between the daemon and its users: commands, names and metrics."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any

from msgspec import Struct

from smeg.errors import Problem
from smeg.model.settings.dns_records import DnsRecord


@dataclass(frozen=True, slots=True)
class Request:
    """A command from the control socket. Node checks `arguments` before it passes them on."""

    ticket: int
    """A number that the `Reply` repeats."""
    command: str
    arguments: Mapping[str, Any] = field(repr=False)
    """These may contain a token, so they are never logged."""
    result: Mapping[str, Any] | None = field(default=None, repr=False)
    """The answer, if Node has carried out the command, and Host only says when it has taken effect."""


@dataclass(frozen=True, slots=True)
class Reply:
    """The answer to a `Request`: a result, or a problem."""

    ticket: int
    result: Mapping[str, Any] | None = field(default=None, repr=False)
    problem: Problem | None = None


class DnsServed(Struct, frozen=True):
    """The state of the DNS server: where it answers, and how many questions it got."""

    endpoints: tuple[str, ...]
    asked: int
    dropped: int
    zones: tuple[str, ...] = ()
    """The zones for which resolvers have to ask this server."""
    lacks_upstream: bool = False
    """Whether the public names in accepted domains need the key `dnsUpstream`."""


class DomainsApplied(Struct, frozen=True):
    """The `DomainsAccepted` that the programs of this host follow by now."""

    source: str
    """The actor that makes names known: `hosts` or `dns`."""
    domains: Mapping[str, str]


class CheckResult(Enum):
    """The result of looking up one of the daemon's names through the host's resolver."""

    FOUND = auto()
    WITHOUT_FILES = auto()
    """nsswitch.conf does not use the hosts file."""
    WITHOUT_DNS = auto()
    """nsswitch.conf does not use DNS."""
    NOT_ASKED = auto()
    """The resolver has answered without asking the daemon."""
    DROPPED = auto()
    """The resolver has asked the daemon, but its own answer lacks the daemon's addresses."""
    NO_ANSWER = auto()
    NOT_FOUND = auto()
    """A name in the hosts file was not found, for an unknown reason."""


class DnsRecordsApplied(Struct, frozen=True):
    """The given names that an actor provides by now, and whether the programs of this host get its names."""

    source: str
    """The actor that makes names known: `hosts` or `dns`."""
    given: frozenset[tuple[str, DnsRecord]]
    """Each name after the id of its mesh."""
    undecided: frozenset[str]
    """The labels of given names that may still become short names."""
    checks: Mapping[str, CheckResult] | None
    """By domain. None if this daemon cannot check its names."""


class ShortNameOwner(Enum):
    """The owner of a short name that a member and somebody else could both have."""

    MEMBER = auto()
    RESOLVER = auto()
    HOSTS_FILE = auto()
    OTHER_MESH = auto()
    UNDECIDED = auto()
    LOCAL_NETWORK = auto()


class ShortNameClash(Struct, frozen=True):
    """A member's short name that has another meaning on this host, or may have one."""

    label: str
    long: str
    """The member's name that always works, such as `web.home.smeg`."""
    owner: ShortNameOwner


class ShortNamesDecided(Struct, frozen=True):
    """The short names of members on this host."""

    source: str
    """The actor that makes these names known: `hosts` or `dns`."""
    clashes: tuple[ShortNameClash, ...]
    unsaved: Problem | None = None
    """Why the meanings of the names are not on disk."""
    in_force: Mapping[str, str] = {}
    """The short names that lead to members, each with the id of its mesh."""


class MetricsServed(Struct, frozen=True):
    """The address of the metrics page. Empty while it cannot be served."""

    endpoint: str


class MetricsAsked(Struct, frozen=True):
    """Somebody has asked for the metrics page."""


@dataclass(frozen=True, slots=True)
class MetricsPage:
    text: str = field(repr=False)
