"""A change that takes access away is done only when another member has stored it, and a whole value is replaced only
after a sync."""

import pytest

from actors.membership.deliveries import SHORT_WAIT
from actors.membership.sync import RETRY_AFTER
from scenarios.simulated.network import MEDIAN_LATENCY
from smeg.acl.signed_rules import SignedRules
from smeg.commands.values import DELIVERY_SECONDS
from smeg.documents.keys import wireguard_text
from smeg.util.replacing import replace
from tests.mesh.admins_world import MESH, AdminsWorld, text_for
from tests.mesh.worlds import codes, refusal

pytestmark = pytest.mark.slow


def mesh_of(*roles, admins=1):
    """The first host is an admin. All have noticed each other's roles."""
    world = AdminsWorld(1, len(roles), admins, heartbeat_interval=1.0)
    for host, role in zip(world.hosts, roles, strict=True):
        if role != "peer":
            host.kill()
            host.start(role=role)
    world.run(15)
    return world


def timed(world, action):
    before = world.runtime.time
    return action(), world.runtime.time - before


def add_phone(host, **options):
    host.do("add-device", name="phone", wireguard=wireguard_text(bytes(range(32))), **options)
    host.world.run(3)


def prepared(name, world):
    """A command that takes access from the last host or from a device, after what it needs."""
    admin, other, target = world.hosts
    if "phone" in name:
        add_phone(other if name == "evict phone" else admin, **({} if name == "evict phone" else {"spare": other.name}))
    token = admin.do("invite")["id"]
    admin.tag(target, "staff")
    admin.do("admin-add", node=target.name) if name == "admin-remove" else admin.apply(1)
    world.run(3)
    return {
        "evict": lambda: admin.do("evict", node=target.name),
        "evict phone": lambda: admin.do("evict", node="phone"),
        "remove phone": lambda: admin.do("delete-static", name="phone"),
        "disable phone": lambda: admin.do("disable-device", name="phone"),
        "revoke": lambda: admin.tag(target, "staff", revoke=True),
        "revoke exit": lambda: admin.do("grant", node=target.name, exit=True, revoke=True),
        "expiry": lambda: admin.do("grant", node=target.name, lasts=3600),
        "cancel-token": lambda: admin.do("cancel-token", token=token),
        "admin-remove": lambda: admin.do("admin-remove", node=target.name, undo=60),
        "rules": lambda: admin.do("rules-apply", text=text_for(2)),
    }[name]


COMMANDS = ["evict", "evict phone", "remove phone", "disable phone", "revoke", "revoke exit", "expiry", "cancel-token",
            "admin-remove", "rules"]  # fmt: skip


@pytest.mark.parametrize("name", COMMANDS)
def test_a_delivered_change_is_on_another_member_and_takes_a_few_round_trips(name):
    world = mesh_of("peer", "peer", "peer")
    answer, seconds = timed(world, prepared(name, world))
    assert answer["delivered"] is True
    assert seconds < 0.2 + 20 * MEDIAN_LATENCY
    assert codes(world.hosts[0]) <= {"advertise-refused"}


IN_CI = ("evict", "remove phone", "rules")


@pytest.mark.parametrize(
    "name", [pytest.param(each, marks=() if each in IN_CI else pytest.mark.long) for each in COMMANDS]
)
def test_a_change_that_nobody_has_heard_is_reported_at_once_and_until_it_arrives_even_after_a_reboot(name):
    world = mesh_of("peer", "peer", "peer")
    admin = world.hosts[0]
    command = prepared(name, world)
    world.cut_off(admin)
    world.run(30)
    answer, seconds = timed(world, command)
    assert (answer["delivered"], seconds < 0.2) == (False, True)

    world.run(1)
    admin.crash()
    admin.start()
    world.run(5)
    assert "not-delivered" in codes(admin)
    world.cut_off()
    assert world.run(60, lambda: "not-delivered" not in codes(admin))
    admin.restart()
    assert "not-delivered" not in codes(admin)


def test_the_target_is_no_witness_and_a_repeated_command_waits_for_the_first():
    world = mesh_of("peer", "peer", "peer")
    admin, _, target = world.hosts
    admin.tag(target, "staff")
    world.cut_off(admin, target)
    world.run(30)
    for _ in range(2):
        assert admin.tag(target, "staff", revoke=True)["delivered"] is False


def test_only_the_reply_waits_for_a_silent_member():
    world = mesh_of("peer", "peer", "peer")
    admin, other, target = world.hosts
    world.cut_off(admin)
    request = admin.send("evict", mesh=MESH, node=target.name)
    answer, seconds = timed(world, lambda: admin.tag(other, "staff"))
    assert ("delivered" in answer, seconds < 0.2, request in admin.replies) == (False, True, False)
    assert world.run(DELIVERY_SECONDS + 1, lambda: request in admin.replies)
    assert admin.replies[request].result["delivered"] is False


def test_a_series_of_commands_waits_only_once_for_members_that_are_online_but_confirm_nothing(monkeypatch):
    world = mesh_of("peer", "peer", "peer")
    admin, _, target = world.hosts

    def revoke(tag):
        admin.tag(target, tag)
        answer, seconds = timed(world, lambda: admin.tag(target, tag, revoke=True))
        return answer["delivered"], round(seconds)

    with monkeypatch.context() as patch:
        patch.setattr("actors.membership.repair_sessions.ResponseLimits.answer", lambda *_: [])
        assert [revoke(tag) for tag in "abc"] == [(False, DELIVERY_SECONDS), (False, SHORT_WAIT), (False, SHORT_WAIT)]
    assert revoke("d") == (True, 0)


@pytest.mark.long
def test_a_crash_during_the_wait_does_not_make_the_repeated_command_succeed():
    world = mesh_of("peer", "peer", "peer")
    admin, _, target = world.hosts
    admin.tag(target, "staff")
    world.cut_off(admin)
    admin.send("grant", mesh=MESH, node=target.name, tags=["staff"], revoke=True)
    world.run(0.5)
    admin.crash()
    admin.start()
    world.run(5)
    assert "not-delivered" in codes(admin)
    assert admin.tag(target, "staff", revoke=True)["delivered"] is False


def test_a_command_whose_work_an_undelivered_one_has_done_is_not_delivered_either():
    world = mesh_of("peer", "peer", "peer")
    admin, _, target = world.hosts
    world.cut_off(admin)
    (token,) = (row["id"] for row in admin.do("list-tokens")["tokens"] if target.name in row["used_by"])
    admin.do("evict", node=target.name)
    answer = admin.do("cancel-token", token=token)
    assert (answer["changed"], answer["delivered"]) == (False, False)


@pytest.mark.parametrize(
    ("roles", "reachable", "is_delivered"),
    [
        (("peer", "client", "client"), (), True),  # All members get the change from the only peer.
        (("peer", "peer"), (), True),  # Nobody else has to enforce it.
        (("peer", "peer", "client", "client"), (2,), True),
        (("peer", "peer", "client", "client"), (3,), False),
        (("client", "peer", "peer"), (1,), True),
        (("client", "peer", "peer"), (2,), False),
        (("client", "client", "peer"), (1, 2), True),  # The target is the only way to the others.
        (("client", "client", "peer"), (), False),
    ],
)
def test_who_is_a_witness(roles, reachable, is_delivered):
    world = mesh_of(*roles)
    admin, target = world.hosts[0], world.hosts[-1]
    admin.tag(target, "staff")
    world.run(3)
    world.cut_off(admin, *(world.hosts[each] for each in reachable))
    world.run(40)
    assert admin.tag(target, "staff", revoke=True)["delivered"] is is_delivered


def test_changes_that_only_add_or_that_this_node_alone_enforces_wait_for_nobody():
    world = mesh_of("peer", "peer", "peer")
    admin, _, target = world.hosts
    admin.apply(1)
    add_phone(admin)
    world.cut_off(admin)
    world.run(30)
    answers = [
        admin.tag(target, "staff"),
        admin.do("rules-apply", text="allow: [{from: all, ports: 1}, {from: all, ports: 2}]"),
        admin.do("rules-remove"),
        admin.do("delete-static", name="phone"),
    ]
    assert not any("delivered" in each for each in answers)
    assert "not-delivered" not in codes(admin)


@pytest.mark.parametrize("role", ["peer", "client"])
def test_an_admin_that_is_just_back_learns_the_other_admins_rules_before_it_replaces_them(role):
    world = mesh_of("peer", role, "peer", admins=2)
    first, late, _ = world.hosts
    first.apply(1)
    world.run(3)
    edited = late.rules()["text"].replace("ports: 1", "ports: [1, 3]")
    world.cut_off(late)
    first.apply(2)
    world.cut_off()
    assert refusal(late, "rules-apply", text=edited).code == "rules-changed"
    assert refusal(late, "rules-remove", replaces=1).code == "rules-changed"


@pytest.mark.parametrize(
    ("command", "arguments"),
    [("rules-apply", {"text": text_for(2)}), ("rules-remove", {}), ("set-ipv4", {"range": "10.99.0.0/16"})],
)
def test_without_an_answer_a_whole_value_needs_offline_if_there_is_another_admin(command, arguments):
    world = mesh_of("peer", "peer", "peer", admins=2)
    admin = world.hosts[0]
    admin.apply(1)
    world.cut_off(admin)
    assert refusal(admin, command, **arguments).code == "not-synced"
    assert admin.do(command, offline=True, **arguments)["changed"]


@pytest.mark.long
def test_a_sync_turns_to_a_client_if_the_peer_is_silent():
    world = mesh_of("peer", "peer", "client", admins=2)
    admin, peer, _ = world.hosts
    world.cut_off(peer)
    answer, seconds = timed(world, lambda: admin.do("rules-apply", text=text_for(2)))
    assert (answer["delivered"], seconds < RETRY_AFTER + 1) == (True, True)


@pytest.mark.long
def test_a_node_with_only_the_root_key_counts_the_only_admin_as_another():
    world = mesh_of("peer", "peer", "peer")
    founder, other, _ = world.hosts
    other.kill()
    (stored,) = other.disk.load().meshes
    other.disk.save_mesh(replace(stored, root_seed=founder.disk.load().meshes[0].root_seed))
    other.start()
    world.run(5)
    world.cut_off(other)
    assert refusal(other, "rules-apply", text=text_for(2)).code == "not-synced"


@pytest.mark.also_quick
@pytest.mark.parametrize(
    ("after", "names", "extends"),
    [
        ("groups: {g: [a]}\nallow: [{from: b}, {from: g, ports: 1}]", {"a": ("1",), "b": ("2",)}, True),
        ("groups: {g: [a, b]}\nallow: [{from: g, ports: 1}]", {"a": ("1",), "b": ("2",)}, True),
        ("groups: {g: [b]}\nallow: [{from: g, ports: 1}]", {"a": ("1",), "b": ("2",)}, False),
        ("groups: {g: [a]}\nallow: [{from: g, ports: 2}]", {"a": ("1",)}, False),
        ("groups: {g: [a]}\nallow: [{from: g, ports: 1}]", {"a": ("3",)}, False),
    ],
)
def test_rules_only_add_access_if_they_keep_every_rule_group_and_name(after, names, extends):
    before = SignedRules("groups: {g: [a]}\nallow: [{from: g, ports: 1}]", {"a": ("1",)})
    assert SignedRules(after, names).extends(before) is extends
    assert not before.extends(SignedRules(None))
