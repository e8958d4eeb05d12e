"""A program that plays thousands of clients of one peer: `python played_clients.py MESH PEER_ENDPOINT PEER_KEY FILE`.

Each line of the file has the source address and the secret CURVE key of a client. Each client has a TCP connection of
its own, and sends what an idle client sends: heartbeats, answers to pings and epochs, and the first message of repairs.
The clients have no WireGuard.
"""

from __future__ import annotations

import socket
import sys
import time
from contextlib import suppress
from dataclasses import dataclass
from itertools import count
from pathlib import Path

import zmq

from smeg.documents.endpoints import Endpoint, parse_endpoint
from smeg.documents.keys import Secret, x25519_public
from smeg.edges.gossip.descriptors import own_address
from smeg.edges.gossip.frames import HELLO_ANSWER, HELLO_FRAMES
from smeg.edges.gossip.routers import monitor_events, open_monitor
from smeg.edges.gossip.sealed_beats import name_of, seal
from smeg.liveness.beat import BEAT_EVERY, Beat
from smeg.liveness.refresh import read
from smeg.messages import Channel
from smeg.wire import PayloadKind, pack, unpack

GROUPS = 20
"""The clients send their heartbeats in so many groups, which are spread over the interval."""
BEATS_PER_REPAIR = 10


@dataclass(slots=True)
class _Client:
    routing_id: bytes
    is_connected: bool = False
    """Whether the peer has answered the hello on the present connection."""
    epoch: int = 0
    offer: list[bytes] | None = None
    """The number and the key for heartbeats by UDP."""
    datagrams: int = 0


class PlayedClients:
    def __init__(self, mesh: str, peer: Endpoint, peer_key: bytes) -> None:
        self._mesh, self._peer = mesh, peer
        self._router = zmq.Context().socket(zmq.ROUTER)
        self._router.curve_serverkey = peer_key
        self._router.reconnect_ivl = 2000
        events = zmq.EVENT_CONNECTED | zmq.EVENT_DISCONNECTED
        self._monitor = open_monitor(self._router.context, self._router, "clients", events)
        self._by_address: dict[str, _Client] = {}
        self._by_descriptor: dict[int, _Client] = {}
        self._udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._clients: list[_Client] = []
        self._beat = Beat(0, bytes(8), 0, 0.0)
        """The last heartbeat of the peer. The clients claim to know the same as the peer."""

    def connect(self, source: str, curve: Secret) -> None:
        client = _Client(b"%d" % len(self._clients))
        self._router.curve_secretkey, self._router.curve_publickey = curve.reveal(), x25519_public(curve)
        self._router.connect_routing_id = client.routing_id
        self._router.connect(f"tcp://{source}:0;{self._peer}")
        self._by_address[source] = client
        self._clients.append(client)

    def run(self) -> None:
        """Runs until the world of this host ends."""
        for step in count():
            began = time.monotonic()
            self._follow_connections()
            with suppress(zmq.Again):
                for _ in self._clients:
                    routing_id, _, channel, payload = self._router.recv_multipart(zmq.NOBLOCK)
                    self._receive(self._clients[int(routing_id)], channel, payload)
            for client in self._clients[step % GROUPS :: GROUPS]:
                self._send_beat(client)
            if any(self._beat.root):
                for client in self._clients[step % (GROUPS * BEATS_PER_REPAIR) :: GROUPS * BEATS_PER_REPAIR]:
                    self._send(client, pack(PayloadKind.ROOT_DIGEST, [self._beat.root]), Channel.MEMBERSHIP)
            time.sleep(max(0.0, began + BEAT_EVERY / GROUPS - time.monotonic()))

    def _follow_connections(self) -> None:
        for event in monitor_events(self._monitor, len(self._clients)):
            if client := self._by_descriptor.pop(event.value, None):
                client.is_connected, client.offer = False, None
            if event.kind == zmq.EVENT_CONNECTED and (client := self._by_address.get(own_address(event.value))):
                self._by_descriptor[event.value] = client
                self._router.send_multipart([client.routing_id, *HELLO_FRAMES])

    def _receive(self, client: _Client, channel: bytes, payload: bytes) -> None:
        client.is_connected |= channel == HELLO_ANSWER
        match payload[:1] if channel == Channel.HEARTBEAT else None:
            case PayloadKind.BEAT:
                self._beat = Beat.unpack(payload)
            case PayloadKind.PING:
                self._send(client, pack(PayloadKind.PONG, []))
            case PayloadKind.UDP_BEAT_OFFER:
                client.offer, client.datagrams = unpack(payload)[1], 0
            case PayloadKind.REFRESH:
                items = unpack(payload)[1]
                if (epoch := read(items)[0]) > client.epoch:
                    client.epoch = epoch
                    self._send(client, payload)

    def _send_beat(self, client: _Client) -> None:
        beat = Beat(self._beat.epoch, self._beat.root, self._beat.states, 0.0).pack(PayloadKind.BEAT.value)
        if client.offer is None:
            self._send(client, beat)
        else:
            client.datagrams += 1
            number, key = client.offer
            datagram = seal(number, key, client.datagrams, [(name_of(self._mesh), beat)])
            self._udp.sendto(datagram, (self._peer.host, self._peer.port))

    def _send(self, client: _Client, payload: bytes, channel: Channel = Channel.HEARTBEAT) -> None:
        if client.is_connected:
            self._router.send_multipart([client.routing_id, self._mesh.encode(), channel.value, payload])


def main() -> None:
    mesh, endpoint, key, file = sys.argv[1:]
    clients = PlayedClients(mesh, parse_endpoint(endpoint), bytes.fromhex(key))
    for source, secret in map(str.split, Path(file).read_text().splitlines()):
        clients.connect(source, Secret(bytes.fromhex(secret)))
    clients.run()


if __name__ == "__main__":
    main()
