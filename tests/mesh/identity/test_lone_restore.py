"""A restored node that meets no member signs no record, because its backup may have a key that was ended since."""

import pytest

from scenarios.simulated.fakes import Console
from smeg import messages as m
from smeg.errors import LocalError
from tests.access.company import Company
from tests.mesh.worlds import codes

pytestmark = pytest.mark.slow


def own_record(host):
    return host.view.table[host.key].record


def restored_alone(restored=0):
    """The backup has a key that was ended since. The other member is off, and the third host has not joined."""
    world = Company(3)
    world.hire(world.hosts[1])
    host, other = world.hosts[restored], world.hosts[1 - restored]
    backup, ended = host.disk.copy(), host.view.address
    host.do("rotate-key")
    world.run(20)
    host.do("rotate-key", end_old=True)
    world.run(20)
    host.do("put-alias", alias="later")
    world.run(3)
    other.kill()
    host.restore(backup)
    return world, host, other, ended


@pytest.mark.parametrize("restored", [0, 1], ids=["admin", "member"])
def test_an_ended_key_stays_ended_despite_a_restart_with_another_name(restored):
    world, host, other, ended = restored_alone(restored)
    before = own_record(host)
    host.configured_name = "renamed"
    host.restart()
    world.run(90)
    assert own_record(host) == before
    assert "awaits-member" in codes(host)

    other.start()
    assert not world.run(60, lambda: other.ports_for(ended) is not None)
    seen = other.view.table[host.key].record
    assert (seen.name, seen.profile.alias) == ("renamed", "later")
    assert "wireguard-key-lost" in codes(host)
    assert not codes(host) & {"awaits-member", "duplicate-identity"}


def test_commands_that_need_a_record_say_that_the_node_waits():
    _, admin, _, _ = restored_alone()
    for command, arguments in [
        ("put-alias", {"alias": "new"}),
        ("rotate-key", {}),
        ("grant", {"node": admin.name, "exit": True, "revoke": True}),
    ]:
        with pytest.raises(LocalError, match="no earlier member"):
            admin.do(command, **arguments)


def test_a_newcomer_joins_but_only_forgetting_the_earlier_members_ends_the_wait():
    world, admin, other, _ = restored_alone()
    before, newcomer = own_record(admin), world.hosts[2]
    address = world.hire(newcomer)
    world.run(90)
    assert admin.ports_for(address) is not None
    assert own_record(admin) == before

    admin.does("forget", other.name)
    assert "awaits-member" not in codes(admin)
    assert own_record(admin).counter > before.counter


def test_a_node_that_was_forgotten_since_its_backup_returns():
    world, host, admin, ended = restored_alone(1)
    host.kill()
    admin.start()
    world.run(120)
    admin.does("forget", host.name)
    host.start()
    assert not world.run(60, lambda: admin.ports_for(ended) is not None)
    assert host.key in admin.view.table


def test_a_phone_is_not_connected_just_because_it_was_at_the_backup():
    world = Company(2)
    admin, other = world.hosts
    world.hire(other)
    admin.add_device("phone")
    (stored,) = admin.disk.load().meshes
    (console,) = (each for each in admin.runtime.actors if isinstance(each, Console))
    console.emit([m.DevicesSeen(stored.id, {stored.devices[0].wireguard: admin.runtime.wall()}, {})])
    world.run(3)
    assert [row["connected"] for row in admin.shows("device", "list")["devices"]] == [True]
    other.kill()
    admin.restore(admin.disk)
    assert [row["connected"] for row in admin.shows("device", "list")["devices"]] == [False]


def test_a_mesh_of_one_does_not_wait():
    (admin,) = Company(1).hosts
    admin.restore(admin.disk)
    assert admin.do("put-alias", alias="new")["changed"]
