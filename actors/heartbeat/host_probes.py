"""Schedules ICMP pings through the tunnel to a member whose daemon is silent, to notice when its host fails, too.

One reply does not prove that the host stays up: a suspending laptop still answers briefly. So the host is probed for as
long as its daemon is silent, and indefinitely if this peer cannot gossip with it. This module counts the unanswered
probes. The caller sends them, and reports replies once the daemon is declared down. Times are monotonic.
"""

from collections.abc import Container, Iterator
from typing import NamedTuple

from msgspec import Struct

from smeg.documents.keys import NodeKey

PROBE_INTERVAL = 1.0
MAX_UNANSWERED = 4
"""This many probes in a row have to be lost before a host counts as gone."""


class _Host(Struct):
    probe_at: float
    unanswered: int = 0


class DueHosts(NamedTuple):
    to_probe: list[NodeKey]
    gone: list[NodeKey]


class HostProbes:
    """For each probed host, the time of the next ping and the number of pings lost in a row."""

    def __init__(self) -> None:
        self._hosts: dict[NodeKey, _Host] = {}

    def start(self, key: NodeKey, now: float) -> None:
        """Start probing, because this node suspects that only the daemon of this member is down."""
        self._hosts[key] = _Host(now + PROBE_INTERVAL)

    def __contains__(self, key: NodeKey) -> bool:
        return key in self._hosts

    def forget(self, key: NodeKey) -> None:
        self._hosts.pop(key, None)

    def keep_only(self, keys: Container[NodeKey]) -> None:
        self._hosts = {key: host for key, host in self._hosts.items() if key in keys}

    def answered(self, key: NodeKey) -> None:
        if key in self._hosts:
            self._hosts[key].unanswered = 0

    @property
    def due_times(self) -> Iterator[float]:
        return (host.probe_at for host in self._hosts.values())

    def take_due(self, now: float) -> DueHosts:
        """Count each due probe as unanswered until its reply comes, and forget the hosts that are gone."""
        due = [key for key, host in self._hosts.items() if host.probe_at <= now]
        gone = [key for key in due if self._hosts[key].unanswered >= MAX_UNANSWERED]
        for key in due:
            self._hosts[key] = _Host(now + PROBE_INTERVAL, self._hosts[key].unanswered + 1)
        for key in gone:
            self.forget(key)
        return DueHosts(to_probe=[key for key in due if key in self._hosts], gone=gone)
