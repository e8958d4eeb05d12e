"""An evicted or expired device stays out, whatever becomes of the admin or of a clock."""

from __future__ import annotations

import pytest

from smeg.documents.addresses import overlay_address
from smeg.documents.keys import wireguard_text
from smeg.edges.disk.mesh_description import encode, parse
from smeg.local.evicting_devices import LastingDeviceEvictions
from tests.local.worlds import DAY, quick_mesh, refusal

KEY = bytes(range(32))


class MeshWithPhone:
    def __init__(self, **options) -> None:
        self.world = quick_mesh(1, 4)
        self.founder, self.admin, self.first, self.spare = self.world.hosts
        self.world.run(5)
        self.founder.ask("admin-add", mesh="demo", node=self.admin.name)
        self.add_phone(**options)

    def add_phone(self, **options) -> None:
        key = wireguard_text(KEY)
        self.first.ask("add-device", mesh="demo", name="phone", wireguard=key, spare=self.spare.name, **options)
        assert self.world.run(20, lambda: has_tunnel(self.first) and has_tunnel(self.spare) and knows(self.founder))

    def restart(self, host, clock_error=0) -> None:
        host.crash()
        host.runtime.wall_error += clock_error
        host.start()
        self.world.run(15)


def plan(host) -> str:
    return str(host.dashboard.plan("demo", (), host.runtime.wall()))


def has_tunnel(host) -> bool:
    return wireguard_text(KEY) in plan(host)


def knows(host) -> bool:
    """Whether the host lists the phone, or has a route to it."""
    view = host.dashboard.find("demo")
    return bool(view.facts.at(host.runtime.wall()).devices) or str(overlay_address(view.id, KEY)) in plan(host)


@pytest.mark.parametrize("end", ["leaves", "is evicted"])
def test_an_eviction_outlives_its_admin(end):
    mesh = MeshWithPhone()
    mesh.first.crash()
    mesh.admin.ask("evict", mesh="demo", node="phone")
    if end == "leaves":
        mesh.admin.ask("leave-mesh", mesh="demo")
    else:
        mesh.world.run(2)
        mesh.founder.ask("evict", mesh="demo", node=mesh.admin.name)
    mesh.world.run(2)
    mesh.restart(mesh.spare)
    assert not has_tunnel(mesh.spare)
    assert not knows(mesh.founder)
    mesh.first.start()
    assert mesh.world.run(30, lambda: not mesh.first.disk.load().meshes[0].statics)
    assert "evicted" in refusal(mesh.first, "add-device", name="again", wireguard=wireguard_text(KEY)).message


def test_an_eviction_that_is_only_in_an_annex_lasts_once_its_admin_is_upgraded(monkeypatch):
    mesh = MeshWithPhone()
    mesh.first.crash()
    with monkeypatch.context() as release_4:
        release_4.delattr(LastingDeviceEvictions, "act")
        mesh.admin.ask("evict", mesh="demo", node="phone")
    mesh.restart(mesh.admin)
    mesh.admin.ask("leave-mesh", mesh="demo")
    mesh.world.run(10)
    assert not has_tunnel(mesh.spare)


@pytest.mark.slow_variations
@pytest.mark.parametrize(("awake", "off"), [("first", "spare"), ("spare", "first")])
def test_an_expired_device_stays_out_when_a_clock_goes_back(awake, off):
    mesh = MeshWithPhone(expires=30)
    host = getattr(mesh, awake)
    getattr(mesh, off).crash()
    mesh.world.run(32)
    mesh.restart(host, clock_error=-DAY)
    assert not has_tunnel(host)
    (stored,) = host.disk.load().meshes
    assert parse(encode(stored), stored.id).expired_devices == stored.expired_devices


@pytest.mark.slow
def test_the_key_of_an_expired_device_can_be_added_again():
    mesh = MeshWithPhone(expires=30)
    assert mesh.world.run(60, lambda: not has_tunnel(mesh.spare))
    mesh.add_phone(expires=DAY)


@pytest.mark.slow
def test_a_clock_that_jumps_ahead_of_all_others_ends_no_device_for_good():
    mesh = MeshWithPhone(expires=DAY)
    mesh.world.run(30)
    mesh.first.runtime.wall_error += 2 * DAY
    mesh.world.run(90)
    mesh.restart(mesh.first, clock_error=-2 * DAY)
    assert has_tunnel(mesh.first)
