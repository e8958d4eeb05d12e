"""What `admin remove --undo` does to the devices that the admin has added, renewed or enabled."""

from unittest.mock import patch

import pytest

from smeg import messages as m
from smeg.documents.keys import wireguard_text
from smeg.model.settings import owners
from smeg.sso.leases import Leases
from smeg.sso.people import Person
from smeg.sso.policy import load_policy
from tests.access.company import Company
from tests.mesh.admins_world import MESH
from tests.mesh.worlds import refusal

pytestmark = pytest.mark.slow


@pytest.fixture
def hosts():
    """The founder, a second admin, and a peer with a phone. All of that is older than the undo."""
    world = Company(3)
    admin, stolen, peer = world.hosts
    world.hire(stolen)
    world.hire(peer)
    admin.does("admin", "add", stolen.name)
    peer.add_device("phone")
    world.run(300)
    return world.hosts


def ask_peer(admin, peer, command, name="phone", is_older=False):
    """The simulator has no Control actor, so this runs the request that the peer has authenticated."""
    arguments, requests, receive = {"mesh": "demo", "name": name}, [], peer.on_message
    if command != "enable-device":
        arguments["wireguard"] = wireguard_text(admin.runtime.entropy(32))
    if command == "renew-device":
        arguments["replaces"] = devices(peer)[name]["wireguard"]
    with patch.object(peer, "on_message", lambda each: (requests.append if _is_request(each) else receive)(each)):
        refusal(admin, "ask-peer", within=40, node=peer.name, name=command, arguments=arguments)
    (request,) = requests
    peer.ask(command, **{key: value for key, value in request.arguments.items() if key != "admin" or not is_older})
    peer.world.run(3)


def _is_request(message):
    return isinstance(message, m.AdminRequest)


def devices(host):
    return {row["name"]: row for row in host.does("device", "list")["devices"]}


def undo(admin, time="250s"):
    return admin.does("admin", "remove", "host2", "--undo", time)


def kept_out(answer):
    return {row["name"]: row["device_was"] for row in answer["kept_out"]}


def test_what_the_admin_has_added_renewed_or_enabled_is_kept_out(hosts):
    admin, stolen, peer = hosts
    peer.add_device("tablet")
    admin.does("grant", "phone", "--owner", "ada")  # Its old key gets the owner back, which is no undone eviction.
    peer.does("device", "disable", "tablet")
    ask_peer(stolen, peer, "renew-device")
    ask_peer(stolen, peer, "add-device", "backdoor")
    ask_peer(stolen, peer, "enable-device", "tablet")
    ask_peer(admin, peer, "renew-device", "tablet")
    stolen.add_device("own")
    peer.restart()
    answer = undo(admin)
    assert kept_out(answer) == {"phone": "given-key", "backdoor": "given-key", "own": "given-key", "tablet": "enabled"}
    assert answer["warnings"] == []
    assert [peer.ports_for(row["address"]) for row in devices(admin).values()] == [None] * 4
    assert peer.refuses("device", "enable", "tablet")["code"] == "device-expired"


def test_other_devices_keep_their_access(hosts):
    admin, stolen, peer = hosts
    ask_peer(stolen, peer, "add-device", "earlier")
    peer.world.run(300)
    ask_peer(admin, peer, "add-device", "others")
    ask_peer(stolen, peer, "enable-device", "others")  # It was not disabled.
    ask_peer(stolen, peer, "renew-device")
    ask_peer(admin, peer, "renew-device")
    answer = undo(admin)
    assert (answer["kept_out"], answer["warnings"]) == ([], [])
    assert [peer.ports_for(row["address"]) for row in devices(admin).values()] == [set()] * 3


def test_a_renewal_keeps_the_time_on_which_the_address_and_the_tags_depend(hosts):
    _, stolen, peer = hosts
    (before,) = peer.disk.load().meshes[0].devices
    ask_peer(stolen, peer, "renew-device")
    (after,) = peer.disk.load().meshes[0].devices
    assert before.details.added == after.details.added < after.details.key_made.at


def test_a_device_that_is_kept_out_returns_with_a_new_key(hosts):
    admin, stolen, peer = hosts
    ask_peer(stolen, peer, "renew-device")
    thiefs = devices(admin)["phone"]["address"]
    said = admin.cli("admin", "remove", "host2", "--undo", "250s").stderr
    assert "phone is kept out, because that admin has made its key" in said
    ask_peer(admin, peer, "renew-device")
    admin.does("grant", "phone", "--lasts", "never")
    assert (peer.ports_for(thiefs), peer.ports_for(devices(admin)["phone"]["address"])) == (None, set())


@pytest.mark.parametrize("lasts", ["1d", "1s"], ids=["running", "expired before the undo"])
def test_only_a_command_that_names_a_kept_out_device_extends_it(hosts, monkeypatch, lasts):
    admin, stolen, peer = hosts
    monkeypatch.setattr("time.time", admin.runtime.wall)
    ask_peer(stolen, peer, "add-device", "backdoor")
    admin.does("grant", "backdoor", "--owner", "ada", "--lasts", lasts)
    admin.does("grant", "phone", "--owner", "ada", "--lasts", "1s")
    peer.world.run(5)
    undo(admin)

    def admitted():
        peer.world.run(3)
        return {name for name, row in devices(admin).items() if peer.ports_for(row["address"]) is not None}

    said = admin.cli("extend-owner", "ada", "--lasts", "7d")
    assert admitted() == {"phone"}
    assert (said.exit_code, "backdoor" in said.stderr, "--undo" in said.stderr) == (3, True, True)

    admin.does("grant", "backdoor", "--lasts", "1h")
    assert admitted() == {"phone", "backdoor"}
    assert "backdoor" in [each["name"] for each in admin.does("extend-owner", "ada", "--lasts", "7d")["extended"]]


def test_the_sign_on_service_does_not_extend_a_kept_out_device(hosts, tmp_path):
    admin, stolen, peer = hosts
    person = Person("https://sso.example", "ada", "ada", 0, {}, {}, None)
    ask_peer(stolen, peer, "add-device", "backdoor")
    for name in ("backdoor", "phone"):
        admin.do("grant", node=name, tags=[person.id, owners.NAME + person.name], lasts=1)
    undo(admin)
    leases = Leases(lambda call: admin._send(None, call, None), MESH, admin.runtime.wall)
    policy = tmp_path / "policy.yaml"
    policy.write_text("allow: {groups: [staff]}")
    leases.extend(person, load_policy(policy))
    peer.world.run(3)
    admitted = {name: peer.ports_for(row["address"]) is not None for name, row in devices(admin).items()}
    assert admitted == {"backdoor": False, "phone": True}


def test_the_remote_devices_of_an_older_peer_are_listed(hosts):
    admin, stolen, peer = hosts
    peer.add_device("local")
    ask_peer(stolen, peer, "renew-device", is_older=True)
    answer = undo(admin)
    (warning,) = answer["warnings"]
    assert (answer["kept_out"], warning["message"].endswith("so they stay: phone")) == ([], True)


@pytest.mark.parametrize("carried_over", [("--owner", "ada"), ("--lasts", "1d")])
def test_a_key_from_an_older_peer_does_not_become_permanent_or_ownerless(hosts, carried_over):
    admin, stolen, peer = hosts
    ask_peer(stolen, peer, "renew-device", is_older=True)
    stolen.does("grant", "phone", *carried_over)
    assert kept_out(undo(admin)) == {"phone": "perhaps-given-key"}
    assert peer.ports_for(devices(admin)["phone"]["address"]) is None


@pytest.mark.parametrize("is_older", [False, True])
def test_the_hint_to_renew_asks_for_the_owner_that_the_undo_has_voided(hosts, is_older):
    admin, stolen, peer = hosts
    ask_peer(stolen, peer, "renew-device", is_older=is_older)
    stolen.does("grant", "phone", "--owner", "ada")  # As its CLI does, to carry the owner over to the new key.
    said = admin.cli("admin", "remove", "host2", "--undo", "250s").stderr
    assert "owner" not in devices(admin)["phone"]
    assert "--owner and --tag" in said


def test_the_hints_of_a_renewal_name_the_peer_of_a_namesake(hosts):
    admin, stolen, peer = hosts
    peer.world.network.blocked = {(each.name, other.name) for each in hosts for other in hosts if each is not other}
    stolen.add_device("twin")
    admin.add_device("twin")
    peer.world.network.blocked = set()
    peer.world.run(60)
    admin.does("device", "disable", "twin.host1")
    admin.does("grant", "twin.host1", "--lasts", "1m")
    peer.world.run(70)
    warnings = admin.does("device", "renew", "twin.host1", "--endpoint", "192.0.2.1")["warnings"]
    enable, extend = (
        each.split("`")[1].replace("DURATION", "1d").split()[1:] for each in warnings if " stays " in each
    )
    admin.does(*extend)
    assert admin.does(*enable)["changed"]
