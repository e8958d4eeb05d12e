"""The Gossip actor passes on the messages of members, and only while their mesh runs on this node."""

import socket
import time
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from smeg import messages as m
from smeg.documents.keys import x25519_public
from smeg.documents.records import OwnRecord
from smeg.util.replacing import replace
from tests.actors.watched_peers import HOME, LIMITS, OBSERVER, PEER, Processes, at
from tests.edges.transports import HOST, Outside
from tests.helpers.builders import NodeStore


def test_the_members_of_a_mesh_that_has_stopped_are_strangers() -> None:
    with ExitStack() as stack:
        own, own_key = Processes(stack).observer({PEER: ()}), x25519_public(OBSERVER.curve)
        peer = Outside(stack).node(curve=PEER.curve)
        peer.transport.admit({own_key})
        peer.transport.dial(own_key, at(own.port), time.monotonic())

        def is_connected() -> bool:
            peer.step()
            return peer.transport.reaches(own_key)

        def received() -> list[tuple[m.Channel, bytes | None]]:
            return [(each.channel, each.sender) for each in own.sent if isinstance(each, m.Received)]

        def passed_on() -> list[tuple[m.Channel, bytes | None]]:
            """Anybody may ask to join, so the arrival of that request shows that the first message was handled."""
            own.sent.clear()
            for channel in (m.Channel.MEMBERSHIP, m.Channel.JOIN):
                assert peer.transport.send(own_key, HOME.id, channel.value, b"x")
            assert own.until(lambda: m.Channel.JOIN in dict(received()))
            return received()

        assert own.until(is_connected)
        assert passed_on() == [(m.Channel.MEMBERSHIP, PEER.key), (m.Channel.JOIN, PEER.key)]
        own.handle(m.MeshStopped(HOME.id))
        assert passed_on() == [(m.Channel.JOIN, None)]


def test_the_answer_to_a_catch_up_follows_what_was_sent_and_read_and_names_who_was_heard() -> None:
    with ExitStack() as stack:
        own, own_key = Processes(stack).observer({PEER: ()}, replace(LIMITS, batch=2)), x25519_public(OBSERVER.curve)
        peer = Outside(stack).node(curve=PEER.curve)
        peer.transport.admit({own_key})
        peer.transport.dial(own_key, at(own.port), time.monotonic())
        assert own.until(lambda: peer.step() or peer.transport.reaches(own_key))
        own.stop_clock()
        assert peer.transport.send(own_key, HOME.id, m.Channel.PATHS.value, b"x")
        assert own.until(lambda: any(isinstance(each, m.Received) for each in own.sent))

        for number in range(20):
            own.actor.handle(m.SendMember(HOME.id, m.Channel.HEARTBEAT, PEER.key, b"V%d" % number), own.clock())
        own.handle(m.CatchUp(HOME.id, 1.0))
        assert m.CaughtUp(HOME.id, 1.0, {PEER.key: own.clock()}, own.clock()) in own.sent
        assert own.count("messages-out:heartbeat") == 20
        own.handle(m.CatchUp(HOME.id, 2.0))
        assert m.CaughtUp(HOME.id, 2.0, {}, own.clock()) in own.sent


@pytest.mark.parametrize("last", [m.MeshStopped(HOME.id), m.Stop()])
def test_the_last_messages_are_sent_before_the_end(last) -> None:
    with ExitStack() as stack:
        own, own_key = Processes(stack).observer({PEER: ()}), x25519_public(OBSERVER.curve)
        peer = Outside(stack).node(curve=PEER.curve)
        peer.transport.dial(own_key, at(own.port), time.monotonic())
        assert own.until(lambda: peer.step() or own.reaches(PEER))
        own.actor.handle(m.SendMember(HOME.id, m.Channel.HEARTBEAT, PEER.key, b"V"), own.clock())
        if isinstance(last, m.Stop):
            own.actor.receive(last)
        else:
            own.handle(last)
        assert own.count("messages-out:heartbeat") == 1


def test_the_other_actors_learn_once_that_the_daemon_has_stood_still() -> None:
    with ExitStack() as stack:
        own = Processes(stack).observer({PEER: ()})
        woke_at = own.clock() + 60
        own.clock = lambda: woke_at
        own.handle(m.Readable())
        own.handle(m.Tick())
        interruptions = [each for each in own.sent if isinstance(each, m.SleptOrMoved)]
        assert interruptions == [m.SleptOrMoved(has_slept=True, has_moved=False)]


def seconds_without_acknowledgement(port: int) -> float | None:
    """How long the kernel waits on this process's connection to a port, before it ends the connection."""
    for path in filter(Path.is_socket, Path("/proc/self/fd").iterdir()):
        with suppress(OSError), socket.fromfd(int(path.name), socket.AF_INET, socket.SOCK_STREAM) as connection:
            if connection.getpeername() == (HOST, port):
                return connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) / 1000
    return None


@pytest.mark.parametrize(
    ("own_record", "is_quick"), [({}, False), ({"client": "tcp"}, True), ({"diallable": False}, True)]
)
def test_a_node_that_nobody_can_dial_soon_gives_up_a_connection_that_its_nat_has_forgotten(
    own_record, is_quick
) -> None:
    with ExitStack() as stack:
        own, peer, store = Processes(stack).observer({}), Outside(stack).node(curve=PEER.curve), NodeStore(HOME.id)
        port = peer.transport.port
        for node, record in {
            OBSERVER: OwnRecord("own", at(1), **own_record),
            PEER: OwnRecord("peer", at(port)),
        }.items():
            store.take([*node.certificates, node.record(1, record).raw])
        own.handle(m.MembersChanged(HOME.id, store.members))
        own.write_to(PEER)
        assert own.until(lambda: peer.step() or own.count("connections-out"))
        limits = LIMITS.with_fast_keepalive() if is_quick else LIMITS
        assert seconds_without_acknowledgement(port) == limits.user_timeout


@pytest.mark.parametrize(("is_diallable", "has_other_peer"), [(False, False), (True, False), (False, True)])
def test_a_peer_searches_for_a_pruned_one_if_nothing_else_can_tell_of_its_return(is_diallable, has_other_peer) -> None:
    with ExitStack() as stack:
        own, peer, store = Processes(stack).observer({}), Outside(stack).node(curve=PEER.curve), NodeStore(HOME.id)
        for node, record in {
            OBSERVER: OwnRecord("own", at(1), diallable=is_diallable),
            PEER: OwnRecord("peer", at(peer.transport.port)),
            HOME.founder("third"): OwnRecord("third", at(2), diallable=has_other_peer),
        }.items():
            store.take([*node.certificates, node.record(1, record).raw])
        own.handle(m.MembersChanged(HOME.id, store.members))
        own.handle(m.LivenessChanged(HOME.id, None, frozenset({PEER.key})))
        is_searching = any(isinstance(each, m.PeersDialled) for each in own.sent)
        assert is_searching == (not is_diallable and not has_other_peer)
        if is_searching:
            assert own.until(lambda: peer.step() or own.reaches(PEER))
            own.handle(m.LivenessChanged(HOME.id, None, frozenset()))
            assert [each for each in own.sent if isinstance(each, m.PeersDialled)][-1].endpoints == ()
