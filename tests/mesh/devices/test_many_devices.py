"""A peer with more devices than its list holds, the choice of peers, and the removal of a peer."""

from random import Random
from types import SimpleNamespace

import pytest

from smeg.documents.keys import wireguard_text
from smeg.model.devices import device_list, handshake_reports
from smeg.model.devices.device_list import MAX_DEVICES_PER_PEER
from smeg.model.devices.handshake_reports import HandshakeReport
from tests.access.company import Company
from tests.helpers.many_devices import LISTED, with_many_devices
from tests.mesh.worlds import refusal


def fill(host, count):
    host.kill()
    host.disk.save_mesh(with_many_devices(host.disk.load().meshes[0], host.key, count))
    host.start()
    host.world.run(20)


def names(host):
    return {device.name for _, device in host.view.facts.devices.values()}


def test_the_handshake_reports_of_a_full_peer_and_spare_fit():
    random = Random(1)
    reports = {random.randbytes(32): HandshakeReport(n, 1 + n, True) for n in range(750)}
    bodies = handshake_reports.bodies(reports, listed=list(reports)[:300])
    assert max(map(len, bodies.values())) < 5800
    annexes = {b"peer": {label: SimpleNamespace(body=body) for label, body in bodies.items()}}
    assert {key: handshake_reports.published_report(annexes, b"peer", key) for key in reports} == reports


@pytest.mark.slow
def test_the_list_shows_each_change_as_soon_as_its_command_has_returned():
    (peer,) = Company(1).hosts
    for name in "abc":
        peer.do("add-device", name=name, wireguard=wireguard_text(name.encode() * 32))
        assert name in names(peer)
    for name in "abc":
        peer.do("delete-static", name=name)
        assert name not in names(peer)


@pytest.mark.slow
def test_the_last_device_is_added_renewed_restored_and_removed():
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer)
    fill(peer, MAX_DEVICES_PER_PEER - 1)
    backup = peer.disk.copy()
    assert refusal(peer, "add-static", name="x", wireguard=wireguard_text(b"k" * 32)).code == "too-many-static"
    peer.add_device("last")
    assert refusal(peer, "add-device", name="x", wireguard=wireguard_text(b"k" * 32)).code == "too-many-static"
    peer.do("renew-device", name="last", wireguard=wireguard_text(b"k" * 32), spare=admin.id)
    world.run(3)
    peer.restore(backup)
    assert len(admin.view.facts.device_ipv4) == MAX_DEVICES_PER_PEER
    assert len(device_list.read_body(admin.view.facts.annexes[peer.key][device_list.LABEL].body)) == LISTED
    assert all(b"k" * 32 in host.view.plan.peers for host in world.hosts)
    peer.does("device", "remove", "last")
    assert "last" not in names(admin)


@pytest.mark.slow
def test_a_peer_that_is_restored_while_alone_gets_its_newest_devices_later():
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer)
    peer.add_device("removed")
    backup = peer.disk.copy()
    peer.add_device("added")
    peer.does("device", "remove", "removed")
    admin.kill()
    peer.restore(backup)
    assert names(peer) == {"removed"}
    admin.start()
    world.run(60)
    assert names(admin) == names(peer) == {"added"}
    peer.add_device("later")
    peer.does("device", "remove", "added")
    peer.restart()
    world.run(10)
    assert names(admin) == names(peer) == {"later"}


@pytest.mark.slow
def test_an_admin_evicts_more_devices_of_an_offline_peer_than_one_annex_holds():
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer)
    fill(peer, 66)
    assert len(names(admin)) == 66
    peer.crash()
    for address in list(admin.view.facts.devices):
        admin.do("evict", node=str(address))
    world.run(1)
    assert not names(admin)


@pytest.mark.slow
def test_the_pool_has_no_guest_and_begins_with_the_emptiest_preferred_peer():
    world = Company(3)
    admin, server, guest = world.hosts
    world.hire(server)
    world.hire(guest, "--lasts", "1d")
    admin.add_device("phone")
    assert [(row["name"], row["preferred"]) for row in admin.do("peer-pool")["peers"]] == [
        ("host1", True),
        ("host2", False),
    ]
    listed = admin.do("peer-pool", preferred=["host1", server.id[:12], "host3"])
    assert ([row["name"] for row in listed["peers"]], listed["unusable"]) == (["host2", "host1"], ["host3"])


@pytest.mark.slow
@pytest.mark.parametrize(
    "command", ["evict host2", "evict-owner kim", "forget host2", "grant host2 --role client", "leave-mesh demo"]
)
def test_the_removal_of_a_peer_first_names_its_devices(command):
    world = Company(3)
    admin, peer, other = world.hosts
    world.hire(peer, "--owner", "kim")
    world.hire(other)
    peer.add_device("phone")
    if "forget" in command:
        peer.crash()
        assert world.run(120, lambda: peer.key in admin.view.pruned)
    before, done, _ = (peer if "leave" in command else admin).cli(*command.split()).stderr.partition("done:")
    assert done
    assert "through a spare: phone" in before
    assert "smeg-cli restore" in before


@pytest.mark.slow
def test_an_undo_first_names_the_devices_of_the_peers_that_it_removes():
    world = Company(3)
    admin, stolen, peer = world.hosts
    world.hire(stolen)
    admin.does("admin", "add", "host2")
    peer.join(stolen.does("invite")["token"])
    peer.do("add-device", name="phone", wireguard=wireguard_text(b"k" * 32), remote=True)
    world.run(10)
    before, _, after = admin.cli("admin", "remove", "host2", "--undo", "1h").stderr.partition("done:")
    world.run(5)
    assert peer.key not in admin.view.table
    assert "through a spare: phone" in before
    assert ("certified them in that time: host3" in after, "phone" in after) == (True, False)


@pytest.mark.slow
def test_commands_say_that_devices_end_with_a_temporary_peer():
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer)
    peer.add_device("phone")
    assert "ends with that of their peer: phone" in admin.cli("grant", "host2", "--lasts", "20s").stderr
    world.run(2)
    assert "the peer host2 is temporary" in str(peer.do("prepare-device", name="mac")["warnings"])
    assert "the spare host2 is temporary" in str(admin.do("prepare-device", name="mac", spare="host2")["warnings"])
    world.run(30)
    assert "through a spare: phone" in admin.cli("evict", "host2").stderr.partition("done:")[0]


@pytest.mark.slow
def test_a_peer_that_becomes_a_client_reports_its_devices():
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer)
    peer.add_device("phone")
    admin.does("grant", "host2", "--role", "client")
    world.run(10)
    (problem,) = peer.dashboard.status(None, peer.runtime.now())["problems"]
    assert (problem["code"], problem["message"].endswith(": phone")) == ("devices-unserved", True)
