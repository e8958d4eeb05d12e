"""Limits the rate of new connections to the gossip port, with a socket filter that drops SYN packets.

libzmq accepts connections on a thread of its own, faster than the Gossip actor can shed them, and cannot be paused. So
after too many in one period, the kernel ignores new ones from that source (IPv4 address or IPv6 /64), or from all. Open
connections are not affected, and TCP repeats a dropped SYN after a second.
"""

from collections import Counter
from collections.abc import Iterable
from ipaddress import ip_network

from actors.gossip.edges.descriptors import filter_listener
from actors.gossip.edges.limits import Limits
from smeg.edges.system.sockets import (
    JUMP_IF_AT_LEAST,
    JUMP_IF_EQUAL,
    LOAD_BYTE,
    LOAD_FOUR_BYTES,
    RETURN_LENGTH,
    Instruction,
)
from smeg.util.schedule import Schedule

PERIOD = 1.0
"""In seconds. A period also lasts until the chunks of closed connections have been read."""
MAX_BLOCKED_SOURCES = 4
"""The connections of so many blocked sources do not count towards the limit for all."""
_JUMP_IF_ANY_BIT = 0x45
_IP_HEADER = 2**32 - 0x100000
"""SKF_NET_OFF in linux/filter.h. Other offsets count from the TCP header."""
_TCP_FLAGS = 13
_SYN = 2
_IPV4_SOURCE = 12
_IPV6_SOURCE = 8
_FIRST_BYTE_OF_IPV6 = 0x60
_ACCEPT: Instruction = (RETURN_LENGTH, 0, 0, 2**32 - 1)
_DROP: Instruction = (RETURN_LENGTH, 0, 0, 0)


class AcceptThrottle:
    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self._listeners: dict[int, int] = {}
        """The port of each listening socket, by descriptor."""
        self._accepted = 0
        self._notices: Counter[str] = Counter()
        """By source. Like the other counts, they are of this period."""
        self._ends_at: float | None = None
        self._unread_chunks = 0
        """An estimate for those of closed connections."""
        self._blocked: list[str] = []
        self._filtered: list[str] | None = []
        """The argument of the `syn_filter` that is attached."""
        self.error = ""
        """Why the last filter could not be attached. Some kernels demand the capability NET_ADMIN."""

    def add_listener(self, descriptor: int, port: int) -> None:
        self._listeners[descriptor] = port

    def record_accepted(self, now: float) -> None:
        self._ends_at = self._ends_at or now + PERIOD
        self._accepted += 1
        self._update_filter()

    def record_notice(self, source: str, now: float) -> None:
        """Count the socket's notice of an unknown connection. Unlike the monitor, it names the source even if the
        connection has closed. One that fails in the handshake has a second notice, and so counts twice."""
        self._ends_at = self._ends_at or now + PERIOD
        self._notices[source] += 1
        is_over_limit = source and self._notices[source] == self._limits.max_accepts_per_source
        if is_over_limit and len(self._blocked) < MAX_BLOCKED_SOURCES:
            self._blocked.append(source)
        self._update_filter()

    def record_closed(self) -> None:
        """libzmq keeps a closed connection until its chunks and its two notices are read, and no limit counts it."""
        self._unread_chunks += self._limits.receive_queue + 2

    def record_read(self, chunks: int, is_drained: bool) -> None:
        self._unread_chunks = 0 if is_drained else max(0, self._unread_chunks - chunks)

    def act(self, schedule: Schedule, has_input: bool) -> None:
        """`has_input` says whether the listener has more to read. If so, this is called again soon."""
        if (has_input and self._unread_chunks) or not schedule.is_due(self._ends_at):
            return
        self._accepted = 0
        self._notices = Counter()
        self._unread_chunks = 0
        self._ends_at = None
        self._blocked = []
        self._update_filter()

    def _update_filter(self) -> None:
        of_others = self._accepted - sum(self._notices[source] for source in self._blocked)
        sources = None if of_others >= self._limits.max_accepts else list(self._blocked)
        if sources == self._filtered:
            return
        self._filtered, self.error, program = sources, "", syn_filter(sources)
        for descriptor, port in list(self._listeners.items()):
            try:
                if not filter_listener(descriptor, port, program):
                    del self._listeners[descriptor]
            except OSError as error:
                self.error = error.strerror or str(error)


def syn_filter(sources: Iterable[str] | None) -> list[Instruction]:
    """Drops the SYN packets of these sources, or with None of all. Accepted connections inherit the filter, so it must
    pass all other packets."""
    program = [(LOAD_BYTE, 0, 0, _TCP_FLAGS), (_JUMP_IF_ANY_BIT, 1, 0, _SYN), _ACCEPT]
    if sources is None:
        return [*program, _DROP]
    for network in map(ip_network, sources):
        packed = network.network_address.packed
        first = int.from_bytes(packed[:4])
        second = int.from_bytes(packed[4:8])
        program.append((LOAD_BYTE, 0, 0, _IP_HEADER))
        if network.version == 4:
            program += [
                (JUMP_IF_AT_LEAST, 3, 0, _FIRST_BYTE_OF_IPV6),
                (LOAD_FOUR_BYTES, 0, 0, _IP_HEADER + _IPV4_SOURCE),
                (JUMP_IF_EQUAL, 0, 1, first),
                _DROP,
            ]
        else:
            program += [
                (JUMP_IF_AT_LEAST, 0, 5, _FIRST_BYTE_OF_IPV6),
                (LOAD_FOUR_BYTES, 0, 0, _IP_HEADER + _IPV6_SOURCE),
                (JUMP_IF_EQUAL, 0, 3, first),
                (LOAD_FOUR_BYTES, 0, 0, _IP_HEADER + _IPV6_SOURCE + 4),
                (JUMP_IF_EQUAL, 0, 1, second),
                _DROP,
            ]
    return [*program, _ACCEPT]
