"""Messages to and from the actor that sets up the host: its tables of nftables, routing rules and forwarding."""

from __future__ import annotations

from dataclasses import dataclass
from ipaddress import IPv6Network

from smeg.errors import Problem


@dataclass(frozen=True, slots=True)
class OffersChecked:
    """The networks that this host was to set up for the members of a mesh, and those for which that has failed. IPv4
    networks are mapped prefixes, and `::/0` stands for the exit."""

    mesh: str
    checked: frozenset[IPv6Network]
    failed: frozenset[IPv6Network] = frozenset()
    reason: str = ""
    """Why they have failed, in words for the other members."""


@dataclass(frozen=True, slots=True)
class ExitDnsServed:
    """The interfaces at which the daemon of this exit answers DNS queries."""

    interfaces: frozenset[str]
    problem: Problem | None = None
    """Set if it cannot listen at another one."""
