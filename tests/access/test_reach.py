"""`--reach` adds to a guest's reach and leaves the ACL alone. A command that fails adds nothing."""

import json
from ipaddress import IPv4Network, IPv6Network
from types import SimpleNamespace

import pytest

from actors.control.reports.members.device_files import DeviceFiles
from smeg.acl.services import read_service
from smeg.api import devices, invitations, people
from smeg.api.guests import check_guest, owner_rules
from smeg.commands.owners import OWNER_ACCESS
from smeg.errors import LocalError
from smeg.model.settings.owners import owner_tag
from smeg.model.settings.reaches import as_texts
from tests.access.company import Company
from tests.mesh.admins_world import MESH

pytestmark = pytest.mark.slow

GUEST = "--owner", "priya", "--reach", "nas:ssh"
INVITE = "invite", "--member", *GUEST


@pytest.fixture
def world():
    """An admin and a NAS without rules."""
    world = Company(3)
    admin, nas, _ = world.hosts
    nas.reset("nas")
    world.hire(nas)
    admin.does("rules", "remove")
    return world


@pytest.fixture
def admin(world):
    return world.hosts[0]


@pytest.fixture
def daemon(admin, monkeypatch):
    monkeypatch.setattr("smeg.client.rules_wait.poll_with_backoff", admin.poll_for)
    return SimpleNamespace(ask=lambda call: admin._send(None, call, None))


def rules(admin):
    return admin.shows("rules", "show")["text"]


def apply(admin, text, **options):
    admin.do("rules-apply", text=text, **options)
    admin.world.run(2)


def open_ports(host, source):
    return [port for port in (22, 80) if host.table.allows(IPv6Network(source), *read_service(f"{port}/tcp"))]


def reach(admin):
    admin.world.run(2)
    return as_texts(admin.view.facts.settings.reaches.get(owner_tag("priya"), ()))


def refusal(admin, *argv):
    def state():
        return reach(admin), rules(admin), admin.shows("list-tokens"), admin.shows("device", "list")

    before = state()
    error = admin.refuses(*argv)
    assert state() == before
    return error


def add_phone(admin, *options, name="phone"):
    return admin.does("device", "add", name, "--public-key", admin.new_key(), *options)


@pytest.mark.also_quick
def test_she_is_invited_once_the_members_leave_her_out_and_reaches_only_her_reach(world):
    admin, nas, laptop = world.hosts
    done = admin.cli("--json", *INVITE)
    assert (done.exit_code, done.stderr) == (0, "")
    assert all(row["lists_addresses"] for row in admin.shows("rules", "status")["members"])
    laptop.join(json.loads(done.stdout)["token"])
    assert [open_ports(host, laptop.view.address) for host in (nas, admin)] == [[22], []]
    assert open_ports(nas, admin.view.address) == [22, 80]
    (row,) = (row for row in admin.shows("members")["members"] if row["name"] == laptop.name)
    assert (row["role"], "guest" in row["tags"]) == ("client", True)

    add_phone(admin, "--owner", "priya", "--reach", "nas:80")
    assert (open_ports(nas, laptop.view.address), rules(admin)) == ([22, 80], None)


def test_a_refused_command_changes_nothing(admin, tmp_path):
    for options in (("--role", "peer"), ("--exit",), ("--prefix", "10.0.0.0/24"), ("--reach", "nas:shh")):
        assert refusal(admin, *INVITE, *options)["code"] == "bad-argument"
    assert "--owner" in refusal(admin, "invite", "--reach", "nas")["message"]
    assert "did you mean nas?" in refusal(admin, *INVITE, "--reach", "naas")["message"]
    refusal(admin, *INVITE, "--output", str(tmp_path / "missing" / "token"))
    refusal(admin, "device", "add", "nas", *GUEST)


def test_the_api_leaves_the_rules_alone_and_accepts_the_answers_to_no_question(admin, daemon):
    apply(admin, "allow:\n- {from: all}\n")
    before = rules(admin)
    request = {"mesh": MESH, "owner": "priya", "reach": ["nas:ssh"]}
    plan = check_guest(daemon, request)
    assert (plan["text"], plan["wide_lines"], reach(admin)) == (before, [], [])
    with pytest.raises(LocalError, match="needs --owner and --reach"):
        invitations.invite(daemon, {**request, "reach": []})
    devices.create_device_files(daemon, {**request, "name": "phone", "narrow_rules": True, "accept_bridges": False})
    assert (reach(admin), rules(admin)) == (["nas:ssh"], before)
    assert "guest" in admin.shows("device", "list")["devices"][0]["tags"]


def test_a_token_from_the_api_is_a_guests_and_says_what_stays_unlimited(admin, daemon):
    admin.does("grant", admin.add_device("tablet"), "--owner", "priya")
    created = invitations.invite(daemon, {"mesh": MESH, "owner": "priya", "reach": ["nas"], "uses": 2, "member": True})
    assert [each["code"] for each in created["warnings"]] == ["owner-not-limited"]
    (token,) = admin.shows("list-tokens")["tokens"]
    assert (token["role"], token["uses"], "guest" in token["tags"], reach(admin)) == ("client", 2, True, ["nas"])


@pytest.mark.parametrize("argv", [INVITE, ("invite", "--member", "--tag", "guest"), ("device", "add", "phone", *GUEST)])
def test_a_silent_member_prevents_a_guest(world, monkeypatch, argv):
    admin, nas, _ = world.hosts
    world.cut_off(nas)
    monkeypatch.setattr("smeg.client.rules_wait.LOAD_TIMEOUT_SECONDS", 1)
    assert "nas: no confirmation" in admin.refuses(*argv)["message"]
    assert reach(admin) == admin.shows("list-tokens")["tokens"] == admin.shows("device", "list")["devices"] == []


def test_an_offline_member_is_named_when_a_guest_is_invited(world):
    admin, nas, _ = world.hosts
    nas.kill()
    world.run(120)
    done = admin.cli("--json", *INVITE)
    assert json.loads(done.stdout)["token"]
    assert "that they limit guests: nas" in " ".join(done.stderr.split())


def test_the_reach_of_a_person_whose_access_has_ended_is_replaced(world):
    admin = world.hosts[0]
    admin.does(*INVITE, "--lasts", "1m")
    world.run(70)
    admin.does("invite", "--member", "--owner", "priya", "--reach", "nas:80", "--lasts", "1d")
    assert reach(admin) == ["nas:80"]


def test_a_guest_whose_only_machine_is_evicted_stays_one_and_keeps_her_reach(world):
    admin, _, laptop = world.hosts
    world.hire(laptop, "--member", *GUEST, "--lasts", "30d")
    admin.does("evict", laptop.name, "--yes")
    for command in (("invite", "--owner", "priya"), INVITE, ("device", "add", "phone", "--owner", "priya")):
        assert refusal(admin, *command)["code"] == "lasts-needed"

    admin.does("invite", "--member", "--owner", "priya", "--lasts", "7d")
    (token,) = admin.shows("list-tokens")["tokens"]
    assert ("guest" in token["tags"], token["role"], reach(admin)) == (True, "client", ["nas:ssh"])


def test_her_reach_stays_when_her_only_machine_is_given_back_to_her(world):
    admin, _, laptop = world.hosts
    world.hire(laptop, "--member", *GUEST)
    for command in ("revoke", "grant"):
        admin.does(command, laptop.name, "--owner", "priya")
    assert reach(admin) == ["nas:ssh"]


def test_a_new_device_says_what_the_guest_may_reach(admin):
    done = admin.cli("device", "add", "phone", "--public-key", admin.new_key(), *GUEST)
    assert "the guest priya may reach nas:ssh" in done.stderr


@pytest.mark.parametrize("peer", [(), ("--peer", "nas")])
def test_the_file_of_a_renewed_device_follows_her_reach(admin, peer):
    add_phone(admin, *GUEST, *peer)
    admin.does("grant", "--owner", "priya", "--reach", "192.168.7.0/24:443", "--reach", "[fc00:7::/64]:443")
    renewed = admin.does("device", "renew", "phone", "--public-key", admin.new_key())
    for subnet in ("192.168.7.0/24", "fc00:7::/64"):  # Nobody shares them.
        assert any(f"cannot route {subnet}" in each for each in renewed["warnings"])


def test_without_rules_a_new_temporary_person_needs_a_reach(admin, daemon):
    temporary = "--owner", "priya", "--lasts", "1d"
    for command in (("invite",), ("device", "add", "phone")):
        error = refusal(admin, *command, *temporary)
        assert (error["code"], "--reach all" in error["hint"]) == ("reach-needed", True)
    with pytest.raises(LocalError, match="say what priya may reach"):
        invitations.invite(daemon, {"mesh": MESH, "owner": "priya", "lasts": 60})

    admin.does("invite", "--member", *temporary, "--reach", "all")
    admin.does("invite", *temporary)
    admin.does("invite", "--owner", "ada", "--lasts", "never")
    admin.does("invite", "--owner", "ada", "--lasts", "1d")
    apply(admin, "allow: []")
    admin.does("invite", "--owner", "bob", "--lasts", "1d")


def test_the_file_of_each_of_her_devices_follows_her_reach(admin):
    admin.does("invite", "--member", "--owner", "priya", "--reach", "192.168.7.0/24:22")
    assert any("cannot route 192.168.7.0/24" in each for each in add_phone(admin, "--owner", "priya")["warnings"])
    error = refusal(admin, "device", "add", "tablet", "--owner", "priya", "--reach", "internet")
    assert error["code"] == "device-needs-exit", "the reach implies --exit, and this peer offers none"


def test_her_file_routes_no_subnet_outside_her_reach(admin, monkeypatch):
    monkeypatch.setattr(DeviceFiles, "_unmapped_subnets", [IPv4Network("172.16.0.0/16")])
    assert "172.16." not in add_phone(admin, *GUEST)["configuration"]
    for item, routed in (("172.16.0.9:80", "172.16.0.9/32"), ("all", "172.16.0.0/16")):
        admin.does("grant", "--owner", "priya", "--reach", item)
        assert routed in admin.does("device", "renew", "phone", "--public-key", admin.new_key())["configuration"]


def test_the_command_that_outdates_the_file_of_her_device_says_so(admin, monkeypatch):
    monkeypatch.setattr(DeviceFiles, "_unmapped_subnets", [IPv4Network("172.16.0.0/16")])
    add_phone(admin, *GUEST)
    commands = ("grant",), ("invite", "--member"), ("device", "add", "tablet", "--public-key", admin.new_key())
    for number, command in enumerate(commands, 1):
        done = admin.cli(*command, "--owner", "priya", "--reach", f"172.16.0.{number}:80")
        assert "phone needs a new file for this; run `smeg-cli device renew phone`" in " ".join(done.stderr.split())
        admin.world.run(2)
    assert "new file" not in admin.cli("grant", "--owner", "priya", "--reach", "nas:80").stderr


def test_a_grant_by_the_api_names_the_device_that_needs_a_new_file(admin, daemon, monkeypatch):
    monkeypatch.setattr(DeviceFiles, "_unmapped_subnets", [IPv4Network("172.16.0.0/16")])
    add_phone(admin, *GUEST)
    granted = people.grant_reach(daemon, {"mesh": MESH, "owner": "priya", "reach": ["172.16.0.9:80"]})
    assert "phone needs a new file for this" in [each["message"] for each in granted["warnings"]]


@pytest.mark.parametrize("removed", ["nas", "nas:80", "nas:http"])
def test_an_exact_revocation_spares_the_items_that_overlap_it(admin, daemon, removed):
    items = {"nas", "nas:80", "nas:http"}
    admin.does("invite", "--member", "--owner", "priya", *(f"--reach={each}" for each in items))
    request = {"mesh": MESH, "owner": "priya", "reach": [removed], "exact": True}
    assert set(people.revoke_reach(daemon, request)["reach"]) == items - {removed}
    assert [each["code"] for each in people.revoke_reach(daemon, request)["warnings"]] == ["not-in-reach"]


def test_a_reach_for_a_new_machine_asks_before_it_widens_that_of_her_others(admin, daemon, monkeypatch):
    def widening(owner, item):
        return check_guest(daemon, {"mesh": MESH, "owner": owner, "reach": [item]})["widening"]

    add_phone(admin, "--owner", "priya", "--reach", "nas:80")
    assert "also gives nas:ssh to phone" in widening("priya", "nas:ssh")
    assert widening("priya", "nas:http") is widening("omar", "nas:ssh") is None

    monkeypatch.setattr("smeg.cli.reach.sys", SimpleNamespace(stdin=SimpleNamespace(isatty=lambda: True)))
    for command in (("invite", "--member"), ("device", "add", "tablet")):
        declined = admin.cli(*command, *GUEST, "--lasts", "1d", input="n\n")
        assert (declined.exit_code != 0, "is a guest already" in declined.stderr) == (True, True)
    assert (reach(admin), admin.shows("list-tokens")["tokens"]) == (["nas:80"], [])
    assert admin.cli(*INVITE, input="y\n").exit_code == 0
    assert reach(admin) == ["nas:80", "nas:ssh"]


def test_the_internet_without_an_exit_node_is_said_to_wait_for_one(admin, daemon):
    add_phone(admin, *GUEST)
    granted = admin.does("grant", "--owner", "priya", "--reach", "internet")
    assert [each["code"] for each in granted["warnings"]] == ["no-exit"]
    listed = daemon.ask(OWNER_ACCESS({"mesh": MESH}))["access"]
    assert "the internet, once the mesh has an exit node" in [row["to"] for row in listed]


def test_her_eviction_names_the_rules_that_name_her_machines(admin, daemon):
    add_phone(admin, *GUEST)
    apply(admin, f"allow:\n- {{from: {admin.name}}}\n- {{from: phone, to: {admin.name}}}\n- {{to: nas}}\n")
    admin.does("grant", "nas", "--owner", "priya")
    assert [each["line"] for each in owner_rules(daemon, {"mesh": MESH, "owner": "priya"})["rules"]] == [3, 4]
    assert [each["line"] for each in admin.does("evict-owner", "priya", "--yes")["rules"]] == [3, 4]
