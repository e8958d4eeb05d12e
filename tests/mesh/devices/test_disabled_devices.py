"""A disabled device has no tunnel on a host that cannot confine it, but keeps its name and its addresses."""

import pytest

from smeg.documents.keys import wireguard_text
from smeg.edges.disk.mesh_description import encode, parse
from tests.mesh.mesh_with_phone import MeshWithPhone, has_tunnel
from tests.mesh.worlds import refusal

pytestmark = pytest.mark.slow


def test_a_device_is_suspended_on_both_peers_until_it_is_enabled():
    mesh = MeshWithPhone()
    (before,) = mesh.founder.dashboard.members("demo")["statics"]
    assert mesh.first.name in refusal(mesh.founder, "disable-device", name="phone").hint
    assert [mesh.first.ask("disable-device", mesh="demo", name="Phone")["changed"] for _ in range(2)] == [True, False]
    assert mesh.world.run(5, lambda: not has_tunnel(mesh.first) and not has_tunnel(mesh.spare))

    mesh.restart(mesh.first)
    assert not has_tunnel(mesh.first)
    (stored,) = mesh.first.disk.load().meshes
    assert parse(encode(stored), stored.id).devices() == stored.devices
    disabled = {**before, "disabled": True, "presence": "disabled", "spare": None}
    assert mesh.founder.dashboard.members("demo")["statics"] == [disabled]
    assert "is disabled" in str(mesh.founder.dashboard.why("phone", mesh.founder.runtime.wall()))
    assert refusal(mesh.first, "add-device", name="phone", wireguard=wireguard_text(b"x" * 32)).code == "name-taken"

    mesh.first.ask("enable-device", mesh="demo", name="phone")
    assert mesh.world.run(5, lambda: has_tunnel(mesh.first) and has_tunnel(mesh.spare))
