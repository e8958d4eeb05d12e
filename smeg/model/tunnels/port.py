"""Declares the daemon's raw access to WireGuard's UDP port. The daemon and the simulator each implement it."""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple, Protocol

from smeg.documents.endpoints import Endpoint
from smeg.errors import Problem
from smeg.model.tunnels.flow import DEFAULT_SOURCE, Flow
from smeg.model.tunnels.local_addresses import LocalAddresses

Outgoing = tuple[bytes, Endpoint, str]
"""The arguments of `WireGuardPort.send`."""


class OffloadResult(NamedTuple):
    problem: Problem | None = None
    """Why the kernel has refused all flows, or leaves GRO batches to the daemon."""
    seconds: float = 0.0
    """How long the change took."""


class WireGuardPort(Protocol):
    """Sends and receives relayed packets and probes, which this host's WireGuard does not handle."""

    is_usable: bool
    """Whether this process may use the port."""
    local_addresses: LocalAddresses
    """The local address at which each sender's packets arrive. `received` updates it."""

    @property
    def descriptors(self) -> tuple[int, ...]:
        """The descriptors that become readable when packets have arrived."""

    def set_session_filter(self, sessions: Collection[int]) -> None:
        """Make the socket filter pass the data packets with these WireGuard receiver indexes."""

    def offload(self, flows: Collection[Flow]) -> None:
        """Have the kernel forward these flows, as far as it can. Returns at once. Packets that the kernel does not
        forward, or not yet, are still received here."""

    @property
    def last_offload(self) -> OffloadResult:
        """The result of the last `offload` that has ended."""

    def can_offload_to_proxies(self) -> bool:
        """Whether the kernel can now forward to the local proxies for WireGuard over TCP."""

    def offloaded_flows(self) -> Collection[Flow]:
        """The flows that the kernel still forwards for the previous daemon."""

    def flush_flows(self) -> None:
        """Remove all offloaded flows from the kernel. Only `close` may follow."""

    def received(self) -> Iterator[tuple[Endpoint, bytes]]:
        """Read the waiting packets, each with its source."""

    def send(self, payload: bytes, to: Endpoint, local: str = DEFAULT_SOURCE) -> None:
        """Send a packet from the address `local`, or from the default source address if this host has lost `local`."""

    def send_all(self, packets: Sequence[Outgoing]) -> None:
        """Like `send` for each, but with few system calls."""

    def close(self) -> None: ...


def from_each_address(port: WireGuardPort, packet: bytes, to: Endpoint) -> list[Outgoing]:
    """A copy from each local address that the receiver may expect, because a NAT on its side drops the others."""
    return [(packet, to, address) for address in port.local_addresses.candidates(to)]
