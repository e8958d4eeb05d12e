"""No socket connects to a member that may not be a peer."""

import resource
import socket
from collections.abc import Iterator
from contextlib import ExitStack, closing

import pytest

from actors.gossip.edges import dial_back
from actors.gossip.edges.proven_endpoints import ProvenEndpoints
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import x25519_public
from smeg.edges.system.sockets import is_readable
from smeg.util.schedule import Schedule
from tests.actors.watched_peers import HOME, OBSERVER, PEER, Observer, Processes, at, members
from tests.actors.watched_peers import processes as processes
from tests.edges.transports import HOST, Outside, free_port, until
from tests.helpers.builders import MadeMesh, Node, grant, secret

DEMOTED = HOME.founder("peer", serial=2, given=grant(Role.CLIENT))
"""`PEER` after an admin has taken its role."""
CURVE = x25519_public(PEER.curve)


@pytest.fixture
def listener() -> Iterator[socket.socket]:
    with socket.create_server((HOST, 0)) as made:
        yield made


def dials(observer: Observer) -> bool:
    return CURVE in observer.actor.transport.dialled()


@pytest.mark.parametrize(("node", "is_dialled"), [(PEER, True), (DEMOTED, False)], ids=["peer", "client"])
@pytest.mark.parametrize("reason", ["message", "contact"])
def test_only_a_possible_peer_is_dialled_although_it_is_near_or_a_stored_contact(
    processes: Processes, listener: socket.socket, node: Node, is_dialled: bool, reason: str, monkeypatch
) -> None:
    monkeypatch.setattr("smeg.edges.system.interfaces.LocalNetworks.is_on_link", lambda *_: True)
    place = at(listener.getsockname()[1])
    observer = processes.observer({node: place})
    if reason == "contact":
        observer.handle(m.Dial(HOME.id, CURVE, place))
    else:
        observer.write_to(node)
    assert dials(observer) == is_dialled


def test_a_client_of_one_mesh_is_dialled_to_join_another(processes: Processes, listener: socket.socket) -> None:
    observer = processes.observer({DEMOTED: ()})
    observer.handle(m.Dial(MadeMesh("work").id, CURVE, at(listener.getsockname()[1])))
    assert dials(observer)


@pytest.mark.slow
def test_a_peer_that_has_lost_its_role_keeps_its_connection_but_is_not_dialled_again(processes: Processes) -> None:
    port = free_port()
    observer, daemon = processes.observer({PEER: at(port)}), processes.daemon(PEER, port)
    assert observer.dials(PEER)
    observer.handle(members(HOME, {OBSERVER: (), DEMOTED: at(port)}))
    assert observer.reaches(PEER)
    processes.kill(daemon)
    assert observer.until(lambda: not dials(observer))
    assert observer.failures("refused") == 0


def dial_back_to(node: Node, port: int, monkeypatch: pytest.MonkeyPatch) -> closing[dial_back.DialBackAttempt]:
    # A dial-back would never go to this host itself.
    monkeypatch.setattr(dial_back, "proven_endpoints", lambda _, found, __: ProvenEndpoints(tuple(found), True, True))
    member = members(HOME, {node: (Endpoint(HOST, port),)}).members[node.key]
    request = m.DialBack(HOME.id, member, 1, HOST, secret("dial-back"))
    return closing(dial_back.DialBackAttempt(OBSERVER.curve, request, lambda *_: (), 0.0))


def test_a_test_of_a_client_ends_at_once_and_says_nothing_about_its_ports(listener: socket.socket, monkeypatch) -> None:
    with dial_back_to(DEMOTED, listener.getsockname()[1], monkeypatch) as attempt:
        assert attempt.poll(0.0) == m.DialledBack(HOME.id, DEMOTED.key, 1, None, False, HOST)
    assert not is_readable(listener, 0)


def test_a_test_finds_that_tcp_works_only_where_the_member_proves_its_key(monkeypatch: pytest.MonkeyPatch) -> None:
    with ExitStack() as stack:
        outside = Outside(stack)
        member, other = outside.node(curve=PEER.curve), outside.node()
        right, wrong = (
            stack.enter_context(dial_back_to(PEER, each.at().port, monkeypatch)) for each in (member, other)
        )
        assert until(lambda: right.poll(0.0) or right.tcp_works, member)
        assert until(lambda: wrong.poll(0.0) or not wrong._links, other)
        assert not wrong.tcp_works


def test_a_test_dials_again_after_a_refusal(monkeypatch: pytest.MonkeyPatch) -> None:
    with ExitStack() as stack:
        attempt = stack.enter_context(dial_back_to(PEER, port := free_port(), monkeypatch))
        assert until(lambda: attempt.poll(0.0) or not attempt._links)
        member = Outside(stack).node(port=port, curve=PEER.curve)
        assert until(lambda: attempt.poll(dial_back.PROBE_EVERY) or attempt.tcp_works, member)
        assert attempt.tcp_works


def test_a_request_for_a_test_is_refused_with_a_reason_when_no_descriptor_is_left() -> None:
    request = m.DialBack(HOME.id, members(HOME, {PEER: ()}).members[PEER.key], 1, HOST, secret("dial-back"))
    dial_backs, (soft, hard) = dial_back.DialBacks(OBSERVER.curve), resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, hard))
    try:
        error = dial_backs.begin(request, lambda *_: (), 0.0)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    assert "Too many open files" in error
    assert dial_backs.poll(Schedule(0.0)) == []
