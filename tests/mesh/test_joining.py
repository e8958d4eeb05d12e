"""Joining again: the new certificate has to be newer than the last one that this node had in the mesh."""

from itertools import count
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.mesh.contact_attempts import MAX_JOIN_SECONDS, ContactAttempts
from actors.mesh.core import Mesh
from actors.mesh.joining import SERIAL_STEPS, JoinHandshake, JoinKeys
from smeg import messages as m
from smeg.documents.admin_documents import seal_evict
from smeg.documents.certificates import NodeCertificate
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import node_key, x25519_public
from smeg.documents.tokens import Contact, read_token, write_token
from smeg.documents.verifier import Verifier
from smeg.errors import Problem
from smeg.model.membership.record_settings import MeshSettings, RoleSetting
from smeg.model.membership.startup import Keys, Origin
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from smeg.wire.payloads import PayloadKind, pack
from tests.helpers.builders import QUICK, WALL, MadeMesh, grant, secret

MESH = MadeMesh("home")
CURVE = x25519_public(secret("host curve"))
KEYS = JoinKeys(node_key(secret("joiner")), secret("joiner wireguard"), secret("joiner curve"))
CONTACT = Contact(CURVE, (Endpoint("192.0.2.1", 51800),))
INVITE = MESH.invite("again and again")
TOKEN = write_token("home", MESH.admin, INVITE.document, INVITE.seed, (CONTACT,)).reveal().decode()


def admitted_by(evicted: int, wall: int, repeats: int, says_why: bool = True) -> int:
    """A node that was evicted under one serial joins again. Returns the serial with which it is admitted. The host
    answers late: only after the node has repeated its request `repeats` times. A host of release 1 does not say which
    eviction is the reason for its refusal."""
    verifier = Verifier()
    joining = JoinHandshake(read_token(TOKEN), KEYS, grant(), verifier, 0.0, wall)
    evict = seal_evict(MESH.id, KEYS.node, evicted, MESH.admin, MESH.admin_seed, frozenset(), "").raw
    answers = [pack(PayloadKind.ADMITTED, [evict])] * says_why + [
        pack(PayloadKind.REFUSED, [b"evicted", b"it was evicted", b""])
    ]
    asked: list[int] = []
    for quarter in count():
        if joining.poll(Schedule(quarter / 4)):
            certificate = verifier.read(joining.certificate.raw)
            assert isinstance(certificate, NodeCertificate)
            asked.append(certificate.serial)
        if len(asked) > repeats:
            for serial in asked:
                if serial > evicted:
                    return serial
                for answer in answers:
                    joining.receive(m.Received(MESH.id, m.Channel.WELCOME, None, CURVE, answer), quarter / 4)
                assert joining.problem is None
            asked.clear()
    raise AssertionError


@QUICK
@given(st.lists(st.tuples(st.integers(0, 2), st.integers(0, 2)), max_size=12), st.integers(0, SERIAL_STEPS[-2]))
def test_a_node_can_join_again_after_any_number_of_evictions(stays: list[tuple[int, int]], ahead: int) -> None:
    """This holds even for evictions within the same second, with a slow host, and if the node's clock was once ahead.
    The serials run ahead of the clock no further than necessary."""
    serial, wall = WALL + ahead, WALL
    for seconds, repeats in stays:
        wall += seconds
        before, serial = serial, admitted_by(serial, wall, repeats)
        assert serial == max(wall, before + 1)


def test_a_host_that_does_not_say_by_what_it_refuses_is_asked_with_later_and_later_serials() -> None:
    assert admitted_by(WALL, WALL, 0, says_why=False) == WALL + SERIAL_STEPS[0]
    assert admitted_by(WALL + 10**6, WALL, 0, says_why=False) == WALL + SERIAL_STEPS[2]


def test_a_joiner_dials_while_its_device_is_made_and_remembers_whom_it_did_not_reach() -> None:
    token = read_token(TOKEN)
    stored = StoredMesh(MESH.id, "home", token.admin.root, "", 0, KEYS.wireguard, ())
    keys, settings = Keys(secret("joiner"), KEYS.curve), MeshSettings("joiner", RoleSetting.PEER, ())
    core = Mesh(stored, Origin.JOINED, keys, settings, Verifier(), Random(1), bytes, lambda: WALL, token)
    assert core.begin(0.0) == [m.Dial(MESH.id, CURVE, CONTACT.endpoints)]
    assert core.handle(m.LinkFailed(MESH.id, CURVE, CONTACT.endpoints[0], "connection refused"), 0.1) == []
    assert core.handle(m.InterfaceReady(MESH.id, "smeg-home", "dry-run", 51820), 0.2) == []
    stopped = core.settle(0.2)
    (problem,) = [message.problem for message in stopped if isinstance(message, m.MeshStopped)]
    assert problem is not None
    assert "192.0.2.1:51800 (connection refused)" in problem.message


def joining() -> JoinHandshake:
    return JoinHandshake(read_token(TOKEN), KEYS, grant(), Verifier(), 0.0, WALL)


def problem_of(joining: JoinHandshake) -> Problem:
    joining.poll(Schedule(0.0))
    assert joining.problem is not None
    return joining.problem


@QUICK
@given(st.floats(0.0, 4.0), st.floats(0.0, 4.0))
def test_on_a_slow_line_a_contact_has_time_for_the_handshake_and_the_answer(seconds: float, accepted_at: float) -> None:
    asked, slow = joining(), RoundTrip(seconds, seconds / 2)
    asked.poll(Schedule(0.0))
    asked.link_changed(m.LinkAccepted(MESH.id, CURVE, slow), accepted_at)
    questions = [
        tenth / 10 for tenth in range(round(10 * (accepted_at + 6 * seconds))) if asked.poll(Schedule(tenth / 10))
    ]
    assert asked.problem is None
    assert len(questions) < 10, "a question that waits for a connection is not asked again and again"
    for second in range(round(MAX_JOIN_SECONDS) + 1):
        asked.poll(Schedule(float(second)))
    assert problem_of(asked).code == "no-answer"


def test_an_endpoint_that_is_silent_is_tried_once_more_with_more_time_and_one_that_refuses_is_not() -> None:
    endpoint = CONTACT.endpoints[0]
    silent, refused = joining(), joining()
    silence = m.LinkFailed(MESH.id, CURVE, endpoint, "unreachable", silent=True)
    silent.link_changed(silence, 2.0)
    silent.poll(Schedule(2.0))
    assert silent.problem is None
    silent.link_changed(silence, 6.0)
    assert "unreachable" in problem_of(silent).message
    refused.link_changed(m.LinkFailed(MESH.id, CURVE, endpoint, "connection refused"), 0.1)
    assert "gossip port is open" in problem_of(refused).hint
    assert "another network" not in problem_of(refused).hint


def test_a_joiner_that_tried_only_private_addresses_learns_how_to_join_from_another_network() -> None:
    token, endpoint = read_token(TOKEN), Endpoint("192.168.1.10", 51800)
    token = replace(token, contacts=(replace(CONTACT, endpoints=(endpoint,)),))
    asked = JoinHandshake(token, KEYS, grant(), Verifier(), 0.0, WALL)
    asked.link_changed(m.LinkFailed(MESH.id, CURVE, endpoint, "connection refused"), 0.1)
    assert "From another network, join by the code" in problem_of(asked).hint


def test_a_contact_that_refuses_connections_is_not_blamed_on_a_firewall() -> None:
    asked = joining()
    asked.link_changed(
        m.LinkFailed(MESH.id, CURVE, CONTACT.endpoints[0], "the handshake timed out", handshake_timed_out=True), 3.0
    )
    assert "busy" in problem_of(asked).hint


def test_a_refusal_cannot_write_on_the_joiners_terminal() -> None:
    joining = JoinHandshake(read_token(TOKEN), KEYS, grant(), Verifier(), 0.0, WALL)
    evil = [b"bad\x1b[2J", b"\x1b]0;owned\x07 text\r\n", b"hint\x9b31m"]
    joining.receive(m.Received(MESH.id, m.Channel.WELCOME, None, CURVE, pack(PayloadKind.REFUSED, evil)), 0.0)
    problem = joining.problem
    assert problem is not None
    assert (problem.code + problem.message + problem.hint).isprintable()


@pytest.mark.parametrize(
    ("afterwards", "reason", "hint"),
    [
        (None, "connected, but the request to join got no answer", "may be busy"),
        (
            m.LinkFailed(MESH.id, CURVE, CONTACT.endpoints[0], "connection refused"),
            "connection refused",
            "port is open",
        ),
        (pack(PayloadKind.REFUSED, [b"no-authority", b"still catching up", b""]), "still catching up", ""),
    ],
)
def test_a_contact_is_only_called_busy_if_its_connection_works_and_it_never_answers(afterwards, reason, hint) -> None:
    asked = joining()
    asked.poll(Schedule(0.0))
    asked.contact_reached(m.ContactReached(MESH.id, CURVE))
    if isinstance(afterwards, bytes):
        asked.receive(m.Received(MESH.id, m.Channel.WELCOME, None, CURVE, afterwards), 0.5)
    elif afterwards is not None:
        asked.link_changed(afterwards, 0.5)
    for second in range(1, round(MAX_JOIN_SECONDS)):
        asked.poll(Schedule(float(second)))
    assert problem_of(asked).message == f"no member of home answered: 192.0.2.1:51800 ({reason})"
    assert hint in problem_of(asked).hint
    assert ("busy" in problem_of(asked).hint) == (afterwards is None)


def test_a_join_request_to_a_silent_contact_backs_off() -> None:
    attempts = ContactAttempts(read_token(TOKEN), 0.0)
    assert [now for now in range(20) if attempts.poll_send(Schedule(now))] == [0, 1, 3, 5, 9, 13, 17]
