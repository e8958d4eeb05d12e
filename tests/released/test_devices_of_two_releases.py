"""Real phones at peers of the newest release and of today."""

import json

import pytest

from smeg.documents.keys import wireguard_text
from smeg.edges.disk.mesh_folder import MeshFolder
from tests.daemons.phones import Phone
from tests.daemons.public_dns import PUBLIC_DNS, SITE, SITE_NAME, android_finds, linux_finds, start_public_dns
from tests.helpers.many_devices import LISTED, with_many_devices
from tests.helpers.nodes import Node, form_mesh, make_world, wait_for, wait_for_value, wait_until_all_alive
from tests.released import programs
from tests.released.kept import NEWEST

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return programs.launcher(programs.install(NEWEST, tmp_path_factory.mktemp("release")))


@pytest.fixture
def world():
    """Each test has hosts of its own."""
    with make_world() as made:
        yield made


@pytest.mark.parametrize("command", [("evict", "phone"), ("device", "remove", "phone")], ids=" ".join)
def test_a_device_that_an_admin_of_today_evicts_loses_its_tunnel_at_a_peer_of_the_release(world, release, command):
    admin, old = nodes = [Node(world.host(name), world.wireguard()) for name in ("admin", "peer")]
    admin.start()
    old.start(*release)
    form_mesh(nodes, "home")
    phone = Phone(world)
    phone.up(add_device(old, release, "phone"))
    wait_for("the phone reaches the admin", lambda: phone.pings(admin.address("home")), 30)
    (device,) = admin.call("list-devices", mesh="home")["devices"]
    assert device["wireguard"] in old.wireguard_peers()

    admin.cli(*command)
    wait_for("its tunnel is gone", lambda: device["wireguard"] not in old.wireguard_peers(), 30)
    assert [phone.pings(node.address("home")) for node in nodes] == [False, False]

    old.stop()
    old.start(*release)
    wait_for("the peers reach each other again", lambda: old.pings(admin.address("home")), 30)
    assert device["wireguard"] not in old.wireguard_peers()


def admin_and_peer(world, phone, admin_version, peer_version):
    """The peer and the phone can reach the public DNS server."""
    admin, peer = nodes = [
        Node(world.host(name), world.wireguard(), publicDns=PUBLIC_DNS) for name in ("admin", "peer")
    ]
    start_public_dns(world, peer.host, phone.nat.router)
    admin.start(*admin_version)
    peer.start(*peer_version)
    form_mesh(nodes, "home")
    wait_until_all_alive(nodes, "home")
    return admin, peer


def add_device(admin, version, name):
    """The file of a new device at the peer."""
    argv = [*version, "smeg-cli", "--json", "device", "add", name, "--peer", "peer"]
    return json.loads(admin.host.run(argv).stdout)["configuration"]


def resolves_and_connects(phone, finds, peer):
    address = peer.ipv4_of("home", "admin")
    wait_for("the phone reaches the admin", lambda: phone.pings(address), 30)
    wait_for_value("a mesh name", lambda: finds(phone, "admin.home.smeg"), address, 30)
    wait_for_value("a public name", lambda: finds(phone, SITE_NAME), SITE, 30)


def test_a_file_of_the_release_works_after_the_upgrade_and_needs_no_renewal(world, release):
    phone = Phone(world)
    admin, peer = admin_and_peer(world, phone, release, release)
    phone.up(add_device(admin, release, "phone"))
    resolves_and_connects(phone, android_finds, peer)

    for node in (admin, peer):
        node.stop()
        node.start()
    resolves_and_connects(phone, android_finds, peer)
    assert "new file" not in peer.cli_in_process("device", "list").output


@pytest.mark.parametrize("old", ["admin", "peer"])
def test_an_admin_adds_a_device_at_a_peer_of_the_other_version(world, release, old):
    phone = Phone(world)
    versions = {"admin": (), "peer": ()} | {old: release}
    admin, peer = admin_and_peer(world, phone, versions["admin"], versions["peer"])
    phone.up(add_device(admin, versions["admin"], "phone"))
    for finds in (linux_finds, android_finds):
        resolves_and_connects(phone, finds, peer)


def test_changes_by_both_versions_outlast_a_rollback_and_a_snapshot(world, release):
    peer, old = nodes = [Node(world.host(name), world.wireguard()) for name in ("peer", "old")]
    peer.start(*release)
    old.start(*release)
    form_mesh(nodes, "home")

    def restart(version, command="true"):
        peer.stop()
        peer.host.run(["sh", "-ec", command])
        peer.start(*version)
        wait_for("it is active", lambda: [row["state"] for row in peer.call("list-meshes")["meshes"]] == ["active"], 30)

    def names_at(node):
        return "".join(sorted(row["name"] for row in node.call("list-devices", mesh="home")["devices"]))

    def change(add, remove, result):
        for name in add:
            peer.call("add-device", mesh="home", name=name, wireguard=wireguard_text(name.encode() * 32))
        for name in remove:
            peer.call("delete-static", mesh="home", name=name)
        wait_for_value("the devices", lambda: [names_at(node) for node in nodes], [result, result], 30)

    change(add="ab", remove="", result="ab")
    restart((), "cp -a state snapshot")
    change(add="cde", remove="a", result="bcde")
    restart(release)
    change(add="f", remove="c", result="bdef")
    restart(())
    change(add="g", remove="d", result="befg")
    restart((), "rm -r state; cp -a snapshot state")
    change(add="h", remove="", result="befgh")


def test_an_unlisted_device_survives_a_rollback_and_a_restore(world, release):
    peer, old = nodes = [Node(world.host(name), world.wireguard()) for name in ("peer", "old")]
    peer.start()
    old.start(*release)
    form_mesh(nodes, "home")
    key, phone = peer.key(), Phone(world)
    peer.stop()
    folder = MeshFolder(next((peer.host.folder / "state/meshes").iterdir()))
    folder.commit(folder.describe(with_many_devices(folder.load()[0], key, LISTED + 1)))

    def sees(node, count):
        # A mesh lists its devices before it accepts commands.
        wait_for_value(
            "its state", lambda: [row["state"] for row in node.call("list-meshes")["meshes"]], ["active"], 30
        )
        wait_for_value("devices", lambda: len(node.call("list-devices", mesh="home")["devices"]), count, 30)

    def works():
        phone.up(made["configuration"])
        for address in (peer.address("home"), peer.ipv4_of("home", "peer")):
            wait_for("the phone has access", lambda address=address: phone.pings(address), 30)

    peer.start()
    sees(peer, LISTED + 1)
    made = phone.scan(peer, "home")
    sees(old, LISTED + 2)
    works()

    for version in (release, ()):
        peer.stop()
        peer.start(*version)
        sees(peer, LISTED + 2)
        works()

    (peer.host.folder / "secret").write_text("a long passphrase")
    peer.cli("backup", "saved", "--passphrase-file", "secret")
    peer.stop()
    peer.host.run(["rm", "-r", "state"])
    # The release has to read today's backups, too.
    peer.host.run([*release, "smeg-cli", "restore", "saved", "--passphrase-file", "secret", "--config", "node.yaml"])
    peer.start()
    sees(peer, LISTED + 2)
    works()


def test_both_files_of_the_release_work_through_the_upgrade_of_both_peers(world, release):
    first, spare, member = nodes = [Node(world.host(name), world.wireguard()) for name in ("first", "spare", "member")]
    first.start(*release)
    spare.start(*release)
    member.start()
    form_mesh(nodes, "home")
    wait_until_all_alive(nodes, "home")
    made = json.loads(
        first.host.run([*release, "smeg-cli", "--json", "device", "add", "phone", "--spare", "spare"]).stdout
    )
    phone = Phone(world)
    for peer in (first, spare):
        peer.stop()
        peer.start()
        for file, serving in (("spare_configuration", "spare"), ("configuration", "first")):
            phone.up(made[file])
            wait_for(f"the phone reaches a member through {serving}", lambda: phone.pings("member.home.smeg"), 40)
            assert member.call("list-devices", mesh="home")["devices"][0]["via"] == serving
