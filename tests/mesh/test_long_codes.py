"""Long codes: their text, their boxes, and which nodes serve them for how long."""

from io import BytesIO
from random import Random

import pytest

from actors.mesh.published_codes import MAX_PENDING
from scenarios.simulated.transport import SimulatedTransport
from smeg.client.codes.code_boxes import open_box, seal_box
from smeg.client.codes.short_codes import is_code, new_long_code, parse_code
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import base64
from smeg.errors import LocalError
from smeg.wire.code_queries import MAX_BOXES, encode_boxes, read_boxes
from tests.mesh.worlds import quick_mesh, refusal

CODE = new_long_code(Random(1).randbytes, Endpoint("203.0.113.9", 51800), None)


@pytest.mark.parametrize("host", ["203.0.113.9", "2001:db8::1", "vpn.example.org"])
@pytest.mark.parametrize("port", [51800, 51820])
def test_a_code_is_read_as_people_paste_it(host, port):
    code = new_long_code(Random(host).randbytes, Endpoint(host, port), Endpoint("192.168.1.2", 51800))
    for text in (str(code), f" `{str(code).upper()}`.\r\n", str(code).replace("-", " ")):
        assert is_code(text)
        assert parse_code(text) == code


@pytest.mark.parametrize(
    ("text", "reason"),
    [(str(CODE).partition("-")[2], "six words"), (CODE.words, "lacks the address"), (f"x{CODE}", "did you mean")],
)
def test_a_mistyped_code_is_explained(text, reason):
    assert is_code(text)
    with pytest.raises(LocalError, match=reason):
        parse_code(text)


@pytest.mark.slow
def test_only_the_words_open_a_box():
    box = seal_box("token", CODE.words, Random(1).randbytes)
    assert open_box(box, CODE.words) == "token"
    assert [open_box(box, CODE.words[::-1]), open_box(box[:20], CODE.words), open_box(b"", CODE.words)] == [None] * 3


def test_no_mesh_crowds_the_others_out_of_an_answer():
    boxes = read_boxes(BytesIO(encode_boxes([[b"a"] * 8, [b"b"] * 8, [], [b"last"]])).read)
    assert (len(boxes), b"last" in boxes) == (MAX_BOXES, True)


@pytest.fixture
def served(monkeypatch):
    """Returns all boxes that any host serves."""
    by_host = {}
    monkeypatch.setattr(
        SimulatedTransport, "answer_code_queries", lambda self, _, new: by_host.update({self.station.name: new})
    )
    return lambda: {box for boxes in by_host.values() for box in boxes}


def publish(admin, box, seconds=600):
    token = admin.ask("invite", mesh="demo", expires=seconds)["id"]
    admin.ask("publish-code", mesh="demo", token=token, box=base64(box))
    return token


@pytest.mark.slow
def test_a_box_ends_with_its_token_or_its_admin(served):
    world = quick_mesh(1, 2)
    founder, admin = world.hosts
    founder.ask("admin-add", mesh="demo", node=admin.name)
    world.run(2)
    token = publish(founder, b"cancelled")
    publish(founder, b"expired", seconds=15)
    publish(admin, b"removed")
    assert world.run(3, lambda: served() == {b"cancelled", b"expired", b"removed"})
    founder.ask("cancel-token", mesh="demo", token=token)
    founder.ask("admin-remove", mesh="demo", node=admin.name)
    assert world.run(3, lambda: served() == {b"expired"})
    assert refusal(admin, "publish-code", token=token, box=base64(b"box")).code == "not-an-admin"
    assert world.run(20, lambda: not served())


@pytest.mark.slow
def test_a_box_outlasts_a_restart_and_still_ends_with_its_token(served):
    world = quick_mesh(1, 2)
    admin = world.hosts[0]
    token = publish(admin, b"cancelled")
    publish(admin, b"expired", seconds=40)
    admin.crash()
    admin.start()
    world.run(10)
    publish(admin, b"new")
    world.run(2)
    assert served() == {b"cancelled", b"expired", b"new"}
    admin.ask("cancel-token", mesh="demo", token=token)
    assert world.run(3, lambda: served() == {b"expired", b"new"})
    assert world.run(40, lambda: served() == {b"new"})


@pytest.mark.slow
def test_a_further_code_is_refused_and_displaces_none(served):
    world = quick_mesh(1, 2)
    for number in range(MAX_PENDING):
        publish(world.hosts[0], bytes([number]), seconds=20)
    with pytest.raises(LocalError, match="already 8 valid codes"):
        publish(world.hosts[0], b"further")
    assert len(served()) == MAX_PENDING
    world.run(22)
    publish(world.hosts[0], b"further")
