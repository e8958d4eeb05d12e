"""A backup is restored in a simulated mesh that has moved on: the node has other devices, or another certificate."""

from typing import Any

import pytest

from actors.mesh.annexes import MAX_TOMBSTONES
from actors.mesh.unheard_members import SETTLING_TIME
from scenarios.simulated.simulation import Host, World
from smeg.documents.keys import wireguard_text
from smeg.model.devices.device_list import MAX_LISTED
from smeg.model.devices.numbers import assignable_numbers
from smeg.util.replacing import replace
from tests.helpers.many_devices import with_many_devices
from tests.mesh.worlds import DAY, codes, days_pass, formed_mesh

pytestmark = pytest.mark.slow


def restore(world: World, host: Host, backup: Any, is_marked: bool = True) -> None:
    """A snapshot of the disk is not marked as restored."""
    host.kill()
    host.disk = backup
    for stored in backup.load().meshes if is_marked else ():
        backup.save_mesh(replace(stored, restored=host.runtime.wall(), stale=True))
    host.start()
    world.run(30.0)


def restart(world: World, host: Host) -> None:
    host.kill()
    host.start()
    world.run(30.0)


def add(world: World, host: Host, name: str, seconds: float = 3.0, **options: Any) -> Any:
    added = host.ask(
        "add-device", mesh="demo", name=name, wireguard=wireguard_text(host.runtime.entropy(32)), **options
    )
    world.run(seconds)
    return added


def saved_devices(host: Host) -> set[str]:
    return {device.name for device in host.disk.load().meshes[0].devices}


def listed_devices(host: Host) -> set[str]:
    (view,) = host.dashboard.meshes.values()
    return {device.name for _, device in view.facts.at(host.runtime.wall()).devices.values()}


def annexes_of(host: Host) -> Any:
    (view,) = host.dashboard.meshes.values()
    return view.facts.annexes[host.key]


def row_of(host: Host, seen_by: Host) -> Any:
    return next(row for row in seen_by.dashboard.members("demo")["members"] if row["name"] == host.name)


def restored_alone(is_marked: bool = True) -> tuple[World, Host, Host]:
    """The backup has a phone and a guest. The admin is off, and knows that a tablet has replaced the phone."""
    world = formed_mesh(2, repair_interval=10.0)
    admin, peer = world.hosts
    add(world, peer, "phone")
    add(world, peer, "guest", expires=DAY)
    backup = peer.disk.copy()
    peer.ask("delete-static", mesh="demo", name="phone")
    add(world, peer, "tablet")
    admin.kill()
    restore(world, peer, backup, is_marked)
    return world, admin, peer


@pytest.mark.parametrize(("days", "others"), [(0, {"guest"}), (2, set())])
def test_a_newer_list_replaces_the_devices_of_a_backup_even_after_a_restart_or_an_expiry(
    days: int, others: set[str]
) -> None:
    world, admin, peer = restored_alone()
    days_pass(world, days)
    for _ in range(2):
        restart(world, peer)
        assert saved_devices(peer) == listed_devices(peer) == {"phone", *others}
    admin.start()
    world.run(120.0)
    assert saved_devices(peer) == listed_devices(peer) == listed_devices(admin) == {"tablet", *others}


def test_changes_on_a_restored_peer_are_merged_with_those_that_a_member_supplies_later() -> None:
    world, admin, peer = restored_alone()
    peer.ask("delete-static", mesh="demo", name="guest")
    add(world, peer, "laptop")
    restart(world, peer)
    admin.start()
    world.run(120.0)
    assert saved_devices(peer) == listed_devices(admin) == {"tablet", "laptop"}


def test_a_rolled_back_peer_collects_no_tombstones_until_all_members_have_answered() -> None:
    """A higher floor would void the annexes that only the admin has."""
    world, admin, peer = restored_alone(is_marked=False)
    world.run(SETTLING_TIME + 60.0)
    for _ in range(MAX_TOMBSTONES):
        add(world, peer, "laptop", seconds=0.0)
        peer.ask("delete-static", mesh="demo", name="laptop")
    assert len(annexes_of(peer)) > 2 * MAX_TOMBSTONES
    admin.start()
    world.run(SETTLING_TIME + 60.0)
    add(world, peer, "laptop")
    assert saved_devices(peer) == listed_devices(admin) == {"tablet", "guest", "laptop"}
    assert len(annexes_of(peer)) < MAX_TOMBSTONES


def test_of_two_merged_devices_with_one_ipv4_address_a_renewal_moves_the_later() -> None:
    world = formed_mesh(2, repair_interval=10.0)
    admin, peer = world.hosts
    snapshot, key = peer.disk.copy(), bytes([1]) * 32
    first = peer.ask("add-device", mesh="demo", name="phone", wireguard=wireguard_text(key))["ipv4"]
    world.run(3.0)
    admin.kill()
    restore(world, peer, snapshot, is_marked=False)
    # An address is chosen by the key, modulo the number of free ones.
    free = assignable_numbers(peer.key, 2 * MAX_LISTED) - assignable_numbers(admin.key)
    key = (int.from_bytes(key) + len(free)).to_bytes(32)
    assert peer.ask("add-device", mesh="demo", name="mac", wireguard=wireguard_text(key))["ipv4"] == first
    admin.start()
    world.run(60.0)
    assert peer.ask("renew-device", mesh="demo", name="mac", wireguard=wireguard_text(b"m" * 32))["ipv4"] != first
    assert peer.ask("renew-device", mesh="demo", name="phone", wireguard=wireguard_text(b"p" * 32))["ipv4"] == first


@pytest.mark.parametrize("is_changed", [False, True])
def test_a_restored_peer_follows_the_list_that_the_last_release_has_published(is_changed: bool) -> None:
    """That release numbers no changes."""
    world = formed_mesh(2, repair_interval=10.0)
    admin, peer = world.hosts
    phone, tablet = with_many_devices(peer.disk.load().meshes[0], peer.key, 2).devices
    disks = []
    for device in (phone, tablet):
        peer.kill()
        peer.disk.save_mesh(replace(peer.disk.load().meshes[0], devices=(device,)))
        peer.start()
        world.run(30.0)
        disks.append(peer.disk.copy())
    admin.kill()
    restore(world, peer, disks[0])
    if is_changed:
        add(world, peer, "laptop")
    admin.start()
    world.run(120.0)
    assert saved_devices(peer) == listed_devices(admin) == {tablet.name, *["laptop"] * is_changed}


@pytest.mark.parametrize(("number", "is_marked"), [(0, True), (1, True), (1, False)])
def test_a_backup_from_before_a_rotation_is_reported_until_another_rotation_heals_it(
    number: int, is_marked: bool
) -> None:
    """The first host is the only admin."""
    world = formed_mesh(2, repair_interval=10.0)
    host, other = world.hosts[number], world.hosts[1 - number]
    backup = host.disk.copy()
    lost = host.ask("rotate-key", mesh="demo")["address"]
    world.run(30.0)
    assert "wireguard-key-lost" not in codes(host)
    restore(world, host, backup, is_marked)
    for _ in range(2):
        assert "wireguard-key-lost" in codes(host)
        assert row_of(host, other)["address"] == lost, "the replaced key does not return"
        restart(world, host)
    healed = host.ask("rotate-key", mesh="demo")["address"]
    world.run(60.0)
    assert row_of(host, other)["address"] == healed
    assert "former_address" not in row_of(host, other)
    assert codes(host) <= {"admin-key-only-here"}


def test_a_backup_from_during_a_rotation_has_the_new_key() -> None:
    world = formed_mesh(2, repair_interval=10.0)
    admin, host = world.hosts
    admin.kill()
    new = host.ask("rotate-key", mesh="demo")["address"]
    backup = host.disk.copy()
    admin.start()
    world.run(60.0)
    restore(world, host, backup)
    assert row_of(host, admin)["address"] == new
    assert not codes(host)


def test_a_certificate_that_is_newer_than_the_backup_stays() -> None:
    world = formed_mesh(2, repair_interval=10.0)
    admin, host = world.hosts
    backup = host.disk.copy()
    admin.ask("grant", mesh="demo", node=host.name, exit=True)
    world.run(30.0)
    granted = host.disk.load().meshes[0].admission
    assert granted != backup.load().meshes[0].admission
    restore(world, host, backup)
    assert host.disk.load().meshes[0].admission == granted
    assert not codes(host)
