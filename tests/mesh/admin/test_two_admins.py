"""Admins that change rules and tags without knowing of each other: the later change stays, and the admins are told."""

import pytest

from smeg.errors import LocalError
from tests.helpers.variations import long_cases
from tests.mesh.admins_world import EVERYTHING, MESH, AdminsWorld, Member, port_in, text_for
from tests.mesh.worlds import DAY

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("without_waits")]


def with_rules(seed: int, hosts: int = 4, admins: int = 2) -> AdminsWorld:
    world = AdminsWorld(seed, hosts, admins)
    world.hosts[0].apply(1)
    world.run(2.0)
    return world


def apply_based_on(admin: Member, version: int, port: int = 50) -> None:
    admin.do("rules-apply", text=f"{text_for(port)}# version: {version}\n")


def test_the_later_change_wins_however_often_the_other_admin_has_signed() -> None:
    world = with_rules(1)
    away, home, member, _ = world.hosts
    world.cut_off(away)
    lost_versions = [away.apply(port) for port in (2, 3, 4, 5)]
    world.run(2.0)
    home.apply(6)
    world.heal()
    assert world.open_ports() == {member.port_in_highest_version()} == {6}
    assert (member.rules()["by"], member.told()) == ("host2", {})
    assert [(each["by"], port_in(each["text"])) for each in home.rules()["lost"]] == [("host1", 5)]
    home.restart()
    world.run(5.0)
    for admin in (away, home):
        assert "the version of host1 is not in force" in admin.told()["rules-conflict"]

    # A trial that lapses does not settle the conflict. Applying the rules in force does.
    home.apply(7, trial=3)
    world.run(10.0)
    assert "rules-conflict" in away.told()
    assert home.do("rules-apply", text=home.rules()["text"])["lost_by"] == ["host1"]
    world.run(3.0)
    assert (away.told(), home.told(), world.open_ports()) == ({}, {}, {6})
    for admin in (away, home):
        for version in lost_versions:
            with pytest.raises(LocalError, match="another admin has changed"):
                apply_based_on(admin, version)


def test_members_find_the_winner_without_any_admin() -> None:
    world = with_rules(2)
    first, second, *members = world.hosts
    world.cut_off(first, members[0])
    first.apply(2)
    first.apply(3)
    world.run(2.0)
    second.apply(4)
    world.run(2.0)
    first.crash()
    second.crash()
    world.heal(members)
    assert world.open_ports(*members) == {4}


def test_a_trial_that_has_lapsed_counts_as_never_signed() -> None:
    world = with_rules(3)
    away, home, *_ = world.hosts
    world.cut_off(away)
    home.apply(2)
    for port in (3, 4):
        world.run(2.0)
        away.apply(port, trial=3)
        world.run(5.0)
    read_meanwhile = away.rules()["version"]
    world.heal()
    assert world.open_ports() == {away.port_in_highest_version()} == {2}
    assert away.told() == home.told() == {}
    with pytest.raises(LocalError, match="another admin has changed"):
        apply_based_on(away, read_meanwhile)


def test_a_file_can_be_tried_again_and_again_over_the_rules_of_another_admin() -> None:
    world = with_rules(4)
    second = world.hosts[1]
    for port in (2, 3, 4):
        second.do("rules-apply", text=f"{text_for(port)}# version: 1\n", trial=2)
        world.run(5.0)
    apply_based_on(second, 1)


@pytest.mark.parametrize("admins_are_up", [True, False])
def test_a_time_in_the_future_loses_also_when_it_has_come(admins_are_up: bool) -> None:
    world = with_rules(5, hosts=5)
    ahead, right, *members = world.hosts
    world.cut_off(ahead, members[0])
    ahead.runtime.wall_error = 200
    ahead.apply(2)
    world.run(2.0)
    right.apply(3)
    world.run(2.0)
    for admin in () if admins_are_up else (ahead, right):
        admin.crash()
    world.heal(members)
    assert world.open_ports(*members) == {3}
    world.run(200.0)
    if admins_are_up:
        members[1].restart()
    assert world.open_ports(*members) == {3}


def test_a_version_that_the_mesh_never_had_is_refused() -> None:
    world = AdminsWorld(6, hosts=2, admins=1)
    admin = world.hosts[0]
    for version in (1, 20261226):
        text = f"# version: {version}\n{text_for(2)}"
        assert "no such version" in admin.dashboard.rules_preview(MESH, admin.runtime.wall()).check(text)["outdated"]
        with pytest.raises(LocalError, match="the mesh has no such version"):
            admin.do("rules-apply", text=text)
        admin.apply(1)
    with pytest.raises(LocalError, match="line 3: "):
        admin.do("rules-apply", text="# version: 1\nallow:\n  - {from: all, to: nobody}\n")


@pytest.mark.parametrize("error", [0, -DAY, DAY])
def test_a_trial_ends_on_members_with_any_clock_although_the_admin_is_dead(error: int) -> None:
    world = with_rules(7, hosts=5, admins=1)
    admin, wrong, restarted, *others = members = world.hosts
    wrong.runtime.wall_error, restarted.runtime.wall_error = error, -error
    world.run(20.0)
    admin.apply(2, trial=20)
    world.run(2.0)
    admin.crash()
    assert world.open_ports(wrong, restarted, *others) == {2}
    world.run(10.0)
    restarted.restart()
    world.run(7.0)
    assert world.open_ports(*members[1:]) == {port_in(host.rules()["text"]) for host in members[1:]} == {1}
    world.cut_off(restarted)
    restarted.restart()
    assert restarted.open_port() == 1


def test_the_first_rules_of_a_mesh_can_lapse_too() -> None:
    world = AdminsWorld(8, hosts=2, admins=1)
    admin, member = world.hosts
    admin.apply(2, trial=5)
    world.run(2.0)
    admin.crash()
    world.run(4.0)
    assert member.open_port() == EVERYTHING
    admin.start()
    assert world.run(30.0, lambda: member.port_in_highest_version() == EVERYTHING)
    assert admin.apply(3) == 3


@pytest.mark.parametrize(("undo", "port"), [(0, 5), (30, 4)])
def test_a_copy_is_void_when_its_original_is(undo: int, port: int) -> None:
    world = with_rules(9)
    founder, stolen, member, _ = world.hosts
    world.cut_off(stolen)
    for each in (2, 3, 4):
        founder.apply(each)
    world.run(40.0)
    stolen.apply(5)
    world.cut_off()
    assert world.run(25.0, lambda: founder.port_in_highest_version() == 5)
    founder.do("admin-remove", node=stolen.name, undo=undo)
    world.run(0.5)
    assert member.open_port() == port
    world.heal()
    assert world.open_ports() == {member.port_in_highest_version()} == {port}


def test_undoing_a_trial_of_a_removed_admin_keeps_its_earlier_rules() -> None:
    world = with_rules(10)
    founder, second, *_ = world.hosts
    second.apply(2)
    world.run(40.0)
    second.apply(3, trial=2)
    world.run(5.0)
    founder.do("admin-remove", node=second.name, undo=20)
    world.heal()
    assert world.open_ports() == {2}


def test_tags_merge_one_by_one_and_taking_away_wins() -> None:
    world = AdminsWorld(11)
    away, home, member, other = world.hosts
    for tag in ("ops", "web"):
        away.tag(member, tag)
    world.run(2.0)
    world.cut_off(away)
    for tag in ("ops", "web"):
        home.tag(member, tag, revoke=True)
    home.tag(member, "home")
    world.run(2.0)
    away.tag(member, "web", revoke=True)
    for tag in ("web", "one", "two"):
        away.tag(member, tag)
    world.heal()
    assert other.tags_of(member) == {"home", "one", "two"}
    assert home.told("notes")["tags-conflict"].endswith("web of host3")
    away.tag(member, "web")
    world.run(2.0)
    assert other.tags_of(member) == {"home", "one", "two", "web"}
    assert home.told("notes") == {}


def test_the_later_ipv4_network_wins() -> None:
    world = AdminsWorld(12)
    away, home, member, _ = world.hosts
    world.cut_off(away)
    for network in ("10.1.0.0/16", "10.2.0.0/16"):
        away.do("set-ipv4", range=network)
    world.run(2.0)
    home.do("set-ipv4", range="10.3.0.0/16")
    world.heal()
    assert member.versions("ipv4")[0].value == b"10.3.0.0/16"
    assert "ipv4-conflict" in away.told("notes")
    home.do("set-ipv4", range="10.3.0.0/16")
    assert world.run(5.0, lambda: away.told("notes") == {})


@pytest.mark.parametrize("earlier_changes", [0, *long_cases(1, 2, 3)])
def test_trials_of_both_admins_displace_neither_the_winner_nor_the_lost_change(earlier_changes: int) -> None:
    world = AdminsWorld(1)
    loser, winner = world.hosts[:2]
    for number in range(earlier_changes):
        world.hosts[number // 2].apply(10 + number)
        world.run(3.0)
    world.cut_off(loser)
    for admin, port in ((loser, 1), (winner, 2)):
        admin.apply(port)
        world.run(3.0)
    world.heal()
    for trying, undoing in ((winner, loser), (loser, winner)):
        trying.apply(3, trial=60)
        world.run(3.0)
        undoing.do("rules-undo")
        world.heal()
    assert world.open_ports() == {2}
    assert [port_in(each["text"]) for each in loser.rules()["lost"]] == [1]
