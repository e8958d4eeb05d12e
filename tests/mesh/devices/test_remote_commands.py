"""Remote device commands: their authentication, and late or false responses."""

import pytest

from actors.mesh.remote.protocol import RemoteRequest, RequestVerifier, read_response
from smeg import messages as m
from smeg.commands.devices import DEVICE_HOST
from smeg.commands.protocol import Command, decode_reply, encode_reply, encode_request
from smeg.documents.addresses import node_id
from smeg.documents.keys import node_key, wireguard_text
from smeg.wire.payloads import unpack
from tests.helpers.builders import MadeMesh
from tests.mesh.mesh_with_phone import KEY, MeshWithPhone
from tests.mesh.worlds import context_of, refusal

MESH = MadeMesh("remote")
PEER, SENDER = MESH.founder("peer"), MESH.founder("sender")
BODY = encode_request(Command("disable-device", {"mesh": "other", "name": "phone", "remote": False, "admin": "x"}))
REQUEST = RemoteRequest(MESH.id, node_key(SENDER.identity), node_key(PEER.identity), bytes(16), BODY)


@pytest.fixture
def context():
    return context_of(MESH, PEER)


def deliver(verifier, request=REQUEST, nonce=b"", key=MESH.root):
    return verifier.receive(REQUEST.sender, unpack(request.signed(nonce, key).payload)[1], now=0.0)


def last_item(messages):
    (message,) = messages
    return unpack(message.payload)[1][-1]


def test_a_request_runs_once_and_only_in_its_own_mesh(context):
    verifier = RequestVerifier(context)
    nonce = last_item(deliver(verifier))
    (accepted,) = deliver(verifier, nonce=nonce)
    admin = node_id(node_key(MESH.root))
    assert accepted.arguments == {"mesh": MESH.id, "name": "phone", "remote": True, "admin": admin}
    for replayed_to in (verifier, RequestVerifier(context)):
        assert deliver(replayed_to, nonce=nonce) == []
        assert last_item(deliver(replayed_to)) != nonce
        assert deliver(replayed_to, nonce=nonce) == []


@pytest.mark.parametrize(
    ("change", "key", "code"),
    [
        ({}, SENDER.identity, "not-an-admin"),
        ({"peer": REQUEST.sender}, MESH.root, "not-an-admin"),
        ({"sender": REQUEST.peer}, MESH.root, "not-an-admin"),
        ({"mesh": "other"}, MESH.root, "not-an-admin"),
        *(({"body": encode_request(Command(each, {}))}, MESH.root, "not-allowed") for each in ("share", "ask-peer")),
        ({"body": b"{"}, MESH.root, "bad-request"),
    ],
)
def test_other_requests_are_refused_even_with_a_valid_nonce(context, change, key, code):
    verifier = RequestVerifier(context)
    nonce = last_item(deliver(verifier))
    assert decode_reply(last_item(deliver(verifier, REQUEST._replace(**change), nonce, key))).code == code


def test_a_peer_that_may_have_missed_an_admins_removal_refuses(context):
    context.directory.is_catching_up = True
    assert decode_reply(last_item(deliver(RequestVerifier(context)))).code == "mesh-not-ready"


@pytest.mark.parametrize("body", [b"", b"[]", encode_reply({}), encode_reply({"addresses": 1})])
def test_a_malformed_response_is_an_error(body):
    assert read_response(DEVICE_HOST, body).code == "bad-reply"


@pytest.mark.slow
def test_a_renewal_that_arrives_after_the_timeout_keeps_its_tags():
    mesh, requests = MeshWithPhone(), []
    admin, peer, new_key = mesh.admin, mesh.first, wireguard_text(KEY[::-1])
    admin.ask("grant", mesh="demo", node="phone", tags=["family"])
    receive = peer.on_message
    peer.on_message = lambda message: (requests.append if isinstance(message, m.AdminRequest) else receive)(message)
    arguments = {"mesh": "demo", "name": "phone", "wireguard": new_key, "replaces": wireguard_text(KEY)}
    problem = refusal(admin, "ask-peer", within=40, node=peer.name, name="renew-device", arguments=arguments)
    assert "did not confirm the change" in problem.message

    (request,) = requests
    peer.ask(request.command, **request.arguments)
    mesh.world.run(3)
    (phone,) = mesh.founder.dashboard.members("demo", wall=admin.runtime.wall())["statics"]
    assert (phone["wireguard"], phone["tags"]) == (new_key, ["family"])
