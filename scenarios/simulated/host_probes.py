"""Lets the kernel of a simulated host answer host probes, in scripts without modelled WireGuard handshakes.

A *host probe* is the ping through the tunnel that tells a dead host from one whose daemon is slow, paused or killed.
The reply comes at once or never, and costs the probed daemon no CPU time. `underlay.py` has the probes of the other
scripts.
"""

from collections.abc import Callable, Iterable
from ipaddress import IPv6Address

from actors.wireguard_device.mailbox import Inbox, Outbox
from actors.wireguard_device.meter import HOST_PING
from scenarios.simulated.fakes import LiteralUnderlay, NullDevice
from smeg import messages as m
from smeg.documents.keys import NodeKey


class InstantUnderlay(LiteralUnderlay):
    """The underlay of a daemon that configures its interfaces. Without latency or loss there is nothing to measure, so
    it sends only host probes."""

    def __init__(self, is_answered: Callable[[str, IPv6Address], bool]) -> None:
        """`is_answered` sends a ping through the interface with this name."""
        self._is_answered = is_answered
        self._replies: list[tuple[IPv6Address, int, float]] = []

    def send_echo(self, interface: str, to: IPv6Address, number: int, size: int) -> None:
        if number == HOST_PING and self._is_answered(interface, to):
            self._replies.append((to, number, 0.0))

    def take_echo_replies(self) -> list[tuple[IPv6Address, int, float]]:
        replies, self._replies = self._replies, []
        return replies


class AssumedTunnels(LiteralUnderlay):
    """The underlay of a daemon that configures no interface. It is taken to have a tunnel to every member."""

    def __init__(self, meshes: set[str], is_answered: Callable[[str, NodeKey], bool]) -> None:
        self.meshes = meshes
        """The meshes in which the host would have an interface. An entry outlives a killed daemon."""
        self.is_answered = is_answered
        """Whether a member of a mesh would answer a ping now."""


class ProbingDevice(NullDevice):
    """A `NullDevice` that sends host probes through `AssumedTunnels`."""

    _underlay: AssumedTunnels

    def begin(self, now: float) -> Iterable[Outbox]:
        self._underlay.meshes.add(self.mesh)
        return super().begin(now)

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        if isinstance(message, m.HostProbeNeeded) and self._underlay.is_answered(self.mesh, message.member):
            return [m.HostProbeAnswered(self.mesh, message.member)]
        return ()

    def release(self) -> None:
        self._underlay.meshes.discard(self.mesh)
        super().release()
