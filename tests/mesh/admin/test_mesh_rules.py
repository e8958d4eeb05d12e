"""Rules spread to all members, and give way to the former ones after a trial."""

from itertools import product

import pytest

from scenarios.simulated.simulation import Host, World
from smeg import messages as m
from smeg.acl.parser import Rules
from smeg.acl.signed_rules import rules_of
from smeg.documents.signed_settings import Setting
from smeg.errors import LocalError
from tests.mesh.worlds import quick_mesh


def apply(admin: Host, text: str, **more: object) -> int:
    """Sign rules that name no member."""
    return int(admin.ask("rules-apply", mesh="demo", text=text, **more)["version"])


def text_on(host: Host) -> str | None:
    """The rules that a host knows, without their version."""
    text = host.dashboard.rules("demo", host.runtime.wall()).show()["text"]
    return None if text is None else text.partition("\n# version:")[0]


def agree(world: World, text: str | None, *hosts: Host) -> bool:
    return world.run(30.0, lambda: all(text_on(host) == text for host in hosts or world.hosts))


@pytest.mark.slow
def test_only_an_admin_signs_rules_and_nobody_overwrites_newer_ones_unnoticed() -> None:
    world = quick_mesh(38, 3)
    admin, second, _ = world.hosts
    with pytest.raises(LocalError, match="not an admin"):
        apply(second, "allow: []")
    admin.ask("admin-add", mesh="demo", node="host2")
    world.run(5.0)
    assert apply(admin, "allow: []") == 1
    assert agree(world, "allow: []")
    with pytest.raises(LocalError, match="another admin has set the rules"):
        apply(second, "allow: [{from: all}]")
    assert apply(second, "allow: [{from: all}]\n# version: 1") == 2
    assert agree(world, "allow: [{from: all}]")
    with pytest.raises(LocalError, match="another admin has changed"):
        apply(admin, "allow: []\n# version: 1")
    with pytest.raises(LocalError, match=r"Expected `int.* at `\$.version`"):
        apply(admin, "allow: []", version="two")
    assert apply(admin, "allow: []\n# version: 1", replace=True) == 3
    admin.ask("rules-remove", mesh="demo")
    assert agree(world, None)


def test_one_admin_does_not_overwrite_its_own_newer_rules_unnoticed() -> None:
    world = quick_mesh(40, 1)
    (admin,) = world.hosts
    first, second = "allow: [{from: all, ports: 1}]", "allow: [{from: all, ports: 2}]"
    assert apply(admin, first, version=0) == 1
    with pytest.raises(LocalError, match="the rules have changed since"):
        apply(admin, second, version=0, strict=True)
    with pytest.raises(LocalError, match="the rules have changed since"):
        apply(admin, f"{second}\n# version: 0", strict=True)
    assert apply(admin, first, version=0, strict=True) == 1, "a request may be repeated"
    apply(admin, second, version=1, strict=True, trial=2)
    world.run(10.0)
    present = apply(admin, second, version=1, strict=True)

    # A file that is applied after each edit keeps its first comment.
    assert admin.ask("rules-apply", mesh="demo", text=f"{first}\n# version: 1")["overwritten"] == present
    assert "overwritten" not in admin.ask("rules-apply", mesh="demo", text=f"{second}\n# version: {present + 1}")
    assert apply(admin, first, version=0, strict=True, replace=True) == present + 3
    assert apply(admin, second, version=0) == present + 4, "programs may send an old version"


@pytest.mark.slow
def test_rules_on_trial_give_way_to_the_former_ones_unless_they_are_confirmed() -> None:
    world = quick_mesh(39, 2)
    admin, _ = world.hosts
    apply(admin, "allow: [{from: all}]")
    apply(admin, "allow: []", trial=60)
    assert agree(world, "allow: []")
    with pytest.raises(LocalError, match="on trial"):
        apply(admin, "allow: [{to: all}]")
    # The admin's daemon is restarted before the trial ends.
    admin.kill()
    admin.start()
    world.run(70.0)
    assert agree(world, "allow: [{from: all}]")
    apply(admin, "allow: []", trial=60)
    admin.ask("rules-confirm", mesh="demo")
    world.run(70.0)
    assert agree(world, "allow: []")


def test_a_trial_that_ends_while_the_disk_is_full_is_undone_when_there_is_room() -> None:
    world = quick_mesh(39, 2)
    admin, _ = world.hosts
    apply(admin, "allow: [{from: all}]")
    apply(admin, "allow: []", trial=5)
    admin.disk.is_full = True
    world.run(10.0)
    admin.disk.is_full = False
    assert agree(world, "allow: [{from: all}]")


@pytest.mark.slow
def test_another_admin_ends_a_trial_if_the_first_one_is_off() -> None:
    world = quick_mesh(43, 3)
    admin, second, _ = world.hosts
    admin.ask("admin-add", mesh="demo", node="host2")
    world.run(5.0)
    apply(admin, "allow: [{from: all}]")
    assert agree(world, "allow: [{from: all}]")
    apply(second, "allow: []", trial=60, replace=True)
    assert agree(world, "allow: []")
    second.kill()
    world.run(90.0)
    assert agree(world, "allow: [{from: all}]", admin)
    apply(admin, "allow: []", trial=60)
    admin.ask("rules-undo", mesh="demo")
    assert agree(world, "allow: [{from: all}]", admin)
    version = admin.dashboard.rules("demo", admin.runtime.wall()).show()["version"]
    world.run(300.0)
    assert admin.dashboard.rules("demo", admin.runtime.wall()).show()["version"] == version


@pytest.mark.slow
def test_both_parts_of_a_divided_mesh_end_with_the_same_rules() -> None:
    world = quick_mesh(40, 4)
    admin, second, *others = world.hosts
    admin.ask("admin-add", mesh="demo", node="host2")
    world.run(5.0)
    cut = {(one.name, other.name) for one, other in product((admin, others[0]), (second, others[1]))}
    world.network.blocked = cut | {(other, one) for one, other in cut}
    apply(admin, "allow: []")
    apply(second, "allow: [{from: all}]")
    assert agree(world, "allow: []", admin, others[0])
    world.network.blocked = set()
    assert world.run(60.0, lambda: len({text_on(host) for host in world.hosts}) == 1)
    assert world.run(60.0, lambda: bool(admin.dashboard.rules("demo", admin.runtime.wall()).show()["lost_by"]))
    found = admin.dashboard.rules("demo", admin.runtime.wall()).show()
    assert {found["by"], *found["lost_by"]} == {"host1", "host2"}


@pytest.mark.slow
def test_a_newcomer_has_the_rules_before_it_knows_any_member() -> None:
    world = quick_mesh(44, 3)
    admin, second, newcomer = world.hosts
    admin.ask("admin-add", mesh="demo", node="host2")
    newcomer.ask("leave-mesh", mesh="demo")
    world.run(5.0)
    apply(second, "allow: []")
    assert agree(world, "allow: []", admin)
    newcomer.console.tell(m.Request(0, "join-mesh", {"token": admin.ask("invite", mesh="demo")["token"]}))
    assert world.run(10.0, lambda: bool(newcomer.dashboard.list_meshes()["meshes"]) and bool(newcomer.members("demo")))
    assert list(newcomer.members("demo")) == ["host3"]
    assert text_on(newcomer) == "allow: []"


@pytest.mark.slow
def test_tags_are_given_and_taken_away_at_once() -> None:
    world = quick_mesh(42, 3)
    admin, other, late = world.hosts
    late.ask("leave-mesh", mesh="demo")
    late.ask("join-mesh", token=admin.ask("invite", mesh="demo", tags=["visitor"])["token"])

    def tags() -> dict[str, list[str]]:
        rows = other.dashboard.members("demo")["members"]
        return {row["name"]: row["tags"] for row in rows if "tags" in row}

    assert world.run(30.0, lambda: tags() == {"host3": ["visitor"]})
    late.kill()
    assert admin.ask("grant", mesh="demo", node="host3", tags=["server"])["tags"] == ["server", "visitor"]
    assert world.run(5.0, lambda: tags() == {"host3": ["server", "visitor"]})
    admin.ask("grant", mesh="demo", node="host3", tags=["visitor"], revoke=True)
    assert world.run(5.0, lambda: tags() == {"host3": ["server"]})
    with pytest.raises(LocalError, match="not an admin"):
        other.ask("grant", mesh="demo", node="host2", tags=["server"])
    late.start()
    world.run(10.0)
    admin.ask("evict", mesh="demo", node="host3")
    assert world.run(30.0, lambda: not late.dashboard.list_meshes()["meshes"])
    late.ask("join-mesh", token=admin.ask("invite", mesh="demo", tags=["visitor"])["token"])
    assert world.run(30.0, lambda: tags() == {"host3": ["visitor"]})


def test_rules_that_cannot_be_read_allow_nothing() -> None:
    damaged = rules_of(Setting("rules", 1, b"nonsense", b"", 0, b""))
    assert damaged.rules == Rules()
