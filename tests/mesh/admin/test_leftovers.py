"""A machine is rebuilt under its old name. The commands say what still refers to the old one, and how to fix that."""

import re

import pytest

from tests.mesh.admin.workers import die, workers


def commands(text):
    return [each.removeprefix("smeg-cli ") for each in re.findall("`(.*?)`", text)]


@pytest.fixture(scope="module")
def rebuilt():
    """The admin, and its warnings before the new machine had joined."""
    world, token = workers(1)
    admin, old, new = world.hosts
    admin.ask("grant", mesh="demo", node="host2", tags=["web"])
    admin.ask("rules-apply", mesh="demo", text="allow: [{from: host1, to: host2, ports: ssh}]")
    for name, target in (("wiki", "host2"), ("*.apps.demo.smeg", "host2"), ("other", "host1")):
        admin.ask("add-name", mesh="demo", name=name, target=target)
    admin.ask("forward-domain", mesh="demo", domain="office.lan", target="host1", second="host2:5353")
    die(world, old)
    early = admin.ask("forget", mesh="demo", node="host2", dry_run=True)["warnings"]
    new.crash()
    new.configured_name = old.name
    new.start()
    world.run(1)
    new.ask("join-mesh", token=token)
    world.run(10)
    return admin, early


@pytest.mark.slow
def test_forget_gives_the_commands_that_hand_everything_to_the_new_machine(rebuilt) -> None:
    warnings = rebuilt[0].ask("forget", mesh="demo", node="host2", dry_run=True)["warnings"]
    assert [each for warning in warnings for each in commands(warning["hint"])] == [
        "rules show demo | smeg-cli rules apply demo - --rebind host2",
        "grant demo host2 --tag web",
        "name add demo '*.apps.demo.smeg' host2 --replace",
        "name forward demo office.lan host1 --second host2:5353 --replace",
        "name add demo wiki host2 --replace",
    ]


@pytest.mark.slow
def test_without_a_replacement_forget_first_advises_to_remove_what_is_left(rebuilt) -> None:
    assert [commands(warning["hint"])[0] for warning in rebuilt[1]] == [
        "rules edit demo",
        "name remove demo '*.apps.demo.smeg'",
        "name remove demo office.lan",
        "name remove demo wiki",
    ]


@pytest.mark.slow
def test_why_answers_for_the_machine_that_is_online_and_says_that_the_rules_mean_the_other(rebuilt) -> None:
    admin = rebuilt[0]
    verdict = admin.dashboard.rules("demo", admin.runtime.wall()).why("host1", "host2", "ssh")
    assert not verdict["allowed"]
    assert commands(verdict["notes"][0])[0] == "forget demo host2"


def test_evict_warns_only_of_what_refers_to_the_evicted_member() -> None:
    world, _ = workers(2, spare=0)
    admin = world.hosts[0]
    admin.ask("rules-apply", mesh="demo", text="allow: [{from: host2}]")
    assert [each["code"] for each in admin.ask("evict", mesh="demo", node="host2")["warnings"]] == ["stale-rules"]
    world.run(2)
    assert admin.ask("evict", mesh="demo", node="host3")["warnings"] == []
