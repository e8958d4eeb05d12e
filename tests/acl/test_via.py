"""Rules that hold only at certain exit nodes."""

from ipaddress import ip_network

import pytest

from actors.control.reports.access.logged_connections import LogJudge
from smeg.acl.differences import differences
from smeg.acl.editing import with_rule
from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.entities import INTERNET_ENTITY, Entity, Kind
from smeg.acl.exit_access import allowed_exits, keys_of
from smeg.acl.owner_access import reached_by_owners
from smeg.acl.services import read_service
from smeg.acl.signed_rules import CheckedRules, check
from smeg.acl.targets import targets
from smeg.commands.connections import LoggedRow
from smeg.model.settings.owners import owner_tag
from smeg.model.settings.reaches import ReachItem
from smeg.util.replacing import replace
from tests.acl.entities import MESH, key, member
from tests.acl.questions import connection_check

ADA, SAM, PEER = member("ada", 1), member("sam", 2, "sales"), member("peer", 3)
OFFICE, CHEAP, SPARE = member("office", 4), member("cheap", 5, "public"), member("spare", 6, "public")
PHONE = Entity(
    Kind.DEVICE, "phone-key", "phone", (ip_network("fd53::7"),), PEER.via, tags=SAM.tags, has_default_route=True
)
ENTITIES = ADA, SAM, PEER, OFFICE, CHEAP, SPARE, PHONE, replace(INTERNET_ENTITY, via=OFFICE.via | CHEAP.via | SPARE.via)
SALES = "{from: tag:sales, to: internet, via: tag:public}"
STAFF = "{from: ada, to: internet, via: all}"


def checked(*rules: str, rest: str = "") -> CheckedRules:
    return check("allow:\n" + "".join(f"  - {rule}\n" for rule in rules) + rest, ENTITIES, {})


def admitted(node: str, *rules: str, onward: bool = False, port: str = "443/tcp") -> set[str]:
    """The sources that a member's filter forwards to the internet, or to another exit node."""
    result = checked(*rules)
    assert not result.mistakes
    found = targets(result.signed.access(ENTITIES), key(node), [MESH])
    target = next(each for each in found if each.is_onward) if onward else found[-1]
    return {each.name for each in (ADA, SAM, PHONE) if target.allows(each.real_prefix, read_service(port)[0])}


def test_an_exit_node_applies_only_the_rules_that_name_it() -> None:
    assert admitted("office", SALES, STAFF) == {"ada"}
    assert admitted("cheap", SALES, STAFF) == {"ada", "sam", "phone"}


def test_a_member_knows_its_exit_nodes() -> None:
    access = checked(SALES).signed.access(ENTITIES)
    assert keys_of(access, allowed_exits(access, ENTITIES.index(SAM))) == CHEAP.via | SPARE.via
    assert not allowed_exits(access, ENTITIES.index(ADA))


@pytest.mark.parametrize(("via", "passed"), [("office", {"ada"}), ("all", {"ada"}), ("spare", {"ada", "sam", "phone"})])
def test_a_chained_exit_node_forwards_only_what_its_own_exit_nodes_allow(via: str, passed: set[str]) -> None:
    assert admitted("cheap", SALES, STAFF, f"{{from: cheap, to: internet, via: {via}}}", onward=True) == passed


def test_a_chain_is_allowed_by_different_rules_for_the_ports_in_both() -> None:
    rules = SALES, "{from: cheap, to: internet, via: office}", "{from: sam, to: internet, via: office, ports: 443}"
    assert admitted("cheap", *rules, onward=True) == {"sam"}
    assert admitted("cheap", *rules, onward=True, port="80/tcp") == set()


@pytest.mark.parametrize(("via", "passed"), [("office", set()), ("all", set()), ("tag:public", {"phone"})])
def test_a_peer_forwards_only_the_devices_that_may_use_its_exit_nodes(via: str, passed: set[str]) -> None:
    assert admitted("peer", SALES, f"{{from: peer, to: internet, via: {via}}}") == passed


@pytest.mark.parametrize(
    ("rule", "error"),
    [
        ("{from: non-guests}", "without `via`"),
        ("{from: ada, to: [office, internet]}", "without `via`"),
        ("{from: ada, to: outside}", "without `via`"),
        ("{from: ada, via: office}", "`to: internet`"),
        ("{from: ada, to: [internet, sam], via: office}", "`to: internet`"),
        ("{from: ada, to: internet, via: []}", "empty list"),
        ("{from: ada, to: internet, via: ofice}", "did you mean office?"),
        ("{from: ada, to: internet, via: phone}", "cannot be an exit node"),
        ("{from: ada, to: internet, via: internet}", "cannot be an exit node"),
        ("{from: ada, to: internet, via: 192.168.1.0/24}", "cannot be an exit node"),
    ],
)
def test_mistakes_prevent_signing(rule: str, error: str) -> None:
    [(line, message)] = checked(SALES, rule, rest="groups: {outside: internet}").mistakes
    assert line == 3
    assert error in message


@pytest.mark.parametrize(
    ("via", "reach", "holds"),
    [("office", "no", True), ("office", "yes", False), ("tag:public", "yes", True), ("cheap", "no", False),
     ("all", "yes", False), ("all", "no", False), ("tag:nobody", "yes", False)],
)  # fmt: skip
def test_a_test_must_hold_at_each_exit_node_that_it_names(via: str, reach: str, holds: bool) -> None:
    result = checked(SALES, rest=f"tests: [{{from: tag:sales, to: internet, via: {via}, reach: {reach}}}]")
    assert (not result.mistakes) == holds


def changes(before: EffectiveRules, *after: str, entities: tuple[Entity, ...] = ENTITIES) -> list[str]:
    return list(map(str, differences(before, replace(before, signed=checked(*after).signed), entities)))


def test_a_preview_names_the_exit_nodes_at_which_access_changes() -> None:
    before = EffectiveRules(checked("{from: sam, to: internet, via: office}").signed)
    assert changes(before, "{from: sam, to: internet, via: tag:public}") == [
        "lost by sam: everything on internet via office",
        "gained by sam: everything on internet via cheap or spare",
    ]
    assert changes(before, "{from: sam, to: internet}") == [
        "gained by sam: everything on internet via any exit node but office"
    ]
    unlimited = EffectiveRules(checked("{from: ada, to: internet}").signed)
    assert changes(unlimited, STAFF) == []
    assert changes(unlimited, "{from: sam, to: internet, via: all}") == [
        "lost by ada: everything on internet",
        "gained by sam: everything on internet",
    ]


def test_a_reach_loses_the_internet_to_rules_with_via() -> None:
    owner = owner_tag("priya")
    guest = member("priya", 9, "guest", owner)
    before = EffectiveRules(
        checked("{from: ada, to: internet}").signed, True, {owner: frozenset([ReachItem("internet")])}
    )
    assert changes(before, STAFF, entities=(*ENTITIES, guest)) == ["lost by priya: everything on internet"]


def test_what_a_person_may_reach_names_the_exit_nodes() -> None:
    owned = replace(SAM, tags=SAM.tags | {owner_tag("sam")})
    access = checked(SALES).signed.access([owned if each == SAM else each for each in ENTITIES])
    assert [each.destinations for each in reached_by_owners(access)] == ["internet via cheap or spare"]


@pytest.mark.parametrize(("node", "result"), [("office", "denied"), ("cheap", "blocked")])
def test_a_log_is_judged_by_the_rules_of_its_exit_node(node: str, result: str) -> None:
    row = LoggedRow(source="fd53::2", destination="", protocol="", port=0, outcome="failed", age=1)
    [judged] = LogJudge(checked(SALES).signed.access(ENTITIES), key(node)).named([row])
    assert judged["result"] == result


def test_why_lists_the_exit_nodes_and_knows_that_a_peer_may_refuse_its_device() -> None:
    rules = EffectiveRules(checked(SALES, "{from: peer, to: internet, via: all}").signed)
    why = connection_check(rules, ENTITIES, "id", {"id": "work"})
    assert why.answer("sam", "internet", "")["notes"] == ["allowed exit nodes: cheap, spare"]
    refused = why.answer("phone", "internet", "")
    assert not refused["allowed"]
    assert "its peer peer may use an exit node" in refused["reason"]


def test_a_draft_gets_via_all_only_beside_another_via() -> None:
    plain, _ = with_rule("allow: []", "ada", "internet", (), "all")
    assert "via" not in plain
    limited, _ = with_rule("allow: []", "ada", "internet", (), "office")
    assert with_rule(limited, "ada", "internet", (), "all")[0] == f"{limited}  - {STAFF}\n"
