"""Admins give names: what is refused, and what counts when two admins do not know of each other."""

from base64 import b64encode
from pathlib import Path

import pytest

from smeg.errors import LocalError
from smeg.model.settings import split_dns_options
from tests.helpers.loopback import daemon_factory
from tests.helpers.nodes import all_at_once, wait_for_value
from tests.mesh.admins_world import MESH, AdminsWorld, Member
from tests.mesh.worlds import refusal


def targets(host: Member) -> dict[str, str]:
    rows = host.dashboard.names(host.dashboard.find(MESH)).listed()["names"]
    return {row["name"].removesuffix(".demo.smeg"): row["target"] for row in rows}


@pytest.fixture(scope="module")
def world() -> AdminsWorld:
    made = AdminsWorld(1, hosts=2, admins=1)
    admin, other = made.hosts
    other.do("put-alias", alias="web")
    admin.do("add-static", name="phone", wireguard=b64encode(b"p" * 32).decode())
    admin.do("add-name", name="Wiki.demo.smeg.", target="host2")
    made.run(3.0)
    return made


@pytest.mark.parametrize(
    ("name", "target", "reason"),
    [
        ("host2", "host1", "resolves to the member"), ("web", "host1", "resolves to the member"),
        ("phone", "host1", "resolves to a device"), ("phone.host1.demo.smeg", "host1", "resolves to a device"),
        ("wiki", "host1", "has another target"), (".", "host1", "the root"), ("*.demo.smeg", "host1", "whole zone"),
        ("db.work.smeg", "host1", "zones of meshes"), ("_a.example.org", "host1", "not a DNS name"),
        ("192.168.1.20", "host1", "like an address"), ("192-168-1-2.office.demo.smeg", "host1", "reserved"),
        ("git", "wiki", "no member is called"), ("git", "192.168.1.20", "no shared subnet"),
    ],
)  # fmt: skip
def test_names_that_are_refused(world: AdminsWorld, name: str, target: str, reason: str) -> None:
    assert reason in refusal(world.hosts[0], "add-name", name=name, target=target).message


def test_replacing_a_pinned_name_does_not_give_it_to_another_machine(world: AdminsWorld) -> None:
    admin = world.hosts[0]
    admin.do("add-name", name="host2", target="host2")
    problem = refusal(admin, "add-name", name="host2", target="host1", replace=True)
    assert "resolves to the member host2" in problem.message
    admin.do("remove-name", name="host2")


def test_a_member_is_a_target_in_every_form_in_which_it_is_shown(world: AdminsWorld) -> None:
    admin = world.hosts[0]
    (row,) = (each for each in admin.dashboard.members(MESH)["members"] if each["name"] == "host2")
    forms = "Host2.demo.smeg.", "web.demo.smeg", f"{row['node']}.demo.smeg", row["address"].upper()
    assert [admin.do("add-name", name="wiki", target=each)["changed"] for each in forms] == [False] * 4
    with_ports = f"[{row['address']}]:5353", "host2#5353", "web.demo.smeg:5353"
    answers = [admin.do("forward-domain", domain="corp", target=each) for each in with_ports]
    assert [each["servers"] for each in answers] == [["host2:5353"]] * 3
    assert [each["changed"] for each in answers] == [True, False, False]
    admin.do("remove-name", name="corp")


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ({"target": "web:0"}, "a port"), ({"target": "web:65536"}, "a port"), ({"target": "web:"}, "a port"),
        ({"second": "host2:53"}, "the same"), ({"second": "nobody"}, "no member"), ({"site": "moon"}, "site moon"),
        ({"target": "web.work.smeg"}, "no member"), ({"target": "fd00::53"}, "no member"),
    ],
)  # fmt: skip
def test_servers_that_are_refused(world: AdminsWorld, arguments: dict[str, str], reason: str) -> None:
    assert reason in refusal(world.hosts[0], "forward-domain", **{"domain": "a", "target": "web", **arguments}).message


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("git.web", "git.web.demo.smeg"), ("*.wiki", "*.wiki.demo.smeg"), ("git.demo", "git.demo.smeg"),
        ("git.tools", "git.tools.demo.smeg"), ("a.org", None), ("a.de", None), ("nas.lan", None), ("a.b.tools", None),
    ],
)  # fmt: skip
def test_an_incomplete_name_gets_a_warning(world: AdminsWorld, name: str, meant: str | None) -> None:
    assert world.hosts[0].do("check-name", name=name)["meant"] == meant
    warnings = world.hosts[0].do("add-name", name=name, target="web")["warnings"]
    assert [f"if you meant {meant}," in each for each in warnings] == ([True] if meant else [])
    world.hosts[0].do("remove-name", name=name)


def test_a_member_can_neither_give_a_name_nor_take_a_dns_record(world: AdminsWorld) -> None:
    other = world.hosts[1]
    assert "admin" in refusal(other, "add-name", name="git", target="host2").message
    assert "already a DNS record" in refusal(other, "put-alias", alias="wiki").message
    assert (
        "already a DNS record"
        in refusal(other, "add-static", name="wiki", wireguard=b64encode(b"t" * 32).decode()).message
    )


def test_put_alias_says_which_alias_it_replaces(world: AdminsWorld) -> None:
    assert [world.hosts[0].do("put-alias", alias=each)["replaced"] for each in "aab"] == ["", "", "a"]


def test_forward_names_the_members_that_the_rules_keep_from_the_server(world: AdminsWorld) -> None:
    admin = world.hosts[0]
    for ports, refused in (("53/udp", ["host1"]), ("[53/udp, 53/tcp]", [])):
        admin.do("rules-apply", text=f"allow: [{{from: all, ports: {ports}}}]", replace=True)
        world.run(1.0)
        assert admin.do("forward-domain", domain="lan", target="web")["refused"] == refused
    (warning,) = admin.do("forward-domain", domain="lan", target="web", second="web:5353", replace=True)["warnings"]
    assert "host1 reach the DNS server host2:5353; allow 5353/udp" in warning
    assert admin.do("remove-name", name="lan")["name"] == "lan"


@pytest.mark.slow
def test_changes_merge_name_by_name_and_a_removal_wins_before_the_later_change() -> None:
    world = AdminsWorld(2, hosts=3)
    away, home, member = world.hosts
    for name in ("kept", "removed", "moved"):
        away.do("add-name", name=name, target="host3")
    world.run(2.0)
    world.cut_off(away)
    away.do("remove-name", name="removed")
    for admin, names in ((away, ("moved", "both", "first")), (home, ("removed", "both", "second"))):
        world.run(5.0)
        for name in names:
            admin.do("add-name", name=name, target=admin.name, replace=True)
    world.heal()
    merged = {"kept": "host3", "moved": "host1", "both": "host2", "first": "host1", "second": "host2"}
    assert [targets(host) for host in world.hosts] == [merged] * 3
    assert "changed both, removed concurrently" in away.told("notes")["names-conflict"]

    assert home.do("add-name", name="both", target="host2")["changed"]
    world.run(2.0)
    away.do("admin-remove", node="host2")
    world.run(2.0)
    assert (targets(member), away.told("notes")) == (merged, {})


@pytest.mark.slow
def test_the_details_of_a_forwarded_domain_go_with_the_change_that_wins() -> None:
    world = AdminsWorld(3, hosts=2)
    away, home = world.hosts
    away.do("forward-domain", domain="plain.lan", target="host1:1")
    world.run(2.0)
    world.cut_off(away)
    for admin, port in ((away, 1), (home, 2)):
        world.run(5.0)
        for domain in ("both.lan", f"only{port}.lan"):
            admin.do("forward-domain", domain=domain, target=f"host1:{port}", second=admin.name)
    home.do("forward-domain", domain="plain.lan", target="host1", replace=True)
    world.heal()
    assert "changed both.lan concurrently" in away.told("notes")["names-conflict"]
    away.do("forward-domain", domain="last.lan", target="host2:3")
    world.run(2.0)
    for host in world.hosts:
        rows = host.dashboard.names(host.dashboard.find(MESH)).listed()["names"]
        assert {row["name"]: " ".join(row["servers"]) for row in rows} == {
            "both.lan": "host1:2 host2", "only1.lan": "host1:1 host1", "only2.lan": "host1:2 host2",
            "plain.lan": "host1", "last.lan": "host2:3",
        }  # fmt: skip
    assert len(split_dns_options.unpack(away.versions(split_dns_options.SETTING)[0].value)) == 4


@pytest.mark.slow
def test_names_that_are_added_at_once_all_stay_up_to_the_limit_of_domains(tmp_path: Path) -> None:
    with daemon_factory() as make:
        one = make(tmp_path / "one")
        one.start()
        one.ask("new-mesh", name="home")

        def add(name: str) -> object:
            return one.ask("add-name", mesh="home", name=name, target="one")

        all_at_once(lambda number=number: add(f"www.d{number}.example") for number in range(100))
        add("git.d7.example")
        add("wiki")
        wait_for_value("the number of names", lambda: len(one.ask("list-names", mesh="home")["names"]), 102, 10)
        with pytest.raises(LocalError, match="at most 100 custom domains"):
            add("www.another.example")
        with pytest.raises(LocalError, match="already a DNS record"):
            one.ask("rename", name="wiki")
