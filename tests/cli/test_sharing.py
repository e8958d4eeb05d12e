"""`smeg-cli share` says what is missing before it changes anything, and "done" only if members reach the network."""

import re

import pytest

from smeg.cli.network_parameters import mesh_ipv4_network
from smeg.client import sharing
from smeg.errors import Problem
from tests.cli.commands import run
from tests.cli.share_answers import OFFICE, answer, asked, row
from tests.helpers.canned_daemon import CannedDaemon


@pytest.mark.parametrize("written", [OFFICE, "192.168.1.7/24", " 192.168.1.0/24 "])
def test_a_network_is_shared_under_the_name_of_the_node(daemon: CannedDaemon, written: str) -> None:
    answer(daemon, True, row("a", "paris"))
    result = run(daemon, "share", written)
    assert result.exit_code == 0
    assert asked(daemon, "share") == [
        {"network": OFFICE, "site": "paris", "translated": True, "range": "", "both_ways": False}
    ]
    assert "10.9.130.0/24" in result.stderr
    assert f"smeg-cli unshare {OFFICE}" in result.stderr


def test_sharing_a_network_again_keeps_its_site_unless_another_is_given(daemon: CannedDaemon) -> None:
    answer(daemon, True, row("b", "oslo"), row("b", "office"), row("a", "office"))
    assert run(daemon, "share", OFFICE).exit_code == 0
    answer(daemon, True, row("a", "office"), row("a", "lab"))
    assert run(daemon, "share", OFFICE, "--site", "lab").exit_code == 0
    assert [each["site"] for each in asked(daemon, "share")] == ["office", "lab"]


def test_a_site_for_an_ipv6_subnet_is_not_ignored_in_silence(daemon: CannedDaemon) -> None:
    answer(daemon, True, row("a", "") | {"network": "fd50::/64", "range": ""})
    assert "site:office does not cover" in run(daemon, "share", "fd50::/64", "--site", "office").stderr


def test_a_network_gets_other_addresses_unless_they_lead_elsewhere(daemon: CannedDaemon) -> None:
    answer(daemon, False, row("b", "oslo"), row("a", "paris"))
    assert "10.9.130.0/24 already leads to" in run(daemon, "share", OFFICE, "--as", "10.9.130.0/24").stderr
    daemon.answers["grant"] = Problem("not-an-admin", "this node is no admin")
    result = run(daemon, "share", OFFICE, "--as", "10.9.131.0/24")
    assert f"--prefix {OFFICE} --prefix 10.9.131.0/24" in result.stderr
    answer(daemon, True, row("a", "paris") | {"range": "10.9.131.0/24"})
    assert run(daemon, "share", OFFICE, "--as", "10.9.131.0/24").exit_code == 0
    assert asked(daemon, "share")[0]["range"] == "10.9.131.0/24"


def test_an_admin_allows_it_itself_and_others_learn_what_an_admin_has_to_run(daemon: CannedDaemon) -> None:
    answer(daemon, False, row("a", "paris"))
    daemon.answers["grant"] = Problem("not-an-admin", "this node is no admin")
    result = run(daemon, "share", OFFICE)
    assert result.exit_code == 1
    assert f"smeg-cli grant home {'a' * 12} --prefix {OFFICE}" in result.stderr
    assert asked(daemon, "share") == []
    daemon.answers["grant"] = {}
    assert run(daemon, "share", OFFICE).exit_code == 0


@pytest.mark.parametrize("command", [("share", OFFICE), ("exit", "offer")])
def test_an_admin_whose_own_grant_fails_is_told_why(daemon: CannedDaemon, command: tuple[str, ...]) -> None:
    answer(daemon, False)
    daemon.answers["exits"] = {"exits": [], "meshes": [{"name": "home", "id": "home-id", "may_offer": False}]}
    daemon.answers["grant"] = Problem("disk-full", "the disk is full")
    result = run(daemon, *command)
    assert result.exit_code == 1
    assert "the disk is full" in result.stderr
    assert "on an admin's machine" not in result.stderr
    assert asked(daemon, "share") == asked(daemon, "exit") == []


def test_a_mesh_that_is_still_being_joined_does_not_stop_a_share_in_the_others(daemon: CannedDaemon) -> None:
    answer(daemon, True, row("a", "paris"))
    daemon.answers["shares"]["meshes"].append({"name": "work", "id": "work-id", "may_share": False})
    daemon.answers["status"]["meshes"] = [{"id": "work-id", "state": "joining"}]
    daemon.answers["grant"] = Problem("mesh-not-ready", "work is joining")
    assert run(daemon, "share", OFFICE).exit_code == 0


def test_ipv4_is_asked_for_only_where_others_would_listen(daemon: CannedDaemon) -> None:
    home, work = {"id": "home-id", "may_ask_for_ipv4": False}, {"id": "work-id", "may_ask_for_ipv4": True}
    answer(daemon, False)
    daemon.answers["status"] = {"meshes": [{"id": "home-id"}]}
    daemon.answers["shares"] = lambda asked: {"meshes": [home, work]}
    daemon.answers["ipv4"] = {}
    assert run(daemon, "ipv4", "on").exit_code == 1
    assert asked(daemon, "ipv4") == []
    assert run(daemon, "ipv4", "off").exit_code == 0
    home["may_ask_for_ipv4"] = True
    assert run(daemon, "ipv4", "on").exit_code == 0
    assert asked(daemon, "ipv4") == [{"on": False}, {"on": True}]


def test_an_admin_signs_the_network_for_the_whole_mesh(daemon: CannedDaemon) -> None:
    answer(daemon, True)
    assert run(daemon, "ipv4", "on", "--range", "10.20.0.0/16").exit_code == 1, "it is no admin"
    daemon.answers["ipv4"] = {}
    daemon.answers["new-mesh"] = {"mesh": {"name": "home", "id": "home-id"}}
    daemon.answers["set-ipv4"] = lambda asked: {"range": asked["range"] or "10.7.0.0/16"}
    assert "10.7.0.0/16" in run(daemon, "ipv4", "on").stderr
    assert asked(daemon, "ipv4") == []
    for command in (("ipv4", "home", "on", "--range"), ("new-mesh", "home", "--ipv4")):
        assert run(daemon, *command, "10.20.0.0/16").exit_code == 0
        assert asked(daemon, "set-ipv4")[-1]["range"] == "10.20.0.0/16"
        assert run(daemon, *command, "100.64.0.0/16").exit_code == 2
    assert run(daemon, "ipv4", "off").exit_code == 0
    assert asked(daemon, "set-ipv4")[-1]["range"] == "none"


def test_a_new_mesh_has_ipv4_unless_it_is_made_without(daemon: CannedDaemon) -> None:
    daemon.answers["new-mesh"] = {"mesh": {"name": "home", "id": "home-id"}}
    daemon.answers["set-ipv4"] = lambda asked: {"range": asked["range"]}
    assert run(daemon, "new-mesh", "home", "--ipv4", "none").exit_code == 0
    assert asked(daemon, "set-ipv4") == []
    assert run(daemon, "new-mesh", "home").exit_code == 0
    (signed,) = asked(daemon, "set-ipv4")
    assert mesh_ipv4_network(signed["range"]) == signed["range"]


def test_a_site_is_a_dns_label_however_it_is_written(daemon: CannedDaemon) -> None:
    answer(daemon, True, row("a", "xn--zrich-kva"))
    assert run(daemon, "share", OFFICE, "--site", "Zürich").exit_code == 0
    assert asked(daemon, "share")[0]["site"] == "xn--zrich-kva"


@pytest.mark.parametrize("theirs", [OFFICE, "192.168.0.0/16"])
def test_two_nodes_of_one_name_have_to_say_whether_they_are_at_one_site(daemon: CannedDaemon, theirs: str) -> None:
    answer(daemon, True, row("b", "paris") | {"network": theirs}, row("a", "paris"))
    result = run(daemon, "share", OFFICE)
    assert (result.exit_code, asked(daemon, "share")) == (1, [])
    assert "--site paris" in result.stderr
    assert run(daemon, "share", OFFICE, "--site", "paris").exit_code == 0


def test_the_reason_is_shown_if_members_do_not_reach_the_network(daemon: CannedDaemon, monkeypatch) -> None:
    monkeypatch.setattr(sharing, "PUBLISH_TIMEOUT", 0.0)
    answer(daemon, True)
    problem = {"code": "network-lost", "message": f"this host has no route to {OFFICE}", "hint": "restore the link"}
    daemon.answers["status"] = {"node": "a" * 52, "name": "paris", "problems": [problem, {**problem, "message": "no"}]}
    result = run(daemon, "share", OFFICE)
    assert result.exit_code == 3
    assert "no route to" in result.stderr
    assert "done" not in result.stderr
    assert result.stderr.count("restore the link") == 1


def test_a_share_that_is_withheld_or_only_there_with_earlier_options_is_not_done(
    daemon: CannedDaemon, monkeypatch
) -> None:
    monkeypatch.setattr(sharing, "PUBLISH_TIMEOUT", 0.0)
    answer(daemon, True, row("a", "oslo"))
    result = run(daemon, "share", OFFICE, "--site", "paris")
    assert (result.exit_code, "done" in result.stderr, "not published" in result.stderr) == (3, False, True)
    withheld = {"network": OFFICE, "node": "a" * 52, "name": "paris", "mesh": "home", "reason": "nft is missing"}
    daemon.answers["shares"] |= {"shares": [], "withheld": [withheld]}
    result = run(daemon, "share", OFFICE)
    assert (result.exit_code, "nft is missing" in result.stderr) == (3, True)
    listed = run(daemon, "shares")
    assert (OFFICE in listed.stdout, "nft is missing" in listed.stderr) == (False, True)


def test_a_marked_router_is_a_last_resort_in_its_row(daemon: CannedDaemon) -> None:
    healthy = {**row("a", "paris"), "state": "alive", "impairment": ""}
    answer(daemon, True, healthy, {**healthy, "impairment": "it has got no answer"})
    states = [line.split()[-1] for line in run(daemon, "shares").stdout.splitlines()]
    assert states == ["STATE", "alive", "last-resort"]


def test_a_share_fails_if_the_host_cannot_be_set_up(daemon: CannedDaemon) -> None:
    answer(daemon, True, row("a", "paris"))
    daemon.answers["share"] = Problem("no-nftables", "nft is missing")
    result = run(daemon, "share", OFFICE)
    assert (result.exit_code, "done" in result.stderr, "nft is missing" in result.stderr) == (1, False, True)


def test_a_share_that_no_mesh_would_get_is_refused(daemon: CannedDaemon) -> None:
    answer(daemon, True)
    daemon.answers["shares"]["meshes"][0]["exported"] = False
    result = run(daemon, "share", OFFICE)
    assert (result.exit_code, asked(daemon, "share"), "exportRoutes" in result.stderr) == (1, [], True)


@pytest.mark.parametrize(
    ("net", "route"), [("127.0.0.0/24", "10.9.0.0/16 via 127.0.0.1"), ("fd07::/64", "fd09::/64 via")]
)
def test_both_ways_prints_the_route_that_the_router_needs(daemon: CannedDaemon, net: str, route: str) -> None:
    answer(daemon, True, {**row("a", "paris"), "network": net, "both_ways": True})
    daemon.answers["shares"]["meshes"][0] |= {"ipv4_network": "10.9.0.0/16", "prefix": "fd09::/64"}
    result = run(daemon, "share", net, "--both-ways")
    assert result.exit_code == 0
    assert [request["both_ways"] for request in asked(daemon, "share")] == [True]
    assert route in result.stderr
    assert "if this machine is that router" in result.stderr
    assert "both ways" in run(daemon, "shares").stderr


HERE, HERE_6, SHOP, SHOP_6 = "127.0.0.0/24", "::1/128", "192.168.20.0/24", "fd20::/64"
MESH, MESH_6 = "10.9.0.0/16", "fd09::/64"
UNTRANSLATED = {"translated": False}
IPV6 = {"network": SHOP_6, "site": "", "range": "", "translated": False, "both_ways": False}


def share_beside(daemon: CannedDaemon, command: str, *changes: dict) -> str:
    """The notes of `share` in a mesh with other sites, which differ from a translated two-way share by `changes`."""
    net, *options = command.split()
    own = {"network": net, "translated": "--no-translate" not in options, "both_ways": "--both-ways" in options}
    shop = row("b", "shop") | {"network": SHOP, "range": "10.9.131.0/24", "translated": True, "both_ways": True}
    answer(daemon, True, row("a", "paris") | own, *(shop | each for each in changes))
    daemon.answers["shares"]["meshes"][0] |= {"ipv4_network": MESH, "prefix": MESH_6}
    result = run(daemon, "share", net, *options)
    assert result.exit_code == 0
    return result.stderr


@pytest.mark.slow_variations
@pytest.mark.parametrize(
    ("command", "others", "routes"),
    [
        (f"{HERE} --both-ways --no-translate", [UNTRANSLATED], [MESH, SHOP]),
        (f"{HERE} --both-ways", [UNTRANSLATED], [MESH, SHOP]),
        (f"{HERE} --both-ways", [{}], [MESH]),
        (f"{HERE} --both-ways", [{"range": ""}], [MESH, SHOP]),
        (f"{HERE} --both-ways", [{"range": "10.201.0.0/24"}], [MESH, "10.201.0.0/24"]),
        (f"{HERE} --both-ways", [UNTRANSLATED, UNTRANSLATED | {"node": "c" * 52}], [MESH, SHOP]),
        (f"{HERE} --both-ways", [UNTRANSLATED | {"network": HERE}], [MESH]),
        (f"{HERE} --both-ways", [UNTRANSLATED, UNTRANSLATED | {"node": "a" * 52}], [MESH]),
        (f"{HERE} --both-ways", [UNTRANSLATED | {"declined": True}, UNTRANSLATED | {"mesh": "work"}, IPV6], [MESH]),
        (f"{HERE} --no-translate", [UNTRANSLATED], [MESH, SHOP]),
        (f"{HERE} --no-translate", [UNTRANSLATED | {"both_ways": False}], [MESH]),
        (HERE, [UNTRANSLATED], []),
        (f"{HERE_6} --both-ways", [IPV6, UNTRANSLATED], [MESH_6, SHOP_6]),
        (f"{HERE_6} --no-translate", [IPV6], [MESH_6, SHOP_6]),
    ],
)
def test_the_routes_cover_all_addresses_that_the_subnet_sees(
    daemon: CannedDaemon, command: str, others: list[dict], routes: list[str]
) -> None:
    assert re.findall(r"static route: (\S+) via", share_beside(daemon, command, *others)) == routes


def test_a_site_that_keeps_its_addresses_says_that_other_sites_need_a_route(daemon: CannedDaemon) -> None:
    assert "repeat `smeg-cli share` there" in share_beside(daemon, f"{HERE} --both-ways --no-translate")
    assert "another site" not in share_beside(daemon, f"{HERE} --both-ways")


def test_an_invalid_network_is_refused_with_an_example(daemon: CannedDaemon) -> None:
    result = run(daemon, "share", "192.168.1.0/33")
    assert (result.exit_code, daemon.asked) == (2, [])
    assert "192.168.1.0/24" in result.stderr


def test_a_phone_gets_routes_to_what_is_shared_outside_the_network_of_the_mesh(daemon: CannedDaemon) -> None:
    shared = [
        ("192.168.1.0/24", "10.7.130.0/24", "home"),
        ("172.30.0.0/16", "172.21.0.0/16", "home"),
        ("172.29.0.0/16", "", "home"),
        ("198.51.0.0/16", "", "home"),
        ("172.28.0.0/16", "", "work"),
    ]
    daemon.answers["shares"] = {"shares": [dict(zip(("network", "range", "mesh"), row, strict=True)) for row in shared]}
    daemon.answers["plan"] = {"mesh": {"name": "home"}, "ipv4": "10.7.0.0/16", "mtu": 1420}
    daemon.answers["add-static"] = {
        "name": "phone",
        "address": "fd07::1",
        "expires": 1,
        "prefix": "fd07::/64",
        "endpoints": ["198.51.100.1:51820"],
    }
    file = run(daemon, "export", "home", "--static", "phone").stdout
    assert "AllowedIPs = fd07::/64, 10.7.0.0/16, 172.21.0.0/16, 172.29.0.0/16\n" in file


@pytest.mark.parametrize(("network", "is_warned"), [(OFFICE, True), ("172.17.0.0/16", False)])
def test_members_are_not_said_to_reach_blocked_containers(daemon: CannedDaemon, network: str, is_warned: bool) -> None:
    answer(daemon, True, row("a", "paris"))
    blocked = {"code": "containers-blocked", "message": "the firewall drops packets", "hint": "Docker"}
    daemon.answers["status"] |= {"problems": [blocked], "blocked_subnets": [network]}
    result = run(daemon, "share", OFFICE)
    assert result.exit_code == 0
    assert ("the firewall drops" in result.stderr, "members of home reach" in result.stderr) == (
        is_warned,
        not is_warned,
    )


def test_the_name_of_a_service_is_refused_as_a_site(daemon: CannedDaemon) -> None:
    answer(daemon, True, row("a", "paris"))
    wiki = {"name": "wiki", "mesh": "home", "address": "10.9.191.9", "ports": ["80"], "check": "", "providers": []}
    daemon.answers["shares"] = {**daemon.answers["shares"], "service_addresses": [wiki]}
    result = run(daemon, "share", OFFICE, "--site", "wiki")
    assert result.exit_code == 1
    assert "wiki is a service in home" in result.stderr
    assert asked(daemon, "share") == []


def test_a_default_site_is_not_that_of_another_router(daemon: CannedDaemon) -> None:
    answer(daemon, True, row("a", "paris-aaaaaaaa") | {"network": "10.1.0.0/24"})
    daemon.answers["shares"]["default_site"] = "paris-aaaaaaaa"
    daemon.answers["share"] = lambda _: daemon.answers["shares"]["shares"].append(row("a", "paris-aaaaaaaa")) or {}
    assert run(daemon, "share", OFFICE).exit_code == 0
    assert asked(daemon, "share")[0]["site"] == "paris-aaaaaaaa"
