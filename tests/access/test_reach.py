"""`--reach` signs a guest's rule before it invites her, or else changes nothing."""

import json
from ipaddress import IPv6Network
from types import SimpleNamespace

import pytest

from smeg.acl.services import read_service
from smeg.api import devices, invitations
from smeg.api.guests import check_guest, first_rules
from smeg.errors import LocalError
from tests.access.company import Company
from tests.mesh.admins_world import MESH

pytestmark = pytest.mark.slow

INVITE = "invite", "--owner", "priya", "--reach", "nas:ssh"
HER_RULE = "{from: user:priya, to: nas, ports: ssh}"


@pytest.fixture
def world(monkeypatch):
    """An admin and a NAS without rules. Simulated time passes while a command waits."""
    world = Company(3)
    admin, nas, _ = world.hosts
    nas.reset("nas")
    world.hire(nas)
    admin.does("rules", "remove", "--yes")

    def poll_for(seconds):
        for _ in range(int(seconds)):
            yield
            world.run(1)

    monkeypatch.setattr("smeg.client.rules_wait.poll_for", poll_for)
    return world


@pytest.fixture
def admin(world):
    return world.hosts[0]


@pytest.fixture
def daemon(admin):
    return SimpleNamespace(ask=lambda call: admin._send(None, call, None))


def rules(admin):
    return admin.shows("rules", "show")["text"]


def apply(admin, text, **options):
    admin.do("rules-apply", text=text, **options)
    admin.world.run(2)


def open_ports(host, source):
    return [port for port in (22, 80) if host.table.allows(IPv6Network(source), *read_service(f"{port}/tcp"))]


def refusal(admin, *argv):
    before = rules(admin), admin.shows("list-tokens")
    error = admin.refuses(*argv)
    assert (rules(admin), admin.shows("list-tokens")) == before
    return error


@pytest.mark.also_quick
def test_she_is_invited_once_the_members_enforce_her_rule(world):
    admin, nas, laptop = world.hosts
    done = admin.cli("--json", *INVITE)
    assert (done.exit_code, done.stderr) == (0, "")
    token = json.loads(done.stdout)["token"]
    assert {row["state"] for row in admin.shows("rules", "status")["members"]} == {"enforced"}
    first = rules(admin)
    assert f"allow:\n  - {{from: non-guests}}\n  - {HER_RULE}\n" in first
    laptop.join(token)
    assert [open_ports(host, laptop.view.address) for host in (nas, admin)] == [[22], []]
    assert open_ports(nas, admin.view.address) == [22, 80]

    admin.does("device", "add", "phone", "--public-key", admin.new_key(), *INVITE[1:])
    assert rules(admin) == first
    (row,) = (row for row in admin.shows("members")["members"] if row["name"] == laptop.name)
    assert (row["role"], "guest" in row["tags"]) == ("client", True)

    removed = admin.does("evict-owner", "priya")
    assert removed["rules"] == [{"line": 3, "text": HER_RULE}]
    assert "rule-remains" in [each["code"] for each in removed["warnings"]]


def test_a_refused_command_changes_nothing(admin, tmp_path):
    for options in (("--role", "peer"), ("--exit",), ("--prefix", "10.0.0.0/24"), ("--reach", "nas:shh")):
        assert refusal(admin, *INVITE, *options)["code"] == "bad-argument"
    assert "--owner" in refusal(admin, "invite", "--reach", "nas")["message"]
    assert "did you mean nas?" in refusal(admin, *INVITE, "--reach", "naas")["message"]
    refusal(admin, *INVITE, "--output", str(tmp_path / "missing" / "token"))
    apply(admin, "allow: [{to: nas}]")
    assert "line 1: allow: [{to: nas}]" in refusal(admin, *INVITE, "--yes")["message"]
    apply(admin, "allow: []", trial=600)
    assert refusal(admin, *INVITE)["code"] == "rules-on-trial"


def test_the_api_narrows_the_rules_only_when_told_to(admin, daemon):
    apply(admin, "allow:\n- {from: all}\n")
    request = {"mesh": MESH, "owner": "priya", "reach": ["nas:ssh"]}
    plan = check_guest(daemon, request)
    assert plan["wide_lines"] == [{"line": 2, "text": "{from: all}"}]
    with pytest.raises(LocalError, match="would reach more by line 2"):
        invitations.invite(daemon, {**request})
    with pytest.raises(LocalError, match="needs --owner and --reach"):
        invitations.invite(daemon, {**request, "reach": []})
    devices.create_device_files(daemon, {**request, "name": "phone", "narrow_rules": True})
    assert f"- {{from: non-guests}}\n- {HER_RULE}\n" in rules(admin)
    assert "guest" in admin.shows("device", "list")["devices"][0]["tags"]


def test_a_user_at_a_terminal_is_asked(admin, monkeypatch):
    apply(admin, "allow:\n- {from: all}\n")
    monkeypatch.setattr("click.testing._NamedTextIOWrapper.isatty", lambda stream: True, raising=False)
    declined = admin.cli(*INVITE, input="n\n")
    assert "line 2: {from: all}" in declined.stderr
    assert (declined.exit_code != 0, "priya" in rules(admin)) == (True, False)
    assert "smeg1." in admin.cli(*INVITE, input="y\n").stdout
    assert f"- {{from: non-guests}}\n- {HER_RULE}\n" in rules(admin)


def test_a_machine_that_has_the_tag_already_loses_nothing_unasked(admin, daemon):
    admin.does("grant", admin.add_device("kiosk"), "--tag", "guest")
    assert "kiosk would lose everything" in refusal(admin, *INVITE, "--yes")["message"]
    assert first_rules(daemon, {"mesh": MESH}) == {"text": "allow:\n  - {from: non-guests}\n", "older": []}


def test_a_token_from_the_api_is_a_guests_and_says_what_stays_unlimited(admin, daemon):
    admin.does("grant", admin.add_device("tablet"), "--owner", "priya")
    created = invitations.invite(daemon, {"mesh": MESH, "owner": "priya", "reach": ["nas"], "uses": 2})
    assert [each["code"] for each in created["warnings"]] == ["owner-not-limited"]
    (token,) = admin.shows("list-tokens")["tokens"]
    assert (token["role"], token["uses"], "guest" in token["tags"]) == ("client", 2, True)


def test_other_names_keep_their_machines_and_hers_must_be_unambiguous(admin):
    old = admin.add_device("printer")
    apply(admin, "allow: [{from: printer, to: nas}]")
    admin.does("evict", old, "--yes")
    new = admin.add_device("printer")
    assert "printer" in refusal(admin, *INVITE, "--reach", "printer")["message"]
    admin.does(*INVITE)
    assert open_ports(admin.world.hosts[1], new) == []


def test_an_offline_member_is_named_and_a_silent_one_prevents_the_invitation(world, monkeypatch):
    admin, nas, _ = world.hosts
    world.cut_off(nas)
    with monkeypatch.context() as patch:
        patch.setattr("smeg.client.rules_wait.LOAD_TIMEOUT_SECONDS", 2)
        error = admin.refuses(*INVITE)
    assert "nas: no confirmation" in error["message"]
    assert "stays in force" in error["message"]
    assert admin.shows("list-tokens")["tokens"] == []
    nas.kill()
    world.run(120)
    done = admin.cli("--json", *INVITE)
    assert json.loads(done.stdout)["token"]
    assert "until they have the rules: nas" in " ".join(done.stderr.split())


def test_the_name_of_an_evicted_person_is_refused_while_the_rules_mean_her(world):
    admin, nas, laptop = world.hosts
    admin.add_device("tablet")
    admin.do("grant", node="tablet", tags=["sso--aaaa", "sso-name--priya"])
    apply(admin, "allow:\n- {from: non-guests}\n- {from: user:priya, to: nas, ports: 80}\n")
    admin.does("evict-owner", "priya")
    error = refusal(admin, *INVITE)
    assert (error["code"], "sso--aaaa" in error["message"]) == ("ambiguous-owner", True)

    apply(admin, "allow:\n- {from: non-guests}\n")
    laptop.join(admin.does(*INVITE)["token"])
    assert open_ports(nas, laptop.view.address) == [22]
