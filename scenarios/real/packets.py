"""Finds out where packets between real hosts go: whether they arrive, which hosts relay them, and whether any go in a
circle."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from scenarios.real.ping_client import DEFAULT_HOP_LIMIT, OnOutcome, Outcome
from scenarios.real.reactor import Reactor
from scenarios.real.real_host import RealHost
from scenarios.runner.testbed import PacketPath

MAX_HOPS = 12
TRIES = 2
"""Packets that are sent for a hop without an answer."""
OUTCOME_TEXTS = {"reply": "arrived", "unreachable": "no way on", "exceeded": "its hop limit is reached"}


class _Trace:
    """Finds the hosts on a path, with packets whose hop limits rise one by one."""

    def __init__(self, echo: Callable[[int, OnOutcome], None]) -> None:
        self._echo = echo
        self.passed: list[str] = []
        """The addresses that have answered so far, one for each hop."""
        self.last: Outcome | None = None
        """The outcome of the last packet. None until the end of the path has answered."""
        self.sent = 0

    @property
    def over(self) -> bool:
        return self.last is not None or len(self.passed) == MAX_HOPS

    def send_next(self) -> None:
        """Send a packet for the next hop, or another one for the same hop."""
        if not self.over:
            self.sent += 1
            hop = len(self.passed) + 1
            self._echo(hop, partial(self._answered, hop))

    def _answered(self, hop: int, outcome: Outcome) -> None:
        if self.over or hop != len(self.passed) + 1:
            return
        if outcome.kind != "failed":
            self.passed.append(outcome.reporter)
        if outcome.kind == "exceeded":
            self.send_next()
        else:
            self.last = outcome


class RealPackets:
    def __init__(self, reactor: Reactor, hosts: Mapping[str, RealHost], timeout: float) -> None:
        """`timeout`: seconds after which a packet counts as lost."""
        self._reactor = reactor
        self._hosts = hosts
        self.timeout = timeout
        self.addresses: dict[tuple[str, str], str] = {}
        """The addresses in the overlay by name and mesh, as any host has known them."""
        self._ended: dict[str, int] = {}
        """By host: packets that ended there because of their hop limits."""

    def begin(self) -> None:
        self._ended = self._count_ended()

    def _count_ended(self) -> dict[str, int]:
        return {name: host.ended_by_hop_limit() for name, host in self._hosts.items()}

    def exchange(self, sender: str, to: str, answered: Callable[[], None]) -> None:
        """Send one packet from a host to another. `answered` is called when the answer arrives."""

        def ended(outcome: Outcome) -> None:
            if outcome.kind == "reply":
                answered()

        self._echo(sender, self.address(sender, to), DEFAULT_HOP_LIMIT, ended)

    def address(self, sender: str, to: str) -> str:
        """The address of a host in the first mesh that it shares with the sender, or otherwise in its first mesh. Empty
        if it has none."""
        own = [mesh for name, mesh in self.addresses if name == to]
        shared = [mesh for mesh in own if (sender, mesh) in self.addresses]
        return next((self.addresses[to, mesh] for mesh in (*shared, *own)), "")

    def _echo(self, sender: str, address: str, hops: int, ended: OnOutcome) -> None:
        if not address:
            ended(Outcome("failed", "has no address"))
            return
        pinger = self._hosts[sender].pinger
        assert pinger is not None, "the stage is set up"
        pinger.send(address, hops, ended)

    def deliver(self, pairs: Sequence[tuple[str, str]]) -> list[PacketPath]:
        """Send one packet between each of these pairs, all at the same time. Returns whether they were answered."""
        found: dict[int, Outcome] = {}
        for number, (sender, to) in enumerate(pairs):
            self._echo(sender, self.address(sender, to), DEFAULT_HOP_LIMIT, partial(found.__setitem__, number))
        self._reactor.run(self.timeout, lambda: len(found) == len(pairs))
        return [self._packet_path(sender, to, found.get(number)) for number, (sender, to) in enumerate(pairs)]

    def _packet_path(self, sender: str, to: str, outcome: Outcome | None) -> PacketPath:
        if outcome is None:
            return PacketPath((sender,), False, "no answer")
        if outcome.kind == "reply":
            return PacketPath((sender, to), True, OUTCOME_TEXTS["reply"])
        if outcome.kind == "failed":
            return PacketPath((sender,), False, outcome.reporter)
        return PacketPath((sender, *self._named([outcome.reporter])), False, OUTCOME_TEXTS[outcome.kind])

    def trace(self, wanted: Sequence[tuple[str, str]]) -> list[PacketPath]:
        """The whole paths from hosts to addresses, all found at the same time."""
        before = self._count_ended()
        traces = [_Trace(partial(self._echo, sender, address)) for sender, address in wanted]
        for _ in range(TRIES):
            for trace in traces:
                trace.send_next()
            self._reactor.run(self.timeout / TRIES, lambda: all(trace.over for trace in traces))
            if all(trace.over for trace in traces):
                break
        # Packets of these traces are meant to end by their hop limits. So up to as many as were sent do not count as
        # loops.
        meant = sum(trace.sent for trace in traces)
        for name, host in self._hosts.items():
            self._ended[name] = self._ended.get(name, 0) + min(meant, host.ended_by_hop_limit() - before[name])
        return [self._traced(sender, trace) for (sender, _), trace in zip(wanted, traces, strict=True)]

    def _traced(self, sender: str, trace: _Trace) -> PacketPath:
        # A host that cannot send a packet on may have answered for the previous hop, too.
        names = tuple(dict.fromkeys([sender, *self._named(trace.passed)]))
        match trace.last:
            case None if len(trace.passed) == MAX_HOPS:
                return PacketPath(names, False, "it reaches no end")
            case None:
                return PacketPath(names, False, f"no answer from hop {len(trace.passed) + 1}")
            case Outcome("failed", why):
                return PacketPath(names, False, why)
            case Outcome(what):
                return PacketPath(names, what == "reply", OUTCOME_TEXTS[what])

    def _named(self, addresses: Sequence[str]) -> list[str]:
        names = {address: name for (name, _), address in self.addresses.items()}
        return [names.get(address, address) for address in addresses]

    def hosts_with_loops(self) -> list[str]:
        """The hosts at which packets have ended by their hop limits since the last call."""
        before, self._ended = self._ended, self._count_ended()
        return [name for name, count in self._ended.items() if count > before.get(name, count)]
