"""Admins grant, revoke and end a person's reach, which is a signed setting."""

from ipaddress import ip_network

import pytest

from smeg.documents.addresses import overlay_prefix
from smeg.model.settings.reaches import MAX_ITEMS
from tests.access.company import Company
from tests.mesh.admins_world import MESH, AdminsWorld

pytestmark = pytest.mark.slow

GRANT = "grant", "--owner", "priya", "--reach"
REVOKE = "revoke", "--owner", "priya", "--reach"


@pytest.fixture
def world():
    """Two admins, of which the second is called `nas`, and Priya's `phone`, which is a guest. There are no rules."""
    world = Company(2)
    ann, nas = world.hosts
    nas.reset("nas")
    world.hire(nas)
    ann.does("admin", "add", "nas")
    ann.does("rules", "remove")
    ann.does("grant", ann.add_device("phone"), "--owner", "priya", "--tag", "guest")
    return world


def reach_on(host):
    return {row["name"]: row["reach"] for row in host.shows("owners")["owners"]}.get("priya")


def items_on(host):
    return host.view.facts.settings.reaches.get("user--priya", frozenset())


def findings(host):
    status = host.dashboard.status(None, host.runtime.now())
    return {row["code"]: row["message"] for kind in ("problems", "notes") for row in status[kind]}


def codes(answer):
    return [each["code"] for each in answer["warnings"]]


@pytest.mark.also_quick
def test_a_reach_is_granted_and_revoked_item_by_item_and_leaves_the_rules_alone(world):
    ann, nas = world.hosts
    rules = ann.view.facts.settings.rules.highest_number
    assert ann.does(*GRANT, "nas:22/tcp,8080", "--reach", "internet")["reach"] == ["internet", "nas:8080", "nas:ssh"]
    assert not ann.does("grant", MESH, "--owner", "priya", "--reach", "nas:ssh")["changed"]
    assert "the reach of priya: internet, nas:8080" in nas.cli(*REVOKE, "nas:ssh").output
    world.run(2)

    lacking = ann.does(*REVOKE, "nas:ssh")
    assert (lacking["changed"], codes(lacking)) == (False, ["not-in-reach"])
    assert "only a part of internet" in ann.refuses(*REVOKE, "internet:https")["message"]
    assert ann.does(*REVOKE, "nas")["reach"] == reach_on(nas) == ["internet"]
    assert ann.view.facts.settings.rules.highest_number == rules
    changes = [each for each in nas.shows("history")["entries"] if each["what"] == "reach-changed"]
    assert [changes[-1][each] for each in ("subject", "summary", "detail")] == ["priya", "internet", "priya: internet"]


def test_each_kind_of_destination_is_shown_as_revoke_takes_it(world):
    ann, _ = world.hosts
    ann.do("rules-apply", text="groups: {files: [nas]}\nallow: [{from: non-guests}]")
    names = ["10.1.0.0/24:dns", "[fd12::/64]:ssh", "all", "files", "nas", "phone", "site:lab", "tag:web:80", "user:ada"]
    options = [word for name in names for word in ("--reach", name)]
    assert ann.does("grant", "--owner", "priya", *options)["reach"] == names
    assert {each.destination for each in items_on(ann) if each.ids} == {"nas", "phone"}
    assert ann.does("revoke", "--owner", "priya", *options)["reach"] == []


def test_another_mesh_is_bound_to_its_prefix(world):
    ann, _ = world.hosts
    ann.ask("new-mesh", name="lab")
    world.run(2)
    ann.does("grant", MESH, "--owner", "priya", "--reach", "mesh:lab")
    ((prefix,),) = (each.ids for each in items_on(ann))
    assert ip_network(prefix) == overlay_prefix(ann.dashboard.find("lab").id)


def test_revoke_takes_no_more_items_than_a_reach_can_have(world):
    ann, _ = world.hosts
    ports = [str(port) for port in range(1, MAX_ITEMS + 2)]
    full = "nas:" + ",".join(ports[:MAX_ITEMS])
    ann.does(*GRANT, full)
    for texts in (["nas:" + ",".join(ports)], [f"nas:{port}" for port in ports]):
        further = [word for text in texts[1:] for word in ("--reach", text)]
        assert f"can have {MAX_ITEMS} items" in ann.refuses(*REVOKE, texts[0], *further)["message"]
    assert ann.does(*REVOKE, full)["reach"] == []


def test_mistakes_change_nothing(world):
    ann, _ = world.hosts
    assert "did you mean nas?" in ann.refuses(*GRANT, "internet", "--reach", "nass")["message"]
    assert ann.refuses(*GRANT, "mesh:nowhere")["code"] == "bad-rules"
    assert ann.refuses(*GRANT, "nas:" + ",".join(map(str, range(1, MAX_ITEMS + 2))))["code"] == "bad-argument"
    assert ann.cli("grant", MESH, "phone", "--owner", "priya", "--reach", "nas").exit_code == 2
    assert ann.cli("grant", "--reach", "nas").exit_code == 2
    assert reach_on(ann) == []

    assert ann.refuses("grant", "--owner", "bo", "--reach", "nas")["code"] == "unknown-owner"
    ann.does("grant", "nas", "--owner", "bo")
    assert ann.refuses("grant", "--owner", "bo", "--reach", "nas")["code"] == "not-a-guest"


def test_the_refusal_of_a_dns_record_names_its_target(world):
    ann, _ = world.hosts
    ann.does("name", "add", "wiki", "nas")
    assert ann.refuses(*GRANT, "wiki:80")["hint"].endswith("wiki is a DNS record, so give its member nas")


@pytest.mark.parametrize("name", ["user", "tag", "site", "mesh"])
def test_a_port_of_a_machine_that_is_called_like_a_keyword_needs_brackets(world, name):
    ann, _ = world.hosts
    ann.add_device(name)
    item = f"[{name}]:8000"
    assert item in ann.refuses(*GRANT, f"{name}:8000")["hint"]
    assert ann.does(*GRANT, item)["reach"] == [item]
    assert ann.does(*REVOKE, item)["reach"] == []


def test_of_two_admins_changes_additions_add_up_and_a_removal_wins(world):
    ann, nas = world.hosts
    ann.does(*GRANT, "nas:ssh")
    world.cut_off(ann)
    ann.does(*REVOKE, "nas:ssh")
    ann.does(*GRANT, "nas:http")
    nas.does(*REVOKE, "nas:ssh")
    nas.does(*GRANT, "nas:ssh,smb")
    AdminsWorld.heal(world)
    assert reach_on(ann) == reach_on(nas) == ["nas:http", "nas:smb"]
    assert findings(ann)["reach-conflict"].endswith("nas:ssh for priya")
    ann.does(*REVOKE, "nas:ssh")
    assert "reach-conflict" not in findings(ann)


def test_a_renewed_device_stays_in_a_reach_unless_that_was_revoked_meanwhile(world):
    ann, nas = world.hosts
    ann.add_device("printer")
    ann.does(*GRANT, "printer:ipp,http")
    world.cut_off(ann)
    nas.does(*REVOKE, "printer:http")
    key = ann.new_key()
    ann.does("device", "renew", "printer", "--public-key", key)
    AdminsWorld.heal(world)
    assert [(str(each), each.ids) for each in items_on(nas)] == [("printer:ipp", (key,))]


def test_the_eviction_of_a_guest_ends_a_reach_that_another_admin_grants_meanwhile(world):
    ann, nas = world.hosts
    world.cut_off(ann)
    ann.does("evict-owner", "priya", "--yes")
    nas.does(*GRANT, "all")
    AdminsWorld.heal(world)
    assert items_on(ann) == items_on(nas) == set()


@pytest.mark.parametrize("commands", [["evict-owner priya"], ["evict phone", "evict-owner priya"], ["evict phone"]])
def test_only_evict_owner_ends_her_reach(world, commands):
    ann, nas = world.hosts
    ann.does(*GRANT, "nas")
    for command in commands:
        ann.does(*command.split(), "--yes")
    assert reach_on(nas) == (None if "evict-owner priya" in commands else ["nas"])
    ann.does("grant", ann.add_device("tablet"), "--owner", "priya", "--tag", "guest")
    assert reach_on(nas) == ([] if "evict-owner priya" in commands else ["nas"])


@pytest.mark.parametrize(
    ("changes", "has_journal", "warning", "reach"),
    [
        ([(*GRANT, "all")], False, [], ["nas:http", "nas:ssh"]),
        ([(*REVOKE, "nas:ssh")], True, ["access-restored"], ["nas:http", "nas:ssh"]),
        ([(*GRANT, "all"), (*GRANT, "internet")], True, [], ["nas:http", "nas:ssh"]),
        ([(*GRANT, "all"), (*GRANT, "internet")], False, ["value-lost"], ["nas:http"]),
    ],
)
def test_an_undo_of_an_admins_changes_widens_no_reach_in_silence(world, changes, has_journal, warning, reach):
    ann, stolen = world.hosts
    ann.does(*GRANT, "nas:http,smb")
    stolen.does(*REVOKE, "nas:smb")
    stolen.does(*GRANT, "nas:ssh")
    world.run(300)
    for change in changes:
        stolen.does(*change)
    if not has_journal:
        ann.disk.lose_journal()
    removal = ann.does("admin", "remove", "nas", "--undo", "250s", "--yes")
    assert [each["code"] for each in removal["warnings"] if "reach" in each["message"]] == warning
    assert reach_on(ann) == reach
