"""An evicted or expired device stays out, whatever becomes of the admin or of a clock."""

import pytest

from actors.mesh.admin import evicting_devices
from actors.mesh.admin.evicting_devices import DeviceEvictionUpgrade
from actors.mesh.authority import Authority
from smeg.documents.keys import wireguard_text
from smeg.edges.disk.mesh_description import encode, parse, secret_keys
from smeg.model.devices import evictions
from tests.helpers.eviction_annexes import signed_body
from tests.mesh.mesh_with_phone import KEY, MeshWithPhone, has_tunnel, knows
from tests.mesh.worlds import DAY, refusal

pytestmark = pytest.mark.slow


def evict_by_annex(mesh, monkeypatch):
    """Evict the phone in the form that releases up to 1.3 have stored."""

    def sign_annex(context, key, reason):
        body = signed_body(context.mesh, *context.authority.admin(), [key])
        context.publisher.annexes.set(evictions.LABEL, body)
        return ()

    with monkeypatch.context() as patch:
        patch.setattr(evicting_devices, "sign_eviction", sign_annex)
        mesh.admin.ask("evict", mesh="demo", node="phone")
    mesh.world.run(3)


def test_an_eviction_needs_no_annex():
    mesh = MeshWithPhone()
    mesh.admin.ask("evict", mesh="demo", node="phone")
    mesh.world.run(3)
    assert not has_tunnel(mesh.spare)
    assert evictions.LABEL not in mesh.spare.dashboard.find("demo").facts.annexes.get(mesh.admin.key, {})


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
    assert mesh.world.run(30, lambda: not mesh.first.disk.load().meshes[0].devices)
    assert "evicted" in refusal(mesh.first, "add-device", name="again", wireguard=wireguard_text(KEY)).message


def test_an_eviction_that_is_only_in_an_annex_lasts_once_its_admin_is_upgraded(monkeypatch):
    mesh = MeshWithPhone()
    mesh.first.crash()
    with monkeypatch.context() as before_upgrade:
        before_upgrade.delattr(DeviceEvictionUpgrade, "act")
        evict_by_annex(mesh, monkeypatch)
    mesh.restart(mesh.admin)
    mesh.admin.ask("leave-mesh", mesh="demo")
    mesh.world.run(10)
    assert not has_tunnel(mesh.spare)


@pytest.mark.parametrize(("awake", "off"), [("first", "spare"), ("spare", "first")])
def test_an_expired_device_stays_out_when_a_clock_goes_back(awake, off):
    mesh = MeshWithPhone(expires=30)
    host = getattr(mesh, awake)
    getattr(mesh, off).crash()
    mesh.world.run(32)
    mesh.restart(host, clock_error=-DAY)
    assert not has_tunnel(host)
    (stored,) = host.disk.load().meshes
    assert parse(encode(stored), stored.id).to_mesh(secret_keys(stored)).expired_devices == stored.expired_devices


def test_the_key_of_an_expired_device_can_be_added_again():
    mesh = MeshWithPhone(expires=30)
    assert mesh.world.run(60, lambda: not has_tunnel(mesh.spare))
    mesh.add_phone(expires=DAY)


def test_a_clock_that_jumps_ahead_of_all_others_ends_no_device_for_good():
    mesh = MeshWithPhone(expires=DAY)
    mesh.world.run(30)
    mesh.first.runtime.wall_error += 2 * DAY
    mesh.world.run(90)
    mesh.restart(mesh.first, clock_error=-2 * DAY)
    assert has_tunnel(mesh.first)


@pytest.mark.parametrize("is_in_office", [pytest.param(True, marks=pytest.mark.slow), False])
def test_only_evictions_from_its_time_in_office_outlast_the_removal_of_an_admin(monkeypatch, is_in_office):
    mesh, real_admin, held = MeshWithPhone(), Authority.admin, {}
    mesh.first.crash()
    monkeypatch.delattr(DeviceEvictionUpgrade, "act")
    # The removed admin keeps using its key.
    monkeypatch.setattr(Authority, "admin", lambda own: held.get(own) or held.setdefault(own, real_admin(own)))
    mesh.admin.ask("invite", mesh="demo")

    steps = [
        lambda: evict_by_annex(mesh, monkeypatch),
        lambda: mesh.founder.ask("admin-remove", mesh="demo", node=mesh.admin.name),
    ]
    for step in steps if is_in_office else reversed(steps):
        step()
        mesh.world.run(3)
    assert has_tunnel(mesh.spare) == knows(mesh.founder) == (not is_in_office)
