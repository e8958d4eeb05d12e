"""Commands that reach one daemon together end as if they had come one after the other."""

from base64 import b64encode
from collections.abc import Sequence
from random import Random

import pytest

from actors.mesh.changes import RETRY_AFTER
from smeg import messages as m
from smeg.commands.catalogue import COMMANDS
from tests.helpers.seeds import SEED
from tests.helpers.variations import long_cases
from tests.mesh.admins_world import MESH, AdminsWorld
from tests.mesh.changing_requests import REQUESTS, Answer, RequestWorld
from tests.mesh.worlds import refusal

ABOUT_THE_HOST = {
    *("reload", "rename", "exit", "bridge", "share", "unshare", "ipv4", "accept-domain", "decline-domain"),
    *("backup", "backup-written", "root-exported", "new-mesh", "accept-loss", "notify-add", "notify-off"),
}
"""The commands that change no document of an existing mesh. Their actor reads and changes in a single step."""
WITH_A_PEER = {"ask-peer", "publish-code"}
"""Steps that need a peer's real Control actor or gossip port. test_admin_behind_nat.py runs them at once."""
FROM_THE_JOURNAL = {"recover"}
"""It needs a second admin and a past. tests/recovery runs other commands between its preview and its end."""
ANSWERS_MEANWHILE = {"leave-mesh": ["mesh-not-ready"], "rotate-key": ["key-changing", False]}
"""These requests go on after their turn. Until then, another request may get such an answer and change nothing."""

Outcome = tuple[list[Answer], object]


def together(names: Sequence[str], seed: int) -> Outcome:
    world = RequestWorld(seed, names)
    return world.send(names), world.state()


def in_turn(names: Sequence[str], seed: int, order: Sequence[int]) -> Outcome:
    """The requests with the indexes in `order` are sent, each when the mesh has settled."""
    world = RequestWorld(seed, names)
    answers = {index: world.send([names[index]])[0] for index in order}
    return [answers[index] for index in sorted(answers)], world.state()


def test_every_changing_command_has_a_request() -> None:
    changing = [each for each in COMMANDS if each.effect != "read"]
    assert not [each.name for each in changing if each.actor == "mesh" and each.name in ABOUT_THE_HOST]
    assert {each.name for each in changing} - ABOUT_THE_HOST - WITH_A_PEER - FROM_THE_JOURNAL == {
        each.command for each in REQUESTS.values()
    }


@pytest.mark.long
@pytest.mark.parametrize("first", REQUESTS)
def test_two_requests_at_once_end_as_one_of_their_two_orders(first: str) -> None:
    for second in REQUESTS:
        names, seed = (first, second), Random(f"{SEED} {first} {second}").randrange(1000)
        outcome = answers, state = together(names, seed)
        if second == first:
            assert answers[0] is (first != "join-mesh"), "a request that changes nothing tests nothing"
        if answers[1] in ANSWERS_MEANWHILE.get(first, ()):
            assert (answers[:1], state) == in_turn(names, seed, [0]), names
        elif outcome != (expected := in_turn(names, seed, [0, 1])) and outcome != in_turn(names, seed, [1, 0]):
            assert outcome == expected, names


@pytest.mark.slow
@pytest.mark.parametrize("draw", [0, *long_cases(*range(1, 10))])
def test_many_requests_at_once_end_as_in_the_order_of_their_arrival(draw: int) -> None:
    """An eviction comes last, because the requests after it would find no member. A request that needs a sync arrives
    in the queue only after that."""
    random = Random(f"{SEED} {draw}")
    names = [name for name in REQUESTS if name not in (*ANSWERS_MEANWHILE, "evict", "forget")]
    names, seed = [*random.sample(names, len(names)), "evict"], random.randrange(1000)
    after_sync = {each.name for each in COMMANDS if "sync" in each.requires}
    order = sorted(range(len(names)), key=lambda index: REQUESTS[names[index]].command in after_sync)
    assert together(names, seed) == in_turn(names, seed, order), names


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, *long_cases(*range(2, 21))])
def test_a_tag_that_was_taken_stays_taken_beside_other_changes_of_tags_and_rights(seed: int) -> None:
    names = ["revoke-prod", "grant-exit", "grant-test", "add-device", "tag-phone", "renew-device"]
    world = RequestWorld(seed, names[:1])
    assert world.send(names) == [True] * len(names)
    assert world.member.tags_of(world.member) == {"exit", "test"}
    assert [row["tags"] for row in world.member.dashboard.members(MESH)["statics"]] == [["mobile", "prod"]]


def test_commands_that_a_full_disk_refuses_leave_no_trace_and_hold_up_no_others() -> None:
    world = RequestWorld(1, ["revoke-prod"])
    world.admin.disk.is_full = True
    # The offer of a certificate is repeated until it is on disk, but the tags are given up.
    assert world.send(["grant-prefix", "revoke-prod", "add-name"]) == ["disk-full"] * 3
    assert "by itself" not in refusal(world.admin, "grant", node="host2", exit=True, tags=["lost"]).hint
    world.admin.disk.is_full = False
    assert world.send(["grant-test", "remove-name"]) == [True, "unknown-name"]
    world.run(RETRY_AFTER)
    assert world.member.tags_of(world.member) == {"prod", "test"}


@pytest.mark.slow
def test_an_admin_that_leaves_hands_over_changed_rights_first_or_warns_of_their_loss() -> None:
    world = RequestWorld(1, ["grant-exit"])
    assert world.send(["grant-exit", "leave-mesh"]) == [True, True]
    assert world.member.dashboard.find(MESH).table[world.member.key].certified.grant.exit

    world = RequestWorld(1, ["grant-exit"])
    world.cut_off(world.member)
    world.send(["grant-exit"])
    assert "rights-not-adopted" in [each["code"] for each in world.admin.do("parting")["losses"]]
    assert world.send(["leave-mesh"]) == [True]


def test_commands_that_wait_for_another_machine_hold_up_no_others() -> None:
    world = AdminsWorld(1, hosts=2, admins=1)
    admin, member = world.hosts
    waiting = {
        admin: [("test-ports", {}), ("grant", {"node": "host2", "exit": True})],
        member: [("test-ports", {}), ("rotate-key", {})],
    }
    world.cut_off(admin)
    for host, requests in waiting.items():
        for request_id, (command, arguments) in enumerate(requests, 1000):
            host.console.tell(m.Request(request_id, command, {"mesh": MESH, **arguments}))
        assert host.do("put-description", description="in the attic", within=0.5)["changed"]
        assert 1000 not in host.replies, "the test of the ports still waits"
        assert host.replies[1001].problem is None
    # The file of this device would stop working as soon as the admin is back.
    assert refusal(member, "add-static", name="phone", wireguard=b64encode(b"p" * 32).decode()).code == "key-changing"
