"""The heartbeats that emulated clients send and get as datagrams. All clients share one socket, and are named by their
numbers. `actors/gossip/edges/udp_heartbeats.py` describes the offers."""

import os
import socket
from collections.abc import Iterator
from dataclasses import dataclass

from actors.gossip.edges.heartbeat_format import (
    KEY_ID_BYTES,
    MAC_KEY_BYTES,
    MAX_DATAGRAM_BYTES,
    key_id_of,
    mesh_hash,
    seal,
    unseal,
)
from actors.gossip.edges.udp_heartbeats import MAX_ATTEMPTS, OFFER_FIRST_WAIT, OFFER_MAX_WAIT
from smeg.edges.system.sockets import set_receive_buffer
from smeg.errors import RemoteError
from smeg.wire.payloads import PayloadKind, pack

RECEIVE_BUFFER = 16 << 20
MOST_READ = 20_000
"""Datagrams that are read in one call."""


@dataclass(slots=True)
class _PeersOffer:
    number: bytes
    key: bytes
    counter: int = 0


@dataclass(slots=True)
class _ClientsOffer:
    key: bytes
    made_at: float
    wait: float
    """Seconds until the next offer."""
    contents: bytes = b""
    """The contents of the last datagram."""


class EmulatedHeartbeats:
    def __init__(self, mesh: str, peer: tuple[str, int]) -> None:
        self._mesh_name, self._peer = mesh_hash(mesh), peer
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        set_receive_buffer(self._socket, RECEIVE_BUFFER)
        self._of_peer: dict[int, _PeersOffer] = {}
        self._of_clients: dict[int, _ClientsOffer] = {}

    def accept_offer(self, client: int, number: bytes, key: bytes) -> None:
        self._of_peer[client] = _PeersOffer(number, key)

    def forget_offer(self, client: int) -> None:
        self._of_peer.pop(client, None)

    def send(self, client: int, beat: bytes) -> bool:
        """Returns False if the heartbeat has to go over the connection."""
        offer = self._of_peer.get(client)
        if offer is not None:
            offer.counter += 1
            self._socket.sendto(seal(offer.number, offer.key, offer.counter, [(self._mesh_name, beat)]), self._peer)
        return offer is not None

    def offer(self, client: int, now: float) -> list[bytes]:
        """A heartbeat came over the connection. Returns the payloads of an offer, if it is time for an offer."""
        before = self._of_clients.get(client)
        if before is not None and now < before.made_at + before.wait:
            return []
        wait = OFFER_FIRST_WAIT if before is None or before.contents else min(OFFER_MAX_WAIT, 2 * before.wait)
        offer = self._of_clients[client] = _ClientsOffer(os.urandom(MAC_KEY_BYTES), now, wait)
        items = [client.to_bytes(KEY_ID_BYTES), offer.key]
        return [pack(PayloadKind.UDP_HEARTBEAT_OFFER, items), pack(PayloadKind.UDP_HEARTBEAT_SHORT, [])]

    def receive(self) -> Iterator[tuple[int, bytes, bytes | None]]:
        """For each waiting datagram: the client, the heartbeat, and the acknowledgement to send, if any."""
        for _ in range(MOST_READ):
            try:
                datagram = self._socket.recv(MAX_DATAGRAM_BYTES, socket.MSG_DONTWAIT)
            except BlockingIOError:
                return
            client = int.from_bytes(key_id_of(datagram))
            offer = self._of_clients[client]
            try:
                counter, offer.contents, beats = unseal(datagram, offer.key, offer.contents)
            except RemoteError:
                # The datagram was sealed for an earlier offer, or repeats a lost datagram.
                continue
            needs_answer = counter <= MAX_ATTEMPTS
            yield (
                client,
                beats[0][1],
                pack(PayloadKind.UDP_HEARTBEAT_ACK, [counter.to_bytes(4)]) if needs_answer else None,
            )
