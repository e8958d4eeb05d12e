"""Decides when to leave a subnet router or a provider whose daemon is down while its host is up.

| Member | Is left | Why |
|---|---|---|
| the subnet router in use | when it ignores pings through its tunnel for 3 s | Its kernel forwards without a daemon. |
| the provider of a service | after `TAKEOVER_DELAY` | Nothing checks its server, which may hang like the daemon. |

The failure detector cannot tell this in time: a stopped daemon, which has removed its interface, is `down` for 30 s.
"""

from collections.abc import Collection

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.util.schedule import Schedule

TAKEOVER_DELAY = 3.0
"""Seconds after which another member is preferred to one whose daemon is down. Most restarts are quicker."""
PING_PAUSE = 1.0
"""Seconds before the first ping, and after each reply. All users of a router ping it, and most need a handshake."""
MAX_UNANSWERED = 5
"""Lost pings count, not seconds, so that this node's own lag does not make it leave a router."""
RETRY_INTERVAL = (TAKEOVER_DELAY - PING_PAUSE) / MAX_UNANSWERED


class _Outage(Struct):
    since: float
    ping_at: float
    unanswered: int = 0
    is_silent: bool = False
    """Whether its tunnel has stopped answering. That holds until the daemon is back."""


class DownDaemons:
    """The members of one mesh whose daemons are down. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._outages: dict[NodeKey, _Outage] = {}

    def __contains__(self, node: object) -> bool:
        return node in self._outages

    def set_down(self, down: Collection[NodeKey], now: float) -> None:
        self._outages = {node: self._outages.get(node) or _Outage(now, now + PING_PAUSE) for node in down}

    def takeover_times(self, nodes: Collection[NodeKey]) -> dict[NodeKey, float]:
        """When `TAKEOVER_DELAY` ends for those of `nodes` whose daemon is down."""
        return {node: self._outages[node].since + TAKEOVER_DELAY for node in nodes if node in self._outages}

    @property
    def silent(self) -> set[NodeKey]:
        return {node for node, outage in self._outages.items() if outage.is_silent}

    def record_reply(self, node: NodeKey, now: float) -> None:
        outage = self._outages.get(node)
        if outage is not None:
            outage.unanswered = 0
            outage.ping_at = now + PING_PAUSE

    def take_due_pings(self, routers: Collection[NodeKey], schedule: Schedule) -> list[NodeKey]:
        """The `routers` to ping now. One that has ignored too many pings becomes `silent` instead."""
        due = []
        for node in sorted(routers):
            outage = self._outages.get(node)
            if outage is None or outage.is_silent or not schedule.is_due(outage.ping_at):
                continue
            if outage.unanswered == MAX_UNANSWERED:
                outage.is_silent = True
            else:
                outage.unanswered += 1
                outage.ping_at = schedule.now + RETRY_INTERVAL
                due.append(node)
        return due
