"""Connections on loopback whose line is cut. It stays cut for them, so only a new connection carries a message."""

import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from actors.gossip.edges.descriptors import is_backing_off
from actors.gossip.edges.events import Connected, Disconnected, InboundClosed
from actors.gossip.edges.limits import Limits
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import x25519_public
from smeg.util.replacing import replace
from tests.actors.watched_peers import HOME, LIMITS, OBSERVER, PEER, Processes
from tests.edges.transports import HOST, MESH, QUICK, Node, Outside, until

CHANNEL = m.Channel.HEARTBEAT.value
IP_MINTTL = 21
"""A socket with this option drops packets with a lower TTL. Unlike a filter, it needs no privilege."""


def patient(limits: Limits) -> Limits:
    """The kernel does not end a connection by itself while a test runs."""
    return replace(limits, user_timeout=3000.0)


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as made:
        yield made


def cut(port: int) -> tuple[int, int]:
    """Both ends of this process's open connection to a port drop all packets. Returns the descriptors of the dialling
    and of the accepting end."""
    ends = {}
    for descriptor in [int(each.name) for each in Path("/proc/self/fd").iterdir() if each.is_socket()]:
        with suppress(OSError, IndexError), socket.fromfd(descriptor, socket.AF_INET6, socket.SOCK_STREAM) as end:
            if port in (end.getpeername()[1], end.getsockname()[1]):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 3_000_000)
                end.setsockopt(socket.IPPROTO_IP, IP_MINTTL, 255)
                ends[descriptor] = end.getsockname()[1] == port
    dialling, accepting = sorted(ends, key=ends.get)
    return dialling, accepting


def back_off(sender: Node, receiver: Node, port: int) -> None:
    """The receiver's end may back off first, if the cut has dropped a delayed ACK."""
    end = cut(port)[sender.transport.port == port]
    sender.transport.send(receiver.key, MESH, CHANNEL, b"lost")
    assert until(lambda: is_backing_off(end), sender, receiver)


def test_a_connection_that_works_is_kept(stack: ExitStack) -> None:
    server, client = Outside(stack).pair()
    for one, other in ((server, client), (client, server)):
        one.transport.close_stalled({other.key}, time.monotonic())
        one.transport.send(other.key, MESH, CHANNEL, b"hello")
    assert until(lambda: server.messages and client.messages, server, client)
    assert not client.events_of(Disconnected)
    assert not server.events_of(InboundClosed)


def test_a_connection_that_the_other_end_has_made_is_ended_only_for_the_named_key(stack: ExitStack) -> None:
    server, client = Outside(stack).pair(patient(QUICK))
    back_off(server, client, server.transport.port)
    server.transport.close_stalled({server.key}, time.monotonic())
    assert server.transport.reaches(client.key)
    server.transport.close_stalled({client.key}, time.monotonic())
    assert not server.transport.reaches(client.key)


@pytest.mark.slow
def test_a_node_that_is_dialled_after_a_cut_does_not_answer_on_its_old_connection(stack: ExitStack) -> None:
    server, client = Outside(stack).pair(patient(QUICK))
    back_off(client, server, server.transport.port)
    server.dial(client)
    assert until(lambda: server.events_of(Connected), server, client)
    client.transport.send(server.key, MESH, CHANNEL, b"alive")
    assert until(lambda: server.messages, server, client)
    assert [message.payload for message in server.messages] == [b"alive"]


@pytest.mark.slow
def test_an_observer_dials_again_when_it_gives_up_a_member_and_not_before(stack: ExitStack) -> None:
    member = Outside(stack).node(curve=PEER.curve)
    member.transport.admit({x25519_public(OBSERVER.curve)})
    observer = Processes(stack).observer({PEER: (Endpoint(HOST, member.transport.port),)}, patient(LIMITS))

    def is_heard() -> bool:
        observer.write_to(PEER)
        member.step()
        return bool(member.messages)

    observer.watch(PEER)
    assert observer.until(is_heard)
    dialling, _ = cut(member.transport.port)
    observer.write_to(PEER)
    assert observer.until(lambda: is_backing_off(dialling))
    member.step()
    member.messages.clear()
    observer.watch(PEER)
    assert observer.reaches(PEER)
    observer.handle(m.MonitoredMembers(HOME.id, ()))
    assert observer.until(is_heard)
