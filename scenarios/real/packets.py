"""Implements ping and traceroute for the real testbed, and detects routing loops by counting expired hop limits."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from ipaddress import IPv4Address

from scenarios.real.ping_client import DEFAULT_HOP_LIMIT, OnOutcome, Outcome
from scenarios.real.reactor import Reactor
from scenarios.real.real_host import RealHost
from scenarios.runner.testbed import PacketPath

MAX_HOPS = 12
TRIES = 2
"""The number of probes for a hop that does not respond."""
OUTCOME_TEXTS = {"reply": "arrived", "unreachable": "no way on", "exceeded": "its hop limit is reached"}


class _Trace:
    """One traceroute: sends echo requests with increasing hop limits."""

    def __init__(self, echo: Callable[[int, OnOutcome], None]) -> None:
        self._echo = echo
        self.hops_seen: list[str] = []
        """The addresses that have answered so far, one for each hop."""
        self.last: Outcome | None = None
        """The final outcome. None until the end of the path has responded."""
        self.sent = 0

    @property
    def is_done(self) -> bool:
        return self.last is not None or len(self.hops_seen) == MAX_HOPS

    def send_next(self) -> None:
        """Send a packet for the next hop, or another one for the same hop."""
        if not self.is_done:
            self.sent += 1
            hop = len(self.hops_seen) + 1
            self._echo(hop, partial(self._on_outcome, hop))

    def _on_outcome(self, hop: int, outcome: Outcome) -> None:
        if self.is_done or hop != len(self.hops_seen) + 1:
            return
        if outcome.kind != "failed":
            self.hops_seen.append(outcome.reporter)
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
        """The overlay addresses by host name and mesh, as reported by any daemon."""
        self._expired: dict[str, int] = {}
        """By host: the counter of packets whose hop limit expired there, as far as it is accounted for."""

    def begin(self) -> None:
        self._expired = self._count_expired()

    def _count_expired(self) -> dict[str, int]:
        return {name: host.hop_limit_drops() for name, host in self._hosts.items()}

    def exchange(self, sender: str, to: str, answered: Callable[[], None]) -> None:
        """Send one ping. `answered` is called when the reply arrives."""

        def on_outcome(outcome: Outcome) -> None:
            if outcome.kind == "reply":
                answered()

        self._echo(sender, self.address(sender, to), DEFAULT_HOP_LIMIT, on_outcome)

    def address(self, sender: str, to: str) -> str:
        """The address of `to` in the first mesh shared with the sender, else in its first mesh, else empty."""
        own = [mesh for name, mesh in self.addresses if name == to]
        shared = [mesh for mesh in own if (sender, mesh) in self.addresses]
        return next((self.addresses[to, mesh] for mesh in (*shared, *own)), "")

    def _echo(self, sender: str, address: str, hops: int, on_outcome: OnOutcome) -> None:
        if not address:
            on_outcome(Outcome("failed", "has no address"))
            return
        pinger = self._hosts[sender].pinger
        assert pinger is not None, "the stage is set up"
        pinger.send(address, hops, on_outcome)

    def deliver(self, pairs: Sequence[tuple[str, str]]) -> list[PacketPath]:
        """Ping between all these pairs concurrently, and wait for the outcomes."""
        outcomes: dict[int, Outcome] = {}
        for number, (sender, to) in enumerate(pairs):
            self._echo(sender, self.address(sender, to), DEFAULT_HOP_LIMIT, partial(outcomes.__setitem__, number))
        self._reactor.run(self.timeout, lambda: len(outcomes) == len(pairs))
        return [self._packet_path(sender, to, outcomes.get(number)) for number, (sender, to) in enumerate(pairs)]

    def _packet_path(self, sender: str, to: str, outcome: Outcome | None) -> PacketPath:
        if outcome is None:
            return PacketPath((sender,), False, "no answer")
        if outcome.kind == "reply":
            return PacketPath((sender, to), True, OUTCOME_TEXTS["reply"])
        if outcome.kind == "failed":
            return PacketPath((sender,), False, outcome.reporter)
        return PacketPath((sender, *self._host_names([outcome.reporter])), False, OUTCOME_TEXTS[outcome.kind])

    def connect(self, senders: Sequence[str], address: IPv4Address) -> list[PacketPath]:
        """Connect from all these hosts to a service address concurrently, and wait for the outcomes."""
        paths: dict[str, PacketPath] = {}
        for sender in senders:
            program = self._hosts[sender].service_program
            assert program is not None, "every host of a script with `serve` has one"
            program.connect(address, partial(paths.__setitem__, sender))
        self._reactor.run(self.timeout, lambda: len(paths) == len(senders))
        return [paths.get(sender, PacketPath((sender,), False, "timed out")) for sender in senders]

    def trace(self, targets: Sequence[tuple[str, str]]) -> list[PacketPath]:
        """Run a traceroute for each pair of host and address, concurrently."""
        before = self._count_expired()
        traces = [_Trace(partial(self._echo, sender, address)) for sender, address in targets]
        for _ in range(TRIES):
            for trace in traces:
                trace.send_next()
            self._reactor.run(self.timeout / TRIES, lambda: all(trace.is_done for trace in traces))
            if all(trace.is_done for trace in traces):
                break

        # Traceroute probes expire by design, so up to that many expired packets do not indicate a loop.
        probes = sum(trace.sent for trace in traces)
        for name, host in self._hosts.items():
            newly_expired = host.hop_limit_drops() - before[name]
            self._expired[name] = self._expired.get(name, 0) + min(probes, newly_expired)
        return [self._path_of(sender, trace) for (sender, _), trace in zip(targets, traces, strict=True)]

    def _path_of(self, sender: str, trace: _Trace) -> PacketPath:
        # A host that cannot forward a packet may also have responded for the previous hop.
        names = tuple(dict.fromkeys([sender, *self._host_names(trace.hops_seen)]))
        match trace.last:
            case None if len(trace.hops_seen) == MAX_HOPS:
                return PacketPath(names, False, "it reaches no end")
            case None:
                return PacketPath(names, False, f"no answer from hop {len(trace.hops_seen) + 1}")
            case Outcome("failed", why):
                return PacketPath(names, False, why)
            case Outcome(what):
                return PacketPath(names, what == "reply", OUTCOME_TEXTS[what])

    def _host_names(self, addresses: Sequence[str]) -> list[str]:
        names = {address: name for (name, _), address in self.addresses.items()}
        return [names.get(address, address) for address in addresses]

    def take_hosts_with_loops(self) -> list[str]:
        """The hosts at which a hop limit has expired since the last call."""
        before, self._expired = self._expired, self._count_expired()
        return [name for name, count in self._expired.items() if count > before.get(name, count)]
