"""Decides which CURVE keys may connect, once a handshake has proven them. `message_filter.py` checks each message."""

from collections.abc import Container

from smeg.util.rate_limits import TokenBucket


class AccessPolicy:
    """Admits members up to the connection limit. Non-members, including evicted nodes, are rate-limited, and their
    limit `max_non_members` shrinks by one for every two member connections. The limits are approximate: a
    connection counts only from its first message on, and is refused only if a limit is already exceeded."""

    def __init__(self, non_member_bucket: TokenBucket, max_connections: int, max_non_members: int) -> None:
        self.members: Container[bytes] = frozenset()
        self._non_member_bucket = non_member_bucket
        self._max_connections = max_connections
        self._max_non_members = max_non_members

    def admits(self, curve: bytes, connections: int, member_connections: int, now: float) -> bool:
        """`connections` counts those that have delivered a message, including `member_connections`."""
        if curve in self.members:
            return connections <= self._max_connections
        has_room = connections - member_connections <= self._max_non_members - member_connections / 2
        return has_room and self._non_member_bucket.take(now)
