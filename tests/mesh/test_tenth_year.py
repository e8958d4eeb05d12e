"""An admin's certificate lasts ten years, and only the root key renews it."""

from base64 import b64encode

import pytest

from tests.mesh.worlds import codes, days_pass, formed_mesh

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("request_name", ["admin-add", pytest.param("root-use", marks=pytest.mark.long)])
def test_an_admin_asks_for_the_root_key_in_time_and_that_helps(request_name):
    world = formed_mesh(2, repair_interval=10.0)
    admin = world.hosts[0]
    root = admin.disk.load().meshes[0].root_seed
    world.run(70)
    admin.ask("root-forget", mesh="demo")
    for days in [140] * 26:
        days_pass(world, days)
        world.run(25)
    for host in world.hosts:
        (problem,) = host.dashboard.status(None, 0.0)["problems"]
        assert "admin add demo" in problem["hint"]
    admin.ask(request_name, mesh="demo", node="host1", root=b64encode(root.reveal()).decode())
    assert world.run(60, lambda: not any(map(codes, world.hosts)))
