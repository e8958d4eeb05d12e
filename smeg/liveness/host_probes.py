"""Follows the hosts of clients whose daemons are silent while their hosts answer pings through the tunnel.

Such an answer says little about the future. A laptop that goes to sleep stops its programs before its network, and an
observer that has no connection with a client never hears its daemon. So the answer counts only for a few seconds,
unless the client is declared down. Then its host has to go on answering. Times are monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Container, Iterator

from msgspec import Struct

from smeg.documents.keys import NodeKey

PROBE_INTERVAL = 1.0
MAX_UNANSWERED = 4
"""So many probes in a row have to be lost before a host counts as gone."""


class _Host(Struct):
    probe_at: float
    unanswered: int = 0


class HostProbes:
    def __init__(self) -> None:
        self._hosts: dict[NodeKey, _Host] = {}

    def follow(self, key: NodeKey, now: float) -> None:
        """This node suspects that only the daemon of this client is down."""
        self._hosts[key] = _Host(now + PROBE_INTERVAL)

    def forget(self, key: NodeKey) -> None:
        self._hosts.pop(key, None)

    def keep_only(self, keys: Container[NodeKey]) -> None:
        self._hosts = {key: host for key, host in self._hosts.items() if key in keys}

    def answered(self, key: NodeKey) -> None:
        """The host of a client that was declared down has answered."""
        if key in self._hosts:
            self._hosts[key].unanswered = 0

    @property
    def due_times(self) -> Iterator[float]:
        return (host.probe_at for host in self._hosts.values())

    def take_due(self, now: float) -> tuple[list[NodeKey], list[NodeKey]]:
        """The hosts to probe now, and the hosts whose answers no longer count."""
        due = [key for key, host in self._hosts.items() if host.probe_at <= now]
        outdated = [key for key in due if self._hosts[key].unanswered >= MAX_UNANSWERED]
        for key in due:
            self._hosts[key] = _Host(now + PROBE_INTERVAL, self._hosts[key].unanswered + 1)
        for key in outdated:
            self.forget(key)
        return [key for key in due if key in self._hosts], outdated
