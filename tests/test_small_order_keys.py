"""An X25519 key of small order gives no shared secret. A certificate may have such a key, and it harms nobody else."""

import socket
from contextlib import closing

import pytest

from actors.gossip.edges import dial_back
from actors.gossip.edges.proven_endpoints import ProvenEndpoints
from actors.mesh.contact_attempts import JOIN_GIVE_UP_AFTER
from actors.mesh.joining import JoinHandshake
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.tokens import Contact
from smeg.documents.verifier import Verifier
from smeg.model.membership.members import Members
from smeg.model.tunnels.interface import PeerStats
from smeg.paths.view import View
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.helpers.builders import WALL, grant, secret
from tests.mesh.via_token import GONE, KEYS, TOKEN
from tests.paths.sample_members import MESH, NOBODY, everybody
from tests.paths.udp_bench import OTHERS, OWN, Node

_P = 2**255 - 19
_OF_ORDER_8 = bytes.fromhex("e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800")
_KEYS = [*(number.to_bytes(32, "little") for number in (0, 1, _P - 1, _P, 2**255 + 1)), _OF_ORDER_8]
pytestmark = pytest.mark.parametrize("key", _KEYS, ids=lambda key: key.hex()[:2] + key.hex()[-2:])


def members_with(key: bytes) -> Members:
    """`OTHERS[0]` has this WireGuard key."""
    member = everybody()[OTHERS[0]]
    return everybody().change({member.key: replace(member, certified=replace(member.certified, wireguard=key))})


def test_udp_is_still_tested_with_the_other_members(key: bytes) -> None:
    view, udp = View(MESH.id, OWN, members_with(key), NOBODY, (), 51820, 1420, 25), Node().udp
    stats = {view.members[each].certified.wireguard: PeerStats(None, 200.0, 0, 0) for each in OTHERS}
    udp.set_tcp_members(OTHERS[:2], 0.0)
    assert udp.take_due(view, set(), set(), stats, 10.0).keys() == {OTHERS[1]}


def test_a_dial_back_finds_that_udp_does_not_work(key: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as port:
        port.bind(("127.0.0.1", 0))
        # A dial-back would never go to this host itself.
        proven = ProvenEndpoints((Endpoint(*port.getsockname()),), True, False)
        monkeypatch.setattr(dial_back, "proven_endpoints", lambda address, published, network: proven)
        member = members_with(key)[OTHERS[0]]
        member = replace(member, record=replace(member.record, gossip=proven.endpoints))
        request = m.DialBack(MESH.id, member, 1, "127.0.0.1", secret("dial-back"))
        with closing(dial_back.DialBackAttempt(secret("own"), request, lambda *_: (), 0.0)) as attempt:
            assert attempt.poll(0.0) is None
            assert not attempt.poll(dial_back.MAX_TIMEOUT).found.udp


def test_a_joiner_asks_the_next_contact_or_names_the_key(key: bytes) -> None:
    unusable = Contact(key, (Endpoint("192.0.2.7", 51800),))

    def joiner(*contacts: Contact) -> JoinHandshake:
        return JoinHandshake(replace(TOKEN, contacts=contacts, via=()), KEYS, grant(), Verifier(), 0.0, WALL)

    joining = joiner(unusable, GONE)
    sent = [each for _ in range(2) for each in joining.poll(Schedule(0.0)) if isinstance(each, m.SendNonMember)]
    assert [each.to for each in sent] == [GONE.curve]

    joining = joiner(unusable)
    for now in (0.0, JOIN_GIVE_UP_AFTER):
        assert joining.poll(Schedule(now)) == []
    assert "192.0.2.7:51800 (its key is not valid)" in joining.problem.message
