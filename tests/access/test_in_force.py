"""The command line and the API report a change as done only if it is in force."""

import json
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from actors.acl.core import Rules
from smeg.api import members, rules, shares
from smeg.errors import LocalError
from smeg.problems.nftables import NftError
from tests.access.company import Company
from tests.mesh.admins_world import MESH, text_for

pytestmark = pytest.mark.slow
TWO_ADMINS = "admin", "add", "host2"


@pytest.fixture
def world():
    """The admin, and two peers. The last one belongs to alex."""
    world = Company(3)
    world.hire(world.hosts[1])
    world.hire(world.hosts[2], "--owner", "alex")
    return world


def isolate(world, host):
    """Afterwards it knows that the others are offline."""
    world.cut_off(host)
    assert world.run(120, lambda: sum(row["state"] == "alive" for row in host.dashboard.members(MESH)["members"]) == 1)


def labels(done):
    return [line.partition(":")[0] for line in done.stderr.splitlines()]


def apply(admin, port, *options):
    """Returns the outcome, and the seconds that the command took."""
    before = admin.world.runtime.time
    done = admin.cli("rules", "apply", "-", "--yes", *options, input=text_for(port))
    return done, admin.world.runtime.time - before


@pytest.fixture
def daemon(world, monkeypatch):
    """What the operations of the admin's API talk to."""
    admin = world.hosts[0]
    monkeypatch.setattr("smeg.client.rules_wait.poll_with_backoff", admin.poll_for)
    return SimpleNamespace(ask=lambda call: admin._send(None, call, None))


def prepare_withdrawals(world):
    """Commands that take access away, which work in this order. Each reads the rules from its standard input."""
    admin, peer, _ = world.hosts
    admin.does("grant", "host2", "--tag", "staff")
    for name in ("phone", "tablet"):
        admin.do("add-device", name=name, wireguard=admin.new_key(), spare=peer.name)
    peer.add_device("watch")
    admin.does("invite", "--member", "--owner", "priya", "--reach", "host1:1", "--reach", "host2:1", "--lasts", "1d")
    token = admin.do("invite")["id"]
    return [
        ("revoke", "host2", "--tag", "staff"),
        ("revoke", "--owner", "priya", "--reach", "host2"),
        ("cancel-token", token),
        ("evict-owner", "priya"),
        *[("device", "disable", "phone")] * 2,
        ("device", "renew", "tablet", "--public-key", admin.new_key(), "--no-spare"),
        ("device", "remove", "phone"),
        ("device", "remove", "watch"),
        ("rules", "apply", "-", "--yes"),
        ("rules", "undo", "--yes"),
        ("revoke", "host3", "--owner", "alex"),
    ]


def test_no_command_says_done_for_a_change_that_no_member_has(world):
    admin = world.hosts[0]
    commands = prepare_withdrawals(world)
    isolate(world, admin)
    for argv in commands:
        done = admin.cli(*argv, input=text_for(9))
        assert (done.exit_code, labels(done)[-2:]) == (3, ["problem", "hint"]), (argv, done.output)
        assert "saved here, but not yet in force" in done.stderr
        assert "done" not in labels(done)
        assert "in force now" not in done.output
    assert admin.cli("grant", "host2", "--tag", "staff").exit_code == 0

    done = admin.cli("evict", "host2", "--wait", "--yes")
    assert (done.exit_code, labels(done)[0], "applied" in labels(done)) == (3, "pending", False)


@pytest.mark.long
@pytest.mark.parametrize("is_connected", [False, True])
def test_the_json_of_each_command_says_whether_it_was_delivered(world, is_connected):
    admin = world.hosts[0]
    commands = prepare_withdrawals(world)
    if not is_connected:
        isolate(world, admin)
    for argv in commands:
        done = admin.cli("--json", *argv, input=text_for(9))
        assert (done.exit_code, json.loads(done.stdout)["delivered"]) == (0 if is_connected else 3, is_connected), argv


@pytest.mark.long
def test_the_answer_of_another_peer_says_whether_it_was_delivered(world):
    admin, peer, spare = world.hosts
    peer.do("add-device", name="phone", wireguard=peer.new_key(), spare=spare.name)
    world.run(3)
    assert admin.does("device", "disable", "phone")["delivered"] is True
    with patch("actors.membership.deliveries.Deliveries.confirm"):
        done = admin.cli("device", "renew", "phone", "--public-key", admin.new_key(), "--no-spare")
    assert (done.exit_code, "done" in labels(done), "[Peer]" in done.stdout) == (3, False, True)


@pytest.mark.long
def test_an_isolated_admin_replaces_a_whole_value_only_with_offline(world):
    admin = world.hosts[0]
    admin.does(*TWO_ADMINS)
    isolate(world, admin)
    commands = [("rules", "apply", "-", "--yes"), ("rules", "undo", "--yes"), ("rules", "edit"), ("rules", "remove")]
    with patch("click.edit", lambda filename: Path(filename).write_text(text_for(8))):
        for argv in (*commands, ("ipv4", "on", "--range", "10.99.0.0/16")):
            assert admin.refuses(*argv, input=text_for(9))["code"] == "not-synced"
            assert json.loads(admin.cli("--json", *argv, "--offline", input=text_for(9)).stdout)["changed"], argv


def test_the_api_has_delivered_and_offline(world, daemon):
    admin = world.hosts[0]
    admin.does(*TWO_ADMINS)
    isolate(world, admin)
    for operation, arguments, is_delivered in [
        (rules.apply_rules, {"text": text_for(9), "confirm_within": 600}, False),
        (rules.undo_rules, {}, False),
        (rules.apply_rules, {"text": text_for(8)}, False),
        (rules.restore_rules, {"replaces": 4}, False),
        (rules.remove_rules, {}, None),
        (shares.enable_mesh_ipv4, {}, None),
    ]:
        with pytest.raises(LocalError, match="no member of demo answers"):
            operation(daemon, {"mesh": MESH, **arguments})
        answer = operation(daemon, {"mesh": MESH, **arguments, "offline": True})
        assert answer.get("delivered") is is_delivered, operation
    assert members.evict_owner(daemon, {"mesh": MESH, "owner": "alex"})["delivered"] is False


def test_rules_are_done_once_the_online_members_enforce_them_and_offline_ones_are_named(world):
    admin, peer, absent = world.hosts
    absent.kill()
    done, _ = apply(admin, 9)
    assert (done.exit_code, peer.open_port()) == (0, 9), done.output
    assert "done: version 2 of the rules is in force now" in done.stderr
    assert "offline, and get the change when they are back: host3" in done.stderr


def break_nftables(monkeypatch, host, error):
    """From now on the host reports this error for any rules. With None, it keeps reporting the earlier version."""
    set_enforced = Rules._set_enforced

    def fail(core, mesh, enforced, now):
        if core._own != host.key:
            set_enforced(core, mesh, enforced, now)
        elif error is not None:
            set_enforced(core, mesh, enforced._replace(error=NftError(error)), now)

    monkeypatch.setattr(Rules, "_set_enforced", fail)


@pytest.mark.parametrize(
    ("error", "reason", "limit"),
    [("no memory", "no memory", 5), pytest.param(None, "no confirmation", 22, marks=pytest.mark.long)],
)
def test_a_member_that_does_not_enforce_a_change_is_named(world, daemon, monkeypatch, error, reason, limit):
    admin, peer, _ = world.hosts
    break_nftables(monkeypatch, peer, error)
    done, seconds = apply(admin, 9)
    assert (done.exit_code, "done" in labels(done), "in force" in done.output) == (3, False, False)
    assert f"problem: not all online members enforce the change: host2: {reason}\n" in done.stderr
    assert seconds < limit
    assert admin.cli("rules", "remove").exit_code == 3
    assert f"host2: {reason}" in rules.apply_rules(daemon, {"mesh": MESH, "text": text_for(8)})["problem"]["message"]

    monkeypatch.undo()
    assert apply(admin, 7)[0].exit_code == 0


def test_a_trial_keeps_its_time_although_a_member_is_slow(world, monkeypatch):
    admin, peer, _ = world.hosts
    break_nftables(monkeypatch, peer, None)
    done, seconds = apply(admin, 9, "--confirm", "20s")
    assert (done.exit_code, "done" in labels(done), seconds < 4) == (0, False, True)
    assert "host2: no confirmation" in done.stderr
    assert admin.shows("rules", "confirm")["changed"]


def test_a_repeated_removal_says_that_the_first_is_not_in_force_and_names_all_such_changes(world):
    admin, peer, _ = world.hosts
    admin.does("admin", "add", "host3")
    devices = ["pad", "phone", "watch"]
    for name in devices:
        peer.add_device(name)
    isolate(world, admin)
    removals = [("device", "remove", name) for name in devices]
    for argv in (*removals, ("admin", "remove", "host3"), ("evict-owner", "alex")):
        assert admin.does(*argv)["delivered"] is False
        assert "not yet in force" in admin.refuses(*argv)["message"]
    message = admin.refuses("evict", "host3")["message"]
    assert [name for name in (*devices, "the eviction of host3") if name not in message] == []
