"""Datagrams that come often wake the Gossip actor less often than they come."""

import socket
import struct
import time
from contextlib import closing
from select import select
from types import SimpleNamespace

from actors.gossip.edges.heartbeat_format import mesh_hash, seal
from actors.gossip.edges.heartbeats import HEARTBEAT, MAX_READS_PER_SECOND, PAUSE_SECONDS, UdpHeartbeats
from actors.gossip.edges.udp_heartbeats import HeartbeatChannel
from smeg import messages as m
from smeg.paths.address_book import AddressBook
from smeg.wire.heartbeat import HeartbeatMessage
from smeg.wire.payloads import PayloadKind, unpack
from tests.edges.transports import HOST, free_port
from tests.heartbeat.liveness_bench import CLIENT, EVERYBODY, MESH, changed
from tests.helpers.nodes import GENEROUS

BEAT = HeartbeatMessage(1, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value)
SO_TIMESTAMPNS = 35


def wait_for_kernel_timestamps() -> None:
    """Linux enables receive timestamps asynchronously. Until then, it stamps a datagram when it is read."""
    deadline = time.monotonic() + GENEROUS
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        probe.bind((HOST, 0))
        probe.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
        while time.monotonic() < deadline:
            probe.sendto(b"x", probe.getsockname())
            assert select([probe], [], [], GENEROUS)[0]
            arrived_by = time.time_ns()
            ((_, _, timestamp),) = probe.recvmsg(1, 64)[1]
            seconds, nanoseconds = struct.unpack("ll", timestamp)
            if seconds * 10**9 + nanoseconds < arrived_by:
                return
    raise TimeoutError("the kernel does not timestamp datagrams on arrival")


def test_frequent_datagrams_wait_for_a_moment_and_none_is_lost() -> None:
    address_book, sent, curve = AddressBook(), [], EVERYBODY[CLIENT].certified.curve
    address_book.members_changed(changed(EVERYBODY))
    transport = SimpleNamespace(port=free_port(), send=lambda *parts: sent.append(parts[-1]), mark_used=lambda *_: None)
    with (
        closing(UdpHeartbeats(address_book, HeartbeatChannel())) as beats,
        socket.socket(type=socket.SOCK_DGRAM) as client,
    ):
        beats.intercept(m.Received(MESH.id, HEARTBEAT, CLIENT, curve, BEAT), transport, HOST, 0.0)
        number, key = unpack(sent[0])[1]

        def send(counter: int) -> None:
            client.sendto(seal(number, key, counter, [(mesh_hash(MESH.id), BEAT)]), (HOST, transport.port))

        def read(now: float) -> int:
            assert select([beats.descriptor], [], [], GENEROUS)[0]
            return len(beats.read(transport, now))

        for counter in range(1, MAX_READS_PER_SECOND + 2):
            send(counter)
            assert read(0.0) == 1
        send(100)
        assert not select([beats.descriptor], [], [], 0)[0]
        assert beats.read(transport, 0.0) == []
        assert beats.paused_until == PAUSE_SECONDS
        assert beats.read(transport, beats.paused_until) == [m.HeartbeatsReceived(MESH.id, BEAT, (CLIENT,))]
        send(101)
        assert len(beats.read_now(transport, 1.5 * PAUSE_SECONDS)) == 1
        assert beats.read(transport, 1.0) == []
        send(102)
        assert read(1.0) == 1

        # A client reads later, and takes the time of arrival from the kernel.
        wait_for_kernel_timestamps()
        beats.reads_after_sending = True
        before = time.time()
        send(103)
        assert select([beats.descriptor], [], [], GENEROUS)[0]
        arrived_by = time.time()
        assert not select([], [], [], 0.05)[0]
        least_age = time.time() - arrived_by
        (received,) = beats.read(transport, 1000.0)
        assert least_age <= 1000.0 - received.arrived_at <= time.time() - before + 1e-3
