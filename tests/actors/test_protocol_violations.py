"""`status` names a member for a fault that only the holder of its key can have caused, and for no other."""

import socket
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from actors.gossip.edges import curve
from actors.gossip.edges.curve import CurveServer
from actors.gossip.edges.violations import REPORT_SECONDS
from smeg import messages as m
from smeg.documents.addresses import node_id
from smeg.documents.keys import x25519_public
from smeg.edges.system.sockets import is_readable
from tests.actors.watched_peers import HOME, OBSERVER, PEER, Observer, Processes, at, members
from tests.edges.curve_pairs import Wire
from tests.edges.transports import HOST


@pytest.fixture
def dialled() -> Iterator[tuple[Observer, Wire]]:
    """The observer has dialled `PEER`, and has sent its HELLO."""
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server((HOST, 0)))
        observer = Processes(stack).observer({PEER: at(listener.getsockname()[1])})
        observer.stop_clock()
        observer.write_to(PEER)
        tcp = stack.enter_context(listener.accept()[0])
        assert observer.until(lambda: is_readable(tcp, 0))
        yield observer, Wire(tcp, CurveServer(PEER.curve, x25519_public(PEER.curve), lambda key: True))


def test_a_peer_that_answers_with_an_invalid_key_is_named_until_it_is_evicted(dialled, monkeypatch) -> None:
    observer, wire = dialled
    monkeypatch.setattr(curve, "crypto_box_keypair", lambda: (bytes(32), bytes(32)))
    assert observer.until(wire.has_closed)
    (problem,) = observer.actor.problems()
    assert problem.message == "peer has proven its key in a gossip handshake, and has sent an invalid key"
    assert f"smeg-cli evict {HOME.id} {node_id(PEER.key)[:12]}" in problem.hint
    observer.handle(members(HOME, {OBSERVER: ()}))
    assert list(observer.actor.problems()) == []


def test_a_peer_that_sends_a_message_without_end_is_cut_off_and_named_for_a_while(dialled) -> None:
    observer, wire = dialled
    assert observer.until(wire.is_ready)
    wire.send(*[b"part"] * 100)
    assert observer.until(wire.has_closed)
    assert [each.code for each in observer.actor.problems()] == ["protocol-violation"]
    later = observer.clock() + REPORT_SECONDS
    observer.clock = lambda: later
    observer.handle(m.Readable())
    assert list(observer.actor.problems()) == []


@pytest.mark.parametrize("is_after_handshake", [False, True])
@pytest.mark.parametrize("data", [b"\x06" + bytes([255] * 8), b"\x04\x09\x05ERROR\x02no", bytes(100)], ids=repr)
def test_nobody_is_named_for_bytes_that_anybody_on_the_path_can_send(dialled, is_after_handshake: bool, data) -> None:
    observer, wire = dialled
    assert observer.until(wire.is_ready if is_after_handshake else lambda: wire.step() or wire.session.has_output)
    wire.tcp.sendall(wire.session.take_output() + data)
    assert observer.until(lambda: any(isinstance(each, m.LinkFailed) for each in observer.sent))
    assert list(observer.actor.problems()) == []
