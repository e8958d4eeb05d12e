"""The end that an admin sets for a device, and the final expiry of a device's file."""

import pytest

from smeg.documents.keys import wireguard_text
from tests.mesh.mesh_with_phone import MeshWithPhone, has_tunnel
from tests.mesh.worlds import DAY, refusal

pytestmark = pytest.mark.slow


def events(host):
    return [each["kind"] for each in host.dashboard.events(None, None, None, 100)["events"] if each["name"] == "phone"]


def phone(host):
    (row,) = host.dashboard.members("demo", wall=host.runtime.wall())["statics"]
    return row


def test_a_device_is_disabled_after_its_end_until_it_is_extended():
    mesh = MeshWithPhone()
    ends = mesh.admin.ask("grant", mesh="demo", node="phone", lasts=5)["ends"]
    mesh.world.run(3)
    assert has_tunnel(mesh.first)
    mesh.admin.crash()
    mesh.world.run(4)
    assert (has_tunnel(mesh.first), has_tunnel(mesh.spare)) == (False, False)
    assert (phone(mesh.founder)["presence"], phone(mesh.founder)["ends"]) == ("disabled", ends)
    assert refusal(mesh.first, "enable-device", name="phone").code == "device-expired"
    mesh.founder.ask("grant", mesh="demo", node="phone", lasts=DAY)
    assert mesh.world.run(10, lambda: has_tunnel(mesh.first) and has_tunnel(mesh.spare))
    assert events(mesh.first) == ["device-added", "device-expired", "device-extended"]


def test_neither_a_restart_nor_a_new_file_removes_the_end():
    mesh, new_key = MeshWithPhone(), wireguard_text(bytes(range(1, 33)))
    ends = mesh.admin.ask("grant", mesh="demo", node="phone", lasts=2)["ends"]
    mesh.world.run(5)
    mesh.first.crash()
    mesh.first.start()
    views = mesh.first.dashboard.meshes.values()
    assert not mesh.world.run(10, lambda: any(view.plan for view in views) and has_tunnel(mesh.first))
    assert "its expiry" in refusal(mesh.first, "renew-device", name="phone", wireguard=new_key).message
    mesh.founder.ask("admin-add", mesh="demo", node=mesh.first.name)
    mesh.world.run(5)
    mesh.first.ask("renew-device", mesh="demo", name="phone", wireguard=new_key)
    mesh.world.run(5)
    assert [phone(mesh.admin)[key] for key in ("wireguard", "ends", "disabled")] == [new_key, ends, True]


def test_the_expiry_of_a_file_is_final_and_is_reported():
    mesh = MeshWithPhone(expires=30)
    assert "cannot be extended" in refusal(mesh.admin, "grant", node="phone", lasts=DAY).message
    mesh.world.run(40)
    assert [events(host).count("device-expired") for host in mesh.world.hosts] == [1] * 4
    assert "expired on" in refusal(mesh.first, "enable-device", name="phone").message
