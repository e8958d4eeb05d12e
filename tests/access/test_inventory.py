"""Tests the access that outlasts a membership or a certificate: admin roles, older certificates and second owners."""

from unittest.mock import patch

import pytest

from actors.membership.admission import Admission
from actors.mesh.admin import evicting
from actors.mesh.leaving import LeaveCommands
from smeg.errors import LocalError
from tests.access.company import Company
from tests.mesh.worlds import days_pass, only_via

pytestmark = pytest.mark.slow


def admins(host):
    return [row["name"] or row.get("absent") for row in host.does("admin", "list")["admins"]]


def absent(host):
    return {row["name"]: row["state"] for row in host.does("members", "--all")["absent"]}


def join_at(peer, host, token):
    host.ask("join-mesh", token=only_via(peer, token))
    host.world.run(3)


def with_deputy(hosts, *options):
    world = Company(hosts)
    admin, deputy, *_ = world.hosts
    world.hire(deputy, *options)
    admin.does("admin", "add", deputy.name)
    return world, *world.hosts


def leave_as_admin(host):
    """As with 2.0.0, the role stays."""
    with patch.object(LeaveCommands, "_has_role", lambda _: False):
        host.leave()


def concurrently(world, *commands):
    """Each command is a host and its arguments."""
    world.network.blocked = {(one.name, other.name) for one in world.hosts for other in world.hosts if one is not other}
    for host, *argv in commands:
        host.does(*argv)
    world.network.blocked = set()
    world.run(60)


@pytest.mark.parametrize("options", [[], ["--owner", "ada"]])
def test_an_admin_that_has_left_returns_only_without_its_role(options):
    _, admin, laptop = with_deputy(2, "--owner", "ada")
    leave_as_admin(laptop)
    assert "host2 is no longer a member" in admin.cli("status").stdout
    assert "host2 (not a member)" in admin.cli("admin", "list").stdout
    token = admin.does("invite", *options)["token"]
    with pytest.raises(LocalError, match="still an admin") as refusal:
        laptop.join(token)
    admin.does(*refusal.value.problem.hint.split("`")[1].split()[1:])
    laptop.join(token)
    assert (admin.ports_for(laptop.view.address) is not None, admins(admin)) == (True, ["host1"])


@pytest.mark.parametrize("options", [[], ["--owner", "ada"]])
def test_an_admin_that_an_older_peer_has_admitted_again_is_named_and_its_role_ends_with_its_owner(monkeypatch, options):
    monkeypatch.setattr(Admission, "_check_admin_role", lambda *_: None)
    world, admin, laptop = with_deputy(2, "--owner", "ada")
    admin.does("grant", "host2", "--exit")
    assert "earlier membership" not in admin.cli("status").stdout
    leave_as_admin(laptop)
    world.hire(laptop, *options)
    laptop.does("invite")
    assert "host2 is an admin of" in admin.cli("status").stdout
    admin.does("evict-owner", "ada")
    assert admins(admin) == ["host1"]


def test_a_founder_that_has_left_with_its_role_is_refused_like_any_admin():
    _, founder, deputy = with_deputy(2)
    leave_as_admin(founder)
    with pytest.raises(LocalError, match="still an admin"):
        join_at(deputy, founder, deputy.does("invite")["token"])
    deputy.does("evict", "host1")
    assert admins(deputy) == ["host2"]


@pytest.mark.parametrize("is_founder", [False, True])
def test_a_leave_ends_the_role_and_the_tokens_but_nothing_else_that_the_admin_has_signed(is_founder):
    world, founder, deputy, nas, late = with_deputy(4)
    leaver, other = (founder, deputy) if is_founder else (deputy, founder)
    join_at(leaver, nas, leaver.does("invite", "--uses", "2", "--owner", "ada")["token"])
    unused = leaver.does("invite")["token"]
    ids = sorted(row["id"] for row in leaver.does("list-tokens")["tokens"])
    backup = leaver.disk.copy()

    done = leaver.cli("leave-mesh")
    assert (done.exit_code, len(ids), ", ".join(ids) in " ".join(done.stderr.split())) == (0, 2, True)
    world.run(3)
    assert admins(nas) == [other.name]
    assert [row["name"] for row in other.does("owners")["owners"][0]["machines"]] == ["host3"]
    assert other.ports_for(nas.view.address) is not None
    with pytest.raises(LocalError, match="no longer an admin"):
        join_at(other, late, unused)

    leaver.restore(backup)
    assert (admins(leaver), other.ports_for(leaver.view.address) is not None) == ([other.name], True)


@pytest.mark.parametrize("leaving", ["leave-mesh", "shutdown"])
def test_the_next_user_of_an_admins_machine_is_no_admin(leaving):
    world, admin, laptop = with_deputy(2, "--ephemeral")
    laptop.leave() if leaving == "leave-mesh" else laptop.shut_down()
    world.run(3)
    assert admins(admin) == ["host1"]
    laptop.reset("host2")
    world.hire(laptop)
    assert laptop.refuses("invite")["code"] == "not-an-admin"


@pytest.mark.parametrize("fails", ["at once", "after the sync"])
def test_an_admin_that_leaves_unheard_says_that_its_role_may_stay(monkeypatch, fails):
    world, founder, deputy = with_deputy(2, "--role", "client")  # The only peer needs a witness, too.
    resign = LeaveCommands._resign

    def cut():
        world.network.blocked = {("host1", "host2"), ("host2", "host1")}

    cut() if fails == "at once" else monkeypatch.setattr(LeaveCommands, "_resign", lambda self: cut() or resign(self))
    done = founder.cli("leave-mesh", "--yes")
    assert (done.exit_code, founder.view, "no longer an admin" in done.output) == (3, None, False)
    deputy.does("admin", "remove", " ".join(done.stderr.split()).split("`")[-2].split()[-1])
    assert admins(deputy) == ["host2"]


@pytest.mark.parametrize(("options", "remaining"), [([], ["host1"]), (["--yes"], [])])
def test_the_last_admins_role_ends_only_with_a_confirmation(options, remaining):
    world = Company(2)
    admin, nas = world.hosts
    world.hire(nas)
    assert admin.does("leave-mesh", *options)["role_ended"] is not bool(remaining)
    assert (admins(nas), list(nas.members("demo"))) == (remaining, ["host2"])


def test_a_guest_that_an_older_peer_admits_is_reported_and_loses_the_former_owners_role(monkeypatch):
    monkeypatch.setattr(Admission, "_check_admin_role", lambda *_: None)  # As in release 1.8.
    world, admin, laptop, other = with_deputy(3, "--owner", "ada")
    join_at(laptop, other, admin.does("invite")["token"])  # So the laptop receives its earlier certificate again.
    leave_as_admin(laptop)
    address = world.hire(laptop, "--owner", "bob", "--lasts", "1d")
    assert "host2 has an expiry" in admin.cli("status").stdout
    assert "host2 (admin role)" in admin.cli("owners").stdout
    assert "the admin role of host2: this is the node itself" in laptop.cli("evict-owner", "ada").stderr
    ended = admin.does("evict-owner", "ada")
    assert ([each["removed"] for each in ended["removed_admins"]], ended["evictions"]) == (["host2"], [])
    assert (admins(admin), admin.ports_for(address) is not None) == (["host1"], True)
    assert "admin-with-expiry" not in admin.cli("status").stdout


def test_an_owner_from_before_the_appointment_has_no_part_in_the_role():
    world = Company(2)
    admin, laptop = world.hosts
    world.hire(laptop, "--owner", "ada")
    laptop.leave()
    world.hire(laptop, "--owner", "bob")
    admin.does("admin", "add", "host2")
    ended = admin.does("evict-owner", "ada")
    assert (ended["evictions"], ended["removed_admins"]) == ([], [])


@pytest.mark.parametrize("command", [["evict", "host2"], ["evict-owner", "ada"], ["admin", "remove", "host2"]])
def test_an_admin_is_listed_without_any_valid_membership(command):
    _, admin, laptop = with_deputy(2, "--owner", "ada", "--uses", "2")
    leave_as_admin(laptop)
    admin.does("cancel-token", admin.does("list-tokens")["tokens"][0]["id"])
    assert absent(admin) == {"host2": "left"}
    admin.does(*command)
    assert (admins(admin), absent(admin)) == (["host1"], {})


def test_an_admin_of_which_only_the_key_is_left_is_refused_as_a_guest_and_can_be_evicted():
    world, admin, laptop, other = with_deputy(3, "--ephemeral")
    world.hire(other)
    leave_as_admin(laptop)
    for _ in range(5):  # Members delete an ephemeral machine after about two days.
        days_pass(world, 1)
        world.run(700)
    assert admins(admin) == ["host1", None]
    with pytest.raises(LocalError, match="still an admin"):
        laptop.join(admin.does("invite", "--lasts", "1d")["token"])
    admin.does("evict", laptop.id)
    assert admins(admin) == ["host1"]


def test_a_machine_that_was_appointed_during_its_eviction_is_listed():
    world, admin, deputy, laptop = with_deputy(3)
    world.hire(laptop, "--owner", "ada")
    concurrently(world, (admin, "admin", "add", "host3"), (deputy, "evict", "host3"))
    assert absent(admin) == {"host3": "lapsed"}
    admin.does("evict-owner", "ada")
    assert (admins(admin), absent(admin)) == (["host1", "host2"], {})


@pytest.mark.parametrize(("state", "options"), [("left", []), ("lapsed", ["--undo", "1m"])])
def test_a_machine_is_listed_while_an_older_certificate_may_be_valid(state, options):
    world, admin, deputy, laptop = with_deputy(3)
    world.run(90)
    address = world.hire(laptop, "--owner", "ada")
    backup = laptop.disk.copy()
    deputy.does("grant", "host3", "--exit")
    world.run(5)
    laptop.leave() if state == "left" else laptop.kill()
    admin.does("admin", "remove", "host2", *options)
    admin.restart()
    assert absent(admin) == {"host3": state}
    admin.does("evict-owner", "ada")
    laptop.restore(backup)
    assert (absent(admin), admin.ports_for(address)) == ({}, None)


def test_a_machine_whose_only_certificate_is_void_is_not_listed():
    _, admin, deputy, laptop = with_deputy(3)
    laptop.join(deputy.does("invite")["token"])
    admin.does("admin", "remove", "host2", "--undo", "1m")
    assert absent(admin) == {}


@pytest.mark.parametrize(
    ("room", "options", "staying"),
    [(2, [], {"host3", "host4"}), (1, [], {"host4"}), (2, ["--with-admitted"], set()), (2, ["--with-guests"], set())],
)
def test_an_eviction_keeps_the_forgotten_guests_that_fit_after_the_members(monkeypatch, room, options, staying):
    monkeypatch.setattr(evicting, "MAX_LIST_ENTRIES", room)
    world = Company(4)
    admin, peer, forgotten, present = world.hosts
    world.hire(peer)
    for guest in (forgotten, present):
        join_at(peer, guest, admin.does("invite")["token"])
    addresses = {guest.name: guest.view.address for guest in (forgotten, present)}
    forgotten.kill()
    world.run(120)
    admin.does("forget", "host3")
    guests = admin.does("evict", "host2", *options)["guests"]
    assert {row["name"]: row["stays"] for row in guests} == {name: name in staying for name in addresses}
    forgotten.start()
    world.run(60)
    assert {name for name, address in addresses.items() if admin.ports_for(address) is not None} == staying


@pytest.mark.parametrize("is_device", [False, True])
@pytest.mark.parametrize("command", ["grant", "evict-owner"])
def test_both_concurrent_owners_count_until_an_admin_chooses(is_device, command):
    world, admin, deputy, laptop = with_deputy(3)
    address = admin.add_device("phone") if is_device else world.hire(laptop)
    name = "phone" if is_device else "host3"
    concurrently(world, (admin, "grant", name, "--owner", "ada"), (deputy, "grant", name, "--owner", "bob"))
    admin.does("grant", name, "--tag", "dev")  # This signs both owners in one version.
    people = {each["name"]: [row["name"] for row in each["machines"]] for each in admin.does("owners")["owners"]}
    assert people == {"ada": [name], "bob": [name]}
    assert name in admin.cli("members", "--owner", "bob").stdout
    assert f"{name} (ada and bob)" in deputy.told()["owner-conflict"]
    admin.does(*(["grant", name, "--owner", "bob"] if command == "grant" else ["evict-owner", "bob"]))
    assert "owner-conflict" not in deputy.told()
    assert (deputy.ports_for(address) is None) == (command == "evict-owner")
