"""A guest's first member is an explicit choice, because it can read the whole mesh. It is told its limits."""

import re
import shlex
import time

import pytest

from smeg.errors import LocalError
from smeg.sso.guard import public_problem
from smeg.sso.leases import Leases
from smeg.sso.people import Person
from smeg.sso.policy import read_policy
from tests.access.company import Company
from tests.mesh.admins_world import MESH

pytestmark = pytest.mark.slow

PRIYA = "--owner", "priya"


def proposed(error):
    (command,) = re.findall(r"`smeg-cli ([^`]+)`", error["hint"])
    return shlex.split(command)


def test_her_first_member_is_refused_unless_it_is_asked_for():
    world = Company(2)
    admin, laptop = world.hosts
    admin.does("grant", admin.add_device("phone"), *PRIYA, "--tag", "guest")
    for options in (PRIYA, ("--tag", "guest"), ("--owner", "omar", "--reach", admin.name)):
        error = admin.refuses("invite", *options)
        assert (error["code"], "public addresses" in error["message"]) == ("member-needed", True)
    assert admin.shows("list-tokens")["tokens"] == []

    world.hire(laptop, *PRIYA, "--member", "--lasts", "1m")
    admin.does("invite", *PRIYA, "--expires", "10s")
    assert admin.refuses("invite", "--owner", "omar", "--tag", "guest")["code"] == "member-needed"
    world.run(90)
    assert admin.refuses("invite", *PRIYA, "--lasts", "1d")["code"] == "member-needed", "her member has expired"


@pytest.mark.parametrize("lasts", ["30d", "never"])
def test_the_refusal_proposes_a_device_with_the_same_options(lasts, monkeypatch):
    monkeypatch.setattr("smeg.documents.endpoints._PRIVATE", ())  # Simulated hosts have private addresses.
    admin = Company(1).hosts[0]
    options = [*PRIYA, "--lasts", lasts, "--tag", "lab", "--reach", f"{admin.name}:ssh", "--reach", "[fc00:7::/64]:443"]
    command = proposed(admin.refuses("invite", *options))
    assert command == ["device", "add", "NAME", *options]
    admin.does(*command, "--public-key", admin.new_key())


def test_the_hint_for_a_reach_without_a_guest_works():
    admin = Company(1).hosts[0]
    admin.does("grant", admin.add_device("phone"), *PRIYA)
    hint = admin.refuses("grant", *PRIYA, "--reach", admin.name)["hint"]
    command = proposed({"hint": hint.partition(", or first")[0].replace("DEST", admin.name)})
    admin.does(*command, "--public-key", admin.new_key())


def test_without_a_public_peer_no_device_is_proposed():
    hint = Company(1).hosts[0].refuses("invite", "--tag", "guest")["hint"]
    assert ("--member" in hint, "device add" in hint) == (True, False)


def test_she_is_told_her_limits_and_a_command_that_lifts_them():
    world = Company(2)
    admin, laptop = world.hosts
    world.hire(laptop, *PRIYA, "--member", "--lasts", "7d", "--reach", f"{admin.name}:2222")
    said = laptop.cli("status").stdout
    end = time.strftime("%Y-%m-%d", time.localtime(laptop.shows("status")["meshes"][0]["guest"]["ends"]))
    assert re.search(rf"guest:? +may reach {admin.name}:2222.*\nexpires:? +{end}", said), said
    assert admin.shows("status")["meshes"][0]["guest"] is None

    token = admin.does("invite", "--exit", "--prefix", "192.168.7.0/24")["token"]
    with pytest.raises(LocalError) as refusal:
        laptop.join(token)
    command = proposed({"hint": refusal.value.problem.hint})
    assert admin.does(*(laptop.name if word == "NODE" else word for word in command))["changed"]


def test_the_commands_that_give_a_member_the_tags_of_another_token_work():
    world = Company(2)
    admin, laptop = world.hosts
    world.hire(laptop, *PRIYA, "--member", "--tag", "guest")
    for options, tags in ((("--owner", "ada", "--tag", "dev"), ["dev", "user--ada"]), ((), [])):
        token = admin.does("invite", *options)["token"]
        said = " ".join(laptop.cli("join-mesh", token).stderr.split())
        for command in re.findall(r"`smeg-cli ((?:grant|revoke) [^`]+)`", said):
            admin.does(*shlex.split(command))
        assert sorted(laptop.view.facts.tags_of(laptop.view.table[laptop.key])) == tags, said


def test_only_her_first_sign_in_needs_guest_members_in_the_policy(tmp_path, monkeypatch):
    world = Company(2)
    admin, laptop = world.hosts
    monkeypatch.setattr("smeg.client.rules_wait.poll_with_backoff", admin.poll_for)
    monkeypatch.setattr(Leases, "unmet_conditions", lambda _: [])  # The founder has the root key.
    leases = Leases(lambda call: admin._send(None, call, None), MESH, admin.runtime.wall)
    priya = Person("https://id.example", "1", "priya", 0, {"groups": ["visitors"]}, {}, None)

    def policy(more=""):
        file = tmp_path / "policy.yaml"
        file.write_text(f"allow: {{groups: [visitors]}}\ntags: {{visitors: [guest]}}\n{more}")
        return read_policy(file)

    with pytest.raises(LocalError) as refusal:
        leases.invite(priya, policy())
    assert "guestMembers: true" in public_problem(refusal.value.problem).hint
    laptop.join(leases.invite(priya, policy("guestMembers: true"))["token"])
    assert leases.invite(priya, policy())["guest"]
