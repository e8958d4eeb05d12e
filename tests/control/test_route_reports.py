"""`routes` and `why` show every step to a destination, also across meshes, and the rule by which it was chosen."""

import re
from ipaddress import IPv4Network, IPv6Network

import pytest

from actors.control.reports.members.rows import own_advertisements
from actors.control.reports.routes.duplicate_subnets import duplicate_subnet_notes
from actors.control.reports.routes.exits import exit_status
from actors.control.reports.why.trace import Tracer
from smeg import messages as m
from smeg.documents.addresses import node_id, overlay_prefix
from smeg.documents.records import Route
from smeg.errors import LocalError
from smeg.model.routes.exit_choice import EXIT_DNS_IPS
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import MeshPolicy, RoutePolicy
from smeg.model.routes.shares import Share
from smeg.util.replacing import replace
from tests.control.route_views import reports, views, why
from tests.helpers.builders import grant
from tests.routing_table.routed_meshes import BRIDGE, Meshes, chain

LAN = IPv6Network("2001:db8:1::/48")


def walk(answer: dict[str, object]) -> list[tuple[str, str, str]]:
    steps = answer["steps"]
    assert isinstance(steps, list)
    assert all(step["rule"] for step in steps)
    return [(step["mesh"], step["from"], step["to"]) for step in steps]


def test_why_names_every_bridge_and_every_mesh_on_the_way() -> None:
    world = chain()
    to = str(world.daemons["four"].address(world["d"]))
    answer = why(world, "one", to)
    assert answer["reached"]
    assert walk(answer) == [("a", "here", "ab"), ("b", "ab", "bc"), ("c", "bc", "cd"), ("d", "cd", to)]


def test_why_says_that_it_cannot_see_the_rules_of_a_far_mesh() -> None:
    world = chain()
    to = str(world.daemons["four"].address(world["d"]))
    assert "rules of d may block this path" in str(why(world, "bc", to, BRIDGE)["notes"])
    near = str(world.daemons["cd"].address(world["c"]))
    assert not why(world, "bc", near, BRIDGE)["notes"]


def test_why_of_a_bridge_begins_in_the_mesh_that_is_nearer() -> None:
    world = chain()
    to = str(world.daemons["four"].address(world["d"]))
    assert walk(why(world, "bc", to, BRIDGE)) == [("c", "here", "cd"), ("d", "cd", to)]


def test_why_of_a_member_goes_to_it() -> None:
    world = chain()
    address = world.daemons["ab"].address(world["a"])
    for text in (str(address), "ab", node_id(world.daemons["ab"].key), "ab.a.smeg", "AB.a.mesh.example."):
        answer = why(world, "one", text)
        assert (answer["destination"], answer["name"]) == (str(address), "ab in a")
        assert walk(answer) == [("a", "here", "ab")]


def test_why_of_oneself_has_no_steps() -> None:
    world = chain()
    answer = why(world, "one", "one")
    assert (answer["reached"], answer["steps"]) == (True, [])


@pytest.mark.parametrize("text", ["2001:db8:9::1", "fd00::1"])
def test_a_prefix_that_nobody_advertises_is_not_reached(text: str) -> None:
    answer = why(chain(), "one", text)
    assert not answer["reached"]
    assert "advertises" in answer["problem"]


def test_an_address_that_nobody_has_is_not_reached() -> None:
    world = chain()
    nobody = str(overlay_prefix(world["a"].id)[1])
    answer = why(world, "one", nobody)
    assert not answer["reached"]
    assert f"nobody in a has the address {nobody}" in answer["problem"]


def test_a_dead_member_is_not_reached() -> None:
    world = chain()
    world.daemons["ab"].alive = False
    world.settle()
    answer = why(world, "one", "ab")
    assert not answer["reached"]
    assert "does not answer" in answer["problem"]


@pytest.mark.slow_variations
@pytest.mark.parametrize("text", ["", "nobody", "2001:db8::g", "192.0.2.300"])
def test_an_unknown_destination_is_refused(text: str) -> None:
    with pytest.raises(LocalError):
        why(chain(), "one", text)


@pytest.mark.slow
def test_an_ipv4_address_is_reached_through_the_member_that_shares_its_network() -> None:
    world = chain()
    office = IPv4Network("192.168.1.0/24")
    policy = RoutePolicy(shares=(Share(office, "oslo"),))
    world.add("gate", "a", policy, grant(prefixes=("::ffff:192.168.1.0/120",)))
    world.settle()
    answer = why(world, "one", "192.168.1.20")
    assert answer["reached"]
    assert [step["to"] for step in answer["steps"]] == ["gate", "192.168.1.20"]
    answer = why(world, "one", "192.168.2.20")
    assert not answer["reached"]
    assert "smeg-cli shares" in answer["problem"]


def offices(*sites: str) -> tuple[Meshes, dict[str, RoutePolicy]]:
    """Each of these members shares 192.168.1.0/24 at a site of its own. The first also shares `LAN`."""
    world, policies = Meshes("a"), {}
    world.add("one", "a")
    for site in sites:
        behind = frozenset([LAN] if site == sites[0] else [])
        policies[site] = RoutePolicy(behind=behind, shares=(Share(IPv4Network("192.168.1.0/24"), site),))
        world.add(site, "a", policies[site], grant(prefixes=(str(LAN), "::ffff:192.168.1.0/120")))
    world.settle()
    return world, policies


def test_each_site_with_an_address_is_named_with_the_address_in_its_range() -> None:
    world, _ = offices("oslo", "bern")
    answer = why(world, "one", "192.168.1.20")
    assert (answer["name"], answer["steps"][0]["to"]) == ("bern in a", "bern")
    for site, note in zip(("bern", "oslo"), answer["notes"], strict=True):
        assert note.endswith(f"192.168.1.20 behind {site}")
        last = why(world, "one", note.split()[0])["steps"][-1]
        assert (last["from"], "192.168.1.20" in last["rule"]) == (site, True)


def test_the_sharing_member_that_is_off_is_named() -> None:
    world, _ = offices("bern", "oslo")
    in_range = why(world, "one", "192.168.1.20")["notes"][0].split()[0]
    world.daemons["bern"].alive = False
    world.settle()
    for destination in ("192.168.1.20", in_range, "2001:db8:1::7"):
        answer = why(world, "one", destination)
        assert not answer["reached"]
        assert re.match("bern shares .*, but bern does not answer", answer["problem"]), destination


@pytest.mark.parametrize("destination", ["192.168.1.20", "2001:db8:1::7"])
def test_a_member_reaches_its_own_share_without_the_mesh(destination: str) -> None:
    world, policies = offices("oslo", "bern")
    answer = why(world, "oslo", destination, policies["oslo"])
    assert (answer["reached"], walk(answer)) == (True, [("", "here", destination)])


def test_a_name_stands_for_both_addresses_of_a_member() -> None:
    world, _ = offices("oslo")
    for name in ("one", "oslo"):
        by_name = why(world, "one", name)
        _, ipv4 = by_name["addresses"]
        by_address = why(world, "one", ipv4)
        assert (by_address["name"], by_address["addresses"], walk(by_address)) == (
            f"{name} in a",
            [ipv4],
            walk(by_name),
        )


@pytest.mark.slow
def test_a_prefix_behind_a_node_ends_at_that_node() -> None:
    world = chain()
    world.add("gateway", "b", RoutePolicy(behind=frozenset({LAN})))
    world.settle()
    to = "2001:db8:1::7"
    assert walk(why(world, "one", to)) == [("a", "here", "ab"), ("b", "ab", "gateway"), ("", "gateway", to)]


@pytest.mark.parametrize("destination", ["2001:db8:1::7", "192.168.1.20"])
def test_a_route_through_a_member_that_has_just_gone_is_not_reached(destination: str) -> None:
    world = Meshes("a")
    world.add("one", "a")
    alone = m.MembersChanged(world["a"].id, world.members(world["a"].id))
    policy = RoutePolicy(behind=frozenset({LAN}), shares=(Share(IPv4Network("192.168.1.0/24"), "oslo"),))
    world.add("gate", "a", policy, grant(prefixes=(str(LAN), "::ffff:192.168.1.0/120")))
    world.settle()
    routes = reports(world, "one")
    assert Tracer(routes).why(destination)["reached"]
    routes.views[alone.mesh].update(alone, routes.own)
    assert not Tracer(routes).why(destination)["reached"]


def test_a_node_without_an_exit_gets_a_hint_how_to_use_one() -> None:
    world = Meshes("a")
    world.add("exit", "a", RoutePolicy(behind=frozenset({DEFAULT_ROUTE})))
    world.add("shy", "a")
    keen = RoutePolicy(general=MeshPolicy(accept_defaults=True))
    world.add("keen", "a", keen)
    world.settle()
    away = "2a00:1450::1"
    assert "exit use" in why(world, "shy", away)["problem"]
    assert walk(why(world, "keen", away, keen)) == [("a", "here", "exit"), ("", "exit", away)]


def test_a_public_ipv4_address_is_reached_through_the_exit_and_a_private_one_is_not() -> None:
    world = Meshes("a")
    world.add("exit", "a", RoutePolicy(behind=frozenset({DEFAULT_ROUTE}), ipv4=True))
    keen = RoutePolicy(general=MeshPolicy(accept_defaults=True), ipv4=True)
    world.add("keen", "a", keen)
    world.settle()
    assert walk(why(world, "keen", "9.9.9.9", keen)) == [("a", "here", "exit"), ("", "exit", "9.9.9.9")]
    assert not why(world, "keen", "192.168.7.7", keen)["reached"]
    world.daemons["exit"].alive = False
    world.settle()
    for destination in ("9.9.9.9", "2a00:1450::1"):
        assert "exit does not answer" in why(world, "keen", destination, keen)["problem"]


@pytest.mark.slow
def test_routes_lists_each_route_and_marks_the_chosen_ones() -> None:
    world = chain()
    world.add("ab2", "ab", BRIDGE)
    world.add("abc", "ac", BRIDGE)
    world.settle()
    rows = reports(world, "one").routes(None)["routes"]
    to_c = [row for row in rows if row["prefix"] == str(overlay_prefix(world["c"].id))]
    assert [(row["via"], row["state"], row["path"], row["bridges"]) for row in to_c if row["via"] == "abc"] == [
        ("abc", "chosen", ["a", "c"], ["abc"])
    ]
    assert {row["state"] for row in to_c if row["via"] != "abc"} == {"longer"}
    to_b = [row for row in rows if row["prefix"] == str(overlay_prefix(world["b"].id)) and len(row["path"]) == 2]
    assert {row["via"] for row in to_b} == {"ab", "ab2"}
    shares = [IPv6Network(part) for row in to_b for part in row["parts"]]
    assert sum(share.num_addresses for share in shares) == 2**64
    advertisements = reports(world, "ab", BRIDGE).routes(None)["offers"]
    assert ("a", str(overlay_prefix(world["b"].id)), ["b"]) in [
        (o["mesh"], o["prefix"], o["path"]) for o in advertisements
    ]


def test_a_bridge_whose_host_was_shut_down_is_no_candidate() -> None:
    """Only the routing table knows that it has given up this next hop, which is not pruned yet."""
    world = chain()
    world.add("ab2", "ab", BRIDGE)
    world.settle()
    table, mesh, bridge = world.daemons["one"].table, world["a"].id, frozenset({world.daemons["ab"].key})
    table.handle(m.LivenessChanged(mesh, None, frozenset(), down=bridge), world.now)
    table.handle(m.TunnelsPolled(mesh, {}, silent_through_relay=bridge), world.now)
    table.settle(world.now)
    rows = [row for row in reports(world, "one").routes(None)["routes"] if row["path"] == ["a", "b"]]
    assert [(row["via"], row["rule"]) for row in rows] == [("ab2", "the only route")]


def test_every_exit_with_a_shard_of_the_default_route_is_chosen() -> None:
    world = Meshes("a")
    exits = [world.add(f"exit{number}", "a", RoutePolicy(behind=frozenset({DEFAULT_ROUTE}))) for number in range(3)]
    keen = RoutePolicy(general=MeshPolicy(accept_defaults=True), shard_bits=5)
    world.add("keen", "a", keen)
    world.settle()
    rows = [row for row in reports(world, "keen", keen).routes(None)["routes"] if row["prefix"] == "::/0"]
    assert {row["via"] for row in rows} == {exit_.label for exit_ in exits}
    assert {row["state"] for row in rows} == {"chosen"}
    assert sum(len(row["parts"]) for row in rows) == 1 + 2**5
    user = world.daemons["keen"]
    status = exit_status(views(world, user).values(), user.key, keen)
    assert status is not None
    assert status["used"] == [exit_.label for exit_ in exits]


def test_an_own_offer_is_active_only_while_it_is_advertised() -> None:
    world = Meshes("a")
    server = world.add("server", "a", RoutePolicy(behind=frozenset({DEFAULT_ROUTE})))
    world.settle()
    wanted = RoutePolicy(behind=frozenset({DEFAULT_ROUTE, IPv6Network("2001:db8::/64")}))
    offers = own_advertisements(views(world, server).values(), server.key, wanted)
    assert offers == [{"network": "::/0", "active": True}, {"network": "2001:db8::/64", "active": False}]


def test_an_installed_route_is_chosen_although_there_is_a_shorter_one() -> None:
    world = chain()
    world.add("abc", "ac", BRIDGE)
    world.settle()
    report = reports(world, "one")
    prefix = overlay_prefix(world["c"].id)
    candidates = report.ranked(prefix)
    assert report.state_and_rule(prefix, candidates[-1], candidates, is_used=False)[0] == "longer"
    assert report.state_and_rule(prefix, candidates[-1], candidates, is_used=True)[0] == "chosen"


@pytest.mark.parametrize("routers", [["a", "b"], ["ab"]])
def test_a_subnet_in_two_meshes_is_reported_unless_one_router_shares_it(routers) -> None:
    world = Meshes(*"ab")
    own = world.add("one", "ab")
    for meshes in routers:
        policy = RoutePolicy(behind=frozenset([LAN]), shares=(Share(IPv4Network("192.168.1.0/24"), meshes),))
        world.add(f"gate-{meshes}", meshes, policy, grant(prefixes=(str(LAN), "::ffff:192.168.1.0/120")))
    world.settle()
    notes = list(duplicate_subnet_notes(views(world, own).values(), own.key, RoutePolicy()))
    assert len(notes) == (2 if len(routers) == 2 else 0)
    for note, address in zip(notes, ("192.168.1.20", "2001:db8:1::7"), strict=False):
        used = walk(why(world, "one", address))[0][0]
        assert note.message.endswith(f"routes it into {used}")
        for mapped in re.findall(r"(10\.\d+\.\d+)\.0/24", note.hint):
            assert walk(why(world, "one", f"{mapped}.20"))[0][0] != used
        assert ("mapped subnet" in note.hint) == ("." in address)


def two_exits(policy: RoutePolicy) -> Meshes:
    world = Meshes("a")
    for label in ("oslo", "paris"):
        world.add(label, "a", RoutePolicy(behind=frozenset({DEFAULT_ROUTE})))
    world.add("user", "a", policy)
    world.settle()
    return world


def test_a_configured_exit_is_not_called_the_only_one() -> None:
    policy = RoutePolicy(general=MeshPolicy(accept_defaults=True, exit="paris"))
    world = two_exits(policy)
    _, row = reports(world, "user", policy).routes(None)["routes"]
    assert (row["via"], row["rule"]) == ("paris", "this node is set to use only this exit node")
    assert row["rule"] in str(why(world, "user", "2600::1", policy)["steps"])


def test_an_exit_that_gets_only_dns_queries_is_on_standby() -> None:
    policy = RoutePolicy(general=MeshPolicy(accept_defaults=True), shard_bits=0)
    world = two_exits(policy)
    routes = world.daemons["user"].routes
    mesh = world["a"].id
    (idle,) = {world.daemons[label].key for label in ("oslo", "paris")} - {route.via for route in routes[mesh].routes}
    routes[mesh] = replace(routes[mesh], routes=(*routes[mesh].routes, Route(IPv6Network(EXIT_DNS_IPS[1]), idle)))
    _, *rows = reports(world, "user", policy).routes(None)["routes"]
    assert sorted(row["state"] for row in rows) == ["chosen", "standby"]


@pytest.mark.parametrize(("first", "second"), [("gate", "spare"), ("spare", "gate")])
def test_the_note_on_a_mapped_subnet_names_the_router_in_use(first: str, second: str) -> None:
    world = Meshes("a")
    world.add("user", "a")
    policy = RoutePolicy(ipv4=True, shares=(Share(IPv4Network("192.168.1.0/24"), "office"),))
    for label in (first, second):
        world.add(label, "a", policy, grant(prefixes=("::ffff:192.168.1.0/120",)))
        world.settle()
    (note,) = why(world, "user", "192.168.1.20")["notes"]
    assert note.endswith(f"behind {first}")
