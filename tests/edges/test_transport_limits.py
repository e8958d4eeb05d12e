"""The limits of a transport for strangers and members: memory, connections, messages and bytes."""

import errno
import os
import random
import resource
import socket
import time
from contextlib import ExitStack, closing, suppress

import pytest
import zmq

from actors.gossip.edges import connections
from actors.gossip.edges.events import Connected
from actors.gossip.edges.frames import MAX_PAYLOAD_BYTES
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.listener import PROBLEM_HOLD_SECONDS
from actors.gossip.edges.rate_limiter import MemberRateLimiter
from smeg.messages import Channel
from smeg.util.replacing import replace
from tests.edges.transports import HOST, MESH, QUICK, Node, Outside, drained, resident, server_address, until
from tests.helpers.nodes import GENEROUS


@pytest.mark.slow
def test_random_bytes_and_silent_connections_are_shed_and_cost_little(outside: Outside) -> None:
    server, member = outside.pair(Limits(min_first_message_wait=0.5, non_member_lifetime=600))
    before, files = resident(), len(os.listdir("/proc/self/fd"))
    noise = random.Random(5)
    with ExitStack() as stack:
        clients = [stack.enter_context(closing(socket.create_connection(server_address(server)))) for _ in range(350)]
        for client in clients[:50]:
            client.sendall(noise.randbytes(200))
        assert until(lambda: server.count("connections-in") == 1, server, member)
        assert all(drained(client) for client in clients)
    assert resident() - before < 20 * 2**20
    assert until(lambda: len(os.listdir("/proc/self/fd")) <= files, server, member)
    assert member.transport.send(server.key, MESH, b"M", b"alive")
    assert until(lambda: server.messages, server, member)


def test_a_huge_declared_frame_is_reset_before_memory_is_reserved(outside: Outside) -> None:
    server = outside.node(Limits())
    before = resident()

    def declare(size: int) -> socket.socket:
        client = outside.tcp(server)
        client.sendall(b"\xff" + bytes(8) + b"\x7f\x03\x01" + b"CURVE".ljust(20, b"\0") + bytes(32))
        client.sendall(b"\x06" + size.to_bytes(8, "big") + b"\x05HELLO" + bytes(900))
        client.settimeout(GENEROUS)
        return client

    modest = declare(1024)
    huge = [declare(256 * 2**20) for _ in range(4)]
    assert until(lambda: server.count("connections-cut") == 4, server)
    assert all(drained(client) for client in huge)
    assert server.count("connections-in") == 1
    modest.settimeout(0.01)
    assert not drained(modest)
    assert resident() - before < 5 * 2**20


def members_of(server: Node, outside: Outside, count: int) -> list[zmq.Socket[bytes]]:
    """Connected members, whose first messages the server has read in this order."""
    members = [outside.member(server) for _ in range(count)]
    for number, member in enumerate(members, start=1):
        member.send_multipart([MESH.encode(), b"M", b"x"])
        assert until(lambda number=number: len(server.messages) == number, server)
    return members


def test_connections_are_measured_in_turn_and_first_after_a_message(outside: Outside, monkeypatch) -> None:
    monkeypatch.setattr(connections, "MAX_RTTS_PER_CALL", 2)
    server = outside.node(Limits())
    members = members_of(server, outside, 6)
    turns = [server.transport.rtts() for _ in range(3)]
    assert {key for turn in turns for key in turn} == outside.members
    assert {len(turn) for turn in turns} == {2}
    members[0].send_multipart([MESH.encode(), b"M", b"y"])
    assert until(lambda: len(server.messages) == 7, server)
    assert server.messages[0].curve in server.transport.rtts()


@pytest.mark.slow
def test_a_stranger_that_stays_too_long_is_cut_and_members_stay(outside: Outside) -> None:
    server = outside.node(Limits(non_member_lifetime=0.8, min_first_message_wait=0.4))
    stranger, member = outside.dealer(server), outside.member(server)
    stranger.send_multipart([MESH.encode(), b"J", b"x"])
    member.send_multipart([MESH.encode(), b"M", b"x"])
    assert until(lambda: len(server.messages) == 2, server)

    assert until(lambda: server.count("connections-cut"), server)
    member.send_multipart([MESH.encode(), b"M", b"y"])
    assert until(lambda: len(server.messages) == 3, server)
    assert server.count("connections-cut") == 1


def test_a_silent_connection_is_cut_first(outside: Outside) -> None:
    server = outside.node(Limits(min_first_message_wait=0.3))
    silent = outside.dealer(server)

    assert until(lambda: server.count("connections-cut"), server)
    assert server.count("handshakes-allow") == 1
    assert not silent.closed


def test_strangers_who_hold_connections_crowd_each_other_out_and_no_member(outside: Outside) -> None:
    server = outside.node(Limits().within(192 + 64))
    member = outside.member(server)
    member.send_multipart([MESH.encode(), b"M", b"x"])
    assert until(lambda: len(server.messages) == 1, server)

    for _ in range(100):
        outside.tcp(server)
    assert until(lambda: server.count("connections-cut") == 69, server)
    assert server.count("connections-in") == 32

    latecomer = outside.member(server)
    for dealer in (member, latecomer):
        dealer.send_multipart([MESH.encode(), b"M", b"y"])
    assert until(lambda: len(server.messages) == 3, server)


def test_silent_connections_of_one_address_keep_neither_strangers_nor_members_out(outside: Outside) -> None:
    server = outside.node(
        Limits(max_inbound=60, max_non_member_connections=8, max_silent_per_address=30, min_first_message_wait=60.0)
    )
    elsewhere = outside.tcp(server, source="127.0.0.2")
    for _ in range(200):
        outside.tcp(server)
    assert until(lambda: server.count("connections-cut") == 170, server)

    stranger, member = outside.dealer(server), outside.member(server)
    stranger.send_multipart([MESH.encode(), b"J", b"x"])
    member.send_multipart([MESH.encode(), b"M", b"x"])
    assert until(lambda: len(server.messages) == 2, server)
    elsewhere.settimeout(0.01)
    assert not drained(elsewhere)
    (crowded,) = server.transport.problems()
    assert "127.0.0.1 " in crowded.message
    server.step(time.monotonic() + PROBLEM_HOLD_SECONDS)
    assert server.transport.problems() == []


def test_a_node_without_room_blames_its_limit_of_open_files_and_no_member(outside: Outside) -> None:
    server = outside.node(Limits().within(192 + 64))
    for _ in range(32):
        outside.member(server).send_multipart([MESH.encode(), b"M", b"x"])
    assert until(lambda: len(server.messages) == 32, server)
    assert server.transport.problems() == []

    outside.tcp(server)
    assert until(server.transport.problems, server)
    (full,) = server.transport.problems()
    assert (full.code, "limit of 32 connections" in full.message) == ("connections-full", True)
    assert "hard limit of open files" in full.hint
    server.step(time.monotonic() + PROBLEM_HOLD_SECONDS)
    assert server.transport.problems() == []


@pytest.mark.parametrize("files", [64, 1024, 4096, 65536])
def test_the_files_that_a_process_may_open_suffice_for_all_connections(files: int) -> None:
    limits = Limits().within(files)
    assert 0 < limits.max_non_member_connections <= limits.max_inbound <= Limits().max_inbound
    assert 0 < limits.max_outbound <= Limits().max_outbound
    assert limits.max_inbound + limits.max_outbound <= max(files, 256) * 3 // 4


def test_a_peer_that_stops_reading_costs_bounded_memory_and_harms_no_other(outside: Outside) -> None:
    server, reader = outside.pair(Limits(send_queue=16))
    outside.members = frozenset({reader.key})
    deaf = outside.member(server)
    deaf.setsockopt(zmq.RCVHWM, 1)
    (deaf_key,) = outside.members - {reader.key}
    deaf.send_multipart([MESH.encode(), b"M", b"x"])
    assert until(lambda: server.messages, server)

    before = resident()
    sent = [server.transport.send(deaf_key, MESH, b"M", bytes(MAX_PAYLOAD_BYTES)) for _ in range(4000)].count(True)
    assert server.count("dropped-queue-full") + server.count("dropped-receiver-rate") == 4000 - sent
    assert server.count("dropped-queue-full")
    assert sent < 3000
    assert resident() - before < 256 * 2**20
    assert server.transport.send(reader.key, MESH, b"M", b"hello")
    assert until(lambda: reader.messages, server, reader)


@pytest.mark.slow
def test_when_descriptors_run_out_accepting_pauses_and_comes_back(outside: Outside) -> None:
    server, client = outside.node(Limits(accept_pause=1.0)), outside.node()
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    callers = [socket.socket() for _ in range(8)]
    spare = max(int(name) for name in os.listdir("/proc/self/fd")) + 1
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (spare, hard))
        fillers = fill_descriptors()
        for caller in callers:
            caller.setblocking(False)
            caller.connect_ex(server_address(server))
        assert until(lambda: [each.code for each in server.transport.problems()] == ["accept-failed"], server)
        assert any(rests(server) for _ in range(50)), "it spins"
        for filler in fillers:
            os.close(filler)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
        for caller in callers:
            caller.close()
    client.dial(server)
    assert until(lambda: client.events_of(Connected), server, client)
    assert server.transport.problems() == []


def rests(server: Node) -> bool:
    """Whether the server does not try to accept a connection for a tenth of a second."""
    failed = server.count("accept-failed")
    until(lambda: False, server, seconds=0.1)
    return server.count("accept-failed") == failed


def fill_descriptors() -> list[int]:
    """Take every descriptor that is still free below the limit."""
    taken = []
    try:
        while True:
            taken.append(os.open("/dev/null", os.O_RDONLY))
    except OSError:
        return taken


TIGHT = replace(QUICK, member_bytes_rate=0.001, member_bytes_burst=100_000.0, member_message_bytes=1000)


def test_of_one_members_flood_a_bounded_part_is_taken_in_and_another_member_is_heard(outside: Outside) -> None:
    server = outside.node(TIGHT)
    loud, quiet = outside.member(server), outside.member(server)
    for _ in range(50):
        loud.send_multipart([MESH.encode(), b"M", bytes(9_000)])
    assert until(lambda: server.count("dropped-member-rate") == 40, server)
    quiet.send_multipart([MESH.encode(), b"M", b"honest"])
    assert until(lambda: server.messages[-1].payload == b"honest", server)
    assert len(server.messages) == 11


def test_a_flood_of_tunnel_packets_gets_256_mib_a_second_and_takes_nothing_from_heartbeats() -> None:
    limiter, member = MemberRateLimiter(Limits()), bytes(32)
    passed = [limiter.take(member, Channel.TUNNEL.value, 2**20, step / 512) for step in range(1024)]
    assert sum(passed[512:]) == 256
    assert limiter.take(member, Channel.HEARTBEAT.value, 100, 1023 / 512)


def test_empty_messages_count_too(outside: Outside) -> None:
    server = outside.node(TIGHT)
    loud = outside.member(server)
    for _ in range(300):
        loud.send_multipart([MESH.encode(), b"H", b""])
    assert until(lambda: server.count("dropped-member-rate") == 200, server)


def test_the_bytes_sent_to_one_member_are_limited(outside: Outside) -> None:
    server, asker = outside.pair(TIGHT)
    assert [server.transport.send(asker.key, MESH, b"M", bytes(49_000)) for _ in range(5)] == [True] * 2 + [False] * 3
    assert server.count("dropped-receiver-rate") == 3


def test_a_strangers_large_message_counts_as_many(outside: Outside) -> None:
    server = outside.node(replace(QUICK, non_member_messages_rate=0.001, non_member_messages_burst=20.0))
    dealer = outside.dealer(server)
    for _ in range(5):
        dealer.send_multipart([MESH.encode(), b"J", bytes(60_000)])
    assert until(lambda: server.count("dropped-guest-rate") == 4, server)
    assert len(server.messages) == 1


def test_the_connection_of_a_former_member_has_the_timeout_of_a_stranger(outside: Outside) -> None:
    server, _ = outside.pair(Limits(non_member_lifetime=10.0))
    now = time.monotonic() + 100
    server.step(now)
    server.transport.admit(frozenset())
    for seconds, cuts in (5, 0), (14, 0), (16, 1):
        server.step(now + seconds)
        assert server.count("connections-cut") == cuts


def test_a_port_that_is_taken_during_a_pause_is_reported_with_its_address(outside: Outside) -> None:
    server = outside.node(address=HOST)
    server.transport._listener._stop_accepting(0.0, errno.EMFILE)
    with socket.socket() as other:
        assert until(lambda: binds(other, server.transport.port))
        other.listen()
        server.step()
    assert server.transport.problems()[-1].message == f"another process uses port {server.transport.port} at {HOST}"


def binds(other: socket.socket, port: int) -> bool:
    with suppress(OSError):
        other.bind((HOST, port))
        return True
    return False
