"""From a member's connection log to the rows that an admin sees, and to those that new rules would break."""

from ipaddress import IPv4Network
from typing import Any

import pytest
from fastapi import Request

from actors.control.reports.access.log_pages import log_page
from actors.control.reports.access.logged_connections import LogJudge
from actors.control.reports.queries import QUERIES, Query
from scenarios.simulated.simulation import World
from smeg.acl.entities import Entity, Kind, known_entities
from smeg.acl.signed_rules import NO_RULES, check
from smeg.api.rules import diff_rules
from smeg.client.connections import breakage, connections_of
from smeg.commands.catalogue import find
from smeg.commands.checking import validate_arguments
from smeg.commands.connections import CONNECTIONS, LoggedRow
from smeg.commands.declaration import Call
from smeg.commands.rules import RULES_CHECK
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError, SmegError
from smeg.model.host_setup.connection_log import Attempt, ConnectionLog
from tests.budgets.calls import calls_by_module
from tests.budgets.judging import check as check_budgets
from tests.mesh.worlds import UntracedWorld, quick_mesh

RULES = "allow: [{from: host1}, {from: host3, to: host2, ports: [%s]}]"


class Desk:
    """The admin `host1`. Each other member has the log in `logs`, or is offline: the simulator has no nftables."""

    def __init__(self, world: World) -> None:
        self.admin = world.hosts[0]
        self.logs: dict[str, ConnectionLog] = {}
        view = self.admin.dashboard.find("demo")
        self.names = {node_id(key): member.record.name for key, member in view.table.items()}
        hosts = (each for each in known_entities(view.facts) if each.networks)
        self.addresses = {each.name: [str(net.network_address) for net in each.networks] for each in hosts}

    def ask(self, call: Call[Any], /) -> Any:
        command = find(call.name, call.arguments)
        arguments = validate_arguments(command, call.arguments)
        if call.name != "ask-peer":
            return QUERIES[command](Query(self.admin.dashboard, 0.0, self.admin.runtime.wall()), arguments)
        log = self.logs.get(self.names.get(arguments["node"], arguments["node"]))
        if log is None:
            raise LocalError("peer-offline", "it is offline")
        return {"result": log_page(log, validate_arguments(CONNECTIONS, arguments["arguments"]))}

    def attempt(
        self, source: str, port: int, outcome: Any = "passed", age: int = 5, to: str = "host2", family: int = 0
    ):
        return Attempt(self.addresses[source][family], self.addresses[to][family], "tcp", port, outcome, age)

    def rows(self, **filters: Any) -> list[tuple[object, ...]]:
        return [tuple(row.values()) for row in connections_of(self.ask, "demo", "host2", **filters)["connections"]]


@pytest.fixture(scope="module")
def world() -> World:
    world = UntracedWorld(38, 3)
    world.start()
    world.form()
    world.hosts[0].ask("set-ipv4", mesh="demo", range="10.20.0.0/16")
    world.hosts[0].ask("rules-apply", mesh="demo", text=RULES % "80, 81, 82")
    world.run(10.0)
    return world


@pytest.fixture
def desk(world: World) -> Desk:
    return Desk(world)


def test_rows_are_named_judged_and_merged_across_address_families(desk: Desk) -> None:
    attempts = (
        desk.attempt("host3", 80, age=9),
        desk.attempt("host3", 80, age=3, family=1),
        desk.attempt("host3", 81, "unknown"),
        desk.attempt("host3", 82, "failed"),
        desk.attempt("host3", 5432, "failed", family=1),
        Attempt(desk.addresses["host3"][0], "", "", 0, "passed", 1),
        Attempt("192.0.2.7", desk.addresses["host2"][1], "udp", 53, "failed", 2),
    )
    desk.logs["host2"] = ConnectionLog(attempts)
    assert desk.rows() == [
        ("192.0.2.7", "host2", "53/udp", "denied", 2),
        ("host3", "elsewhere", "", "allowed", 1),
        ("host3", "host2", "80/tcp", "allowed", 3),
        ("host3", "host2", "81/tcp", "unknown", 5),
        ("host3", "host2", "82/tcp", "blocked", 5),
        ("host3", "host2", "5432/tcp", "denied", 5),
    ]


def test_a_member_can_plant_no_text_and_no_row_about_another_machine(desk: Desk) -> None:
    own = desk.addresses["host2"][0]
    attempts = (
        desk.attempt("host3", 22, to="host1"),
        desk.attempt("host3", 70000),
        Attempt(own, "198.51.100.1", "tcp", 443, "passed", 1),
        Attempt("run this", own, "tcp", 22, "passed", 1),
        Attempt("fe80::1%run-this", own, "tcp", 22, "passed", -1),
    )
    desk.logs["host2"] = ConnectionLog(attempts, incomplete=("run this", desk.addresses["host3"][1]))
    assert desk.rows() == [("fe80::1", "host2", "22/tcp", "allowed", 0)]
    assert connections_of(desk.ask, "demo", "host2")["incomplete"] == ["host3"]


@pytest.mark.parametrize("count", [0, 250, 251, pytest.param(2300, marks=pytest.mark.slow)])
def test_all_pages_arrive_and_the_filters_apply_before_paging(desk: Desk, count: int) -> None:
    scan = (desk.attempt("host3", 1000 + each, "failed", family=each % 2) for each in range(count))
    desk.logs["host2"] = ConnectionLog((desk.attempt("host1", 22), *scan, desk.attempt("host1", 23, family=1)))
    assert len(desk.rows()) == count + 2
    assert len(desk.rows(denied=True)) == count
    assert [row[2] for row in desk.rows(source="host1")] == ["22/tcp", "23/tcp"]
    assert [row[2] for row in desk.rows(source=desk.addresses["host1"][1])] == ["22/tcp", "23/tcp"]
    assert [row[2] for row in desk.rows(source="10.20.0.0/16")][:1] == ["23/tcp"]


@pytest.mark.parametrize("reason", ["off", "userspace", "no-nftables", "failed", "starting"])
def test_a_member_without_a_log_is_an_error_and_no_empty_list(desk: Desk, reason: Any) -> None:
    desk.logs["host2"] = ConnectionLog(not_recorded=reason)
    with pytest.raises(SmegError, match="connections to host2 are not recorded"):
        desk.rows()


def breakage_by(desk: Desk, text: str) -> Any:
    return breakage(desk.ask, "demo", text, desk.ask(RULES_CHECK({"mesh": "demo", "text": text}))["affected"])


def test_only_what_has_passed_and_is_about_to_be_forbidden_would_break(desk: Desk) -> None:
    ports = ((80, "passed"), (81, "passed"), (81, "failed"), (82, "unknown"), (83, "passed"))
    desk.logs["host2"] = ConnectionLog(tuple(desk.attempt("host3", *each) for each in ports), covers=60)
    found = breakage_by(desk, RULES % "80")
    assert [row["port"] for row in found["would_break"]] == ["81/tcp"]
    assert [row["port"] for row in found["may_break"]] == ["82/tcp"]
    assert (found["covers"], found["not_checked"]) == (60, [])


def test_a_former_address_of_an_open_mesh_breaks_nothing(desk: Desk) -> None:
    entities = known_entities(desk.admin.dashboard.find("demo").facts)
    closed = check("allow: []", entities, {}).signed
    current, proposed = (LogJudge(rules.access(entities), desk.admin.key) for rules in (NO_RULES, closed))
    own = desk.addresses["host1"][1]
    rows = [
        LoggedRow(source=source, destination=own, protocol="tcp", port=22, outcome="passed", age=1)
        for source in ("10.20.0.99", desk.addresses["host2"][1])
    ]
    assert [row["from"] for row in current.broken_by(proposed, rows)] == ["host2"]


def test_members_without_an_answer_or_a_log_are_named_and_a_gain_asks_nobody(desk: Desk) -> None:
    desk.logs["host2"] = ConnectionLog(not_recorded="off")
    found = breakage_by(desk, "allow: [{from: host2, to: host1}]")
    assert {each["name"]: each["reason"] for each in found["not_checked"]} == {
        "host2": "not-recorded",
        "host3": "offline",
    }
    assert found["covers"] is None
    assert breakage_by(desk, RULES % "80-90")["not_checked"] == []


@pytest.mark.parametrize(
    ("remaining", "broken"),
    [
        ("{from: bo, to: [internet, 192.168.1.0/24]}", []),
        ("{from: bo, to: [internet, 192.168.1.5], ports: 443}", [("internet", "unknown"), ("192.168.1.5", "allowed")]),
        ("{from: bo, to: 192.168.1.5}", [("internet", "allowed")]),
    ],
)
def test_subnets_and_the_internet_break_too(remaining: str, broken: list[tuple[str, str]]) -> None:
    router, bo = NodeKey(b"r" * 32), NodeKey(b"b" * 32)
    entities = (
        Entity(Kind.MEMBER, "b", "bo", (IPv4Network("10.20.0.2"),), frozenset([bo]), both_ways=True),
        Entity(Kind.NETWORK, "lan", "lan", (IPv4Network("192.168.1.0/24"),), frozenset([router])),
        Entity(Kind.INTERNET, "internet", "internet", via=frozenset([router])),
    )
    rows = [
        LoggedRow(source="10.20.0.2", destination="", protocol="", port=0, outcome="passed", age=1),
        LoggedRow(source="10.20.0.2", destination="192.168.1.5", protocol="tcp", port=631, outcome="passed", age=1),
    ]
    proposal = check(f"allow: [{remaining}]", entities, {}, NO_RULES)
    assert not proposal.mistakes
    current, proposed = (LogJudge(rules.access(entities), router) for rules in (NO_RULES, proposal.signed))
    assert [(row["to"], row["result"]) for row in current.broken_by(proposed, rows)] == broken


@pytest.mark.parametrize(("source", "meant"), [("192.168.7.5/24", "192.168.7.0/24"), ("fd00::5/64", "fd00::/64")])
def test_a_source_with_host_bits_is_refused_for_that_reason(desk: Desk, source: str, meant: str) -> None:
    with pytest.raises(SmegError, match="has host bits") as refusal:
        desk.rows(source=source)
    assert meant in refusal.value.problem.hint


def test_the_calls_for_a_log_in_which_each_source_has_passed_and_failed(desk: Desk) -> None:
    own = desk.addresses["host2"][1]
    ends = ((80, "passed"), (81, "failed"))
    attempts = (Attempt(f"192.0.2.{host}", own, "tcp", *end, 5) for host in range(100) for end in ends)
    desk.logs["host2"] = ConnectionLog(tuple(attempts))
    assert len(desk.rows()) == 200
    check_budgets({"calls-for-200-logged-connections": calls_by_module(desk.rows)}, headroom=0.05)


@pytest.mark.slow
def test_the_api_names_a_connection_that_was_just_used():
    world = quick_mesh(1, 3)
    world.run(5.0)
    desk = Desk(world)
    desk.logs["host2"] = ConnectionLog((desk.attempt("host3", 80), desk.attempt("host3", 81)), covers=60)
    request = Request({"type": "http", "client": ("127.0.0.1", 40000), "server": ("127.0.0.1", 51880)})
    answer = diff_rules(desk, {"mesh": "demo", "text": "allow: [{from: host3, to: host2, ports: 80}]"}, request)
    broken = [each["text"] for each in answer["remarks"] if each["label"] == "would break"]
    assert broken == ["host3 to host2 81/tcp, last used 5s ago"]
