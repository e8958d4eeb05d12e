"""Shares the UDP port with WireGuard for this host's own tunnels: sends probes, and notices handshakes and replies.

This belongs to the WireGuard device actor. The Relay actor has other sockets on the same port.
"""

from collections import deque
from collections.abc import Callable
from typing import Protocol

from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.flow import Flow
from smeg.model.tunnels.port import Outgoing, WireGuardPort, from_each_address
from smeg.wire.wireguard import COOKIE, INITIATION, RESPONSE, is_addressed_to, mac_key

MAX_OWN_RESPONSES = 64


class Probes(Protocol):
    """The receiver of the packets that are not WireGuard's."""

    answered: dict[bytes, Endpoint]

    def receive(self, packet: bytes, source: Endpoint) -> bytes | None:
        """Returns the answer to the packet, if it needs one."""


class SharedPort:
    """Sends and receives on WireGuard's UDP port, and keeps the responses to this node's own handshakes."""

    def __init__(
        self,
        own: bytes,
        probes: Probes,
        set_descriptors: Callable[[tuple[int, ...]], None],
        is_member: Callable[[Endpoint], bool],
    ) -> None:
        """`own`: the public key of the interface."""
        self._own_mac1_key = mac_key(own)
        self._probes = probes
        self._set_descriptors = set_descriptors
        self._is_member = is_member
        self._port: WireGuardPort | None = None
        self._own_responses: deque[tuple[Endpoint, bytes]] = deque(maxlen=MAX_OWN_RESPONSES)
        self._awaited_initiations: frozenset[bytes] = frozenset()
        self.arrived_initiations: set[bytes] = set()
        """The awaited sender indexes with which a handshake has arrived."""

    @property
    def is_usable(self) -> bool:
        """Whether this process can send and receive on the port. Otherwise it can neither relay nor probe."""
        return self._port is not None and self._port.is_usable

    @property
    def descriptors(self) -> frozenset[int]:
        return frozenset(self._port.descriptors if self._port is not None else ())

    def opened(self, port: WireGuardPort) -> frozenset[Flow]:
        """Take over the port of a newly opened interface. Returns the flows that the kernel forwards there."""
        self.close()
        self._port = port
        flows = frozenset(port.offloaded_flows())
        port.local_addresses.resume(flows)
        self._set_descriptors(port.descriptors)
        return flows

    def await_initiations(self, indexes: frozenset[bytes]) -> None:
        """Look for the handshakes with these sender indexes, and for no others."""
        self._awaited_initiations = indexes
        self.arrived_initiations &= indexes

    def receive(self) -> bool:
        """Handle the packets that have arrived. Returns whether this host's own tunnels need a poll, because a
        handshake or the reply to a probe was among them."""
        if self._port is None:
            return False

        answered_before = len(self._probes.answered)
        has_own_handshake = False
        answers: list[Outgoing] = []
        for source, packet in self._port.received():
            kind = packet[:4]
            if kind == INITIATION and packet[4:8] in self._awaited_initiations:
                self.arrived_initiations.add(packet[4:8])
            if kind not in (INITIATION, RESPONSE, COOKIE):
                if (answer := self._probes.receive(packet, source)) is not None:
                    answers += from_each_address(self._port, answer, source)
            elif kind == COOKIE or is_addressed_to(packet, self._own_mac1_key):  # A cookie names no receiver.
                has_own_handshake = True
                if kind != INITIATION:
                    self._own_responses.append((source, packet))

        self._port.send_all(answers)
        self._port.local_addresses.trim(self._is_member)
        return has_own_handshake or len(self._probes.answered) > answered_before

    def take_own_responses(self) -> list[tuple[Endpoint, bytes]]:
        """The responses to this node's own handshakes since the last call, each with its source."""
        return [self._own_responses.popleft() for _ in range(len(self._own_responses))]

    def send(self, packet: bytes, to: Endpoint) -> None:
        if self._port is not None:
            for address in self._port.local_addresses.for_own_packet(to):
                self._port.send(packet, to, address)

    def stop_relaying(self) -> None:
        """Close the port, and remove the flows that an earlier daemon or a failed Relay actor has offloaded."""
        if self._port is not None:
            self._port.flush_flows()
        self.close()

    def close(self) -> None:
        if self._port is not None:
            self._set_descriptors(())
            self._port.close()
            self._port = None
