"""Commands show what is bound to a key under its present name, or as gone."""

import pytest

from tests.access.company import Company

pytestmark = pytest.mark.slow


@pytest.fixture
def office():
    """Priya's phone may reach host2, which the rules, a record and a service also name."""
    world = Company(hosts=3)
    admin, old, new = world.hosts
    world.hire(old)
    world.hire(new)
    admin.does("rules", "apply", "-", "--yes", input="allow: [{from: host2, ports: 1}, {from: user:alex, ports: 2}]")
    admin.does("name", "add", "wiki", "host2")
    admin.do("add-service-address", name="git", providers=["host2"], ports=["22"])
    admin.does("device", "add", "phone", "--public-key", admin.new_key(), "--owner", "priya", "--reach", "host2:80")
    old.rename("archive")
    new.rename("host2")
    return admin, old, new


def reach(admin):
    (priya,) = admin.shows("owners")["owners"]
    return priya["reach"], priya["gone_reach"]


def states(admin):
    return {(each["use"], each["subject"]): each["state"] for each in admin.shows("rules", "status")["stale"]}


def test_a_reach_has_the_present_names_and_a_namesake_is_another_item(office):
    admin, _, _ = office
    assert reach(admin) == (["archive:80"], [])
    assert admin.does("grant", "--owner", "priya", "--reach", "host2:80")["reach"] == ["archive:80", "host2:80"]
    assert admin.does("revoke", "--owner", "priya", "--reach", "host2:80")["reach"] == ["archive:80"]


def test_evict_and_the_status_of_the_rules_name_all_that_was_bound_to_a_machine(office):
    admin, _, _ = office
    assert states(admin) == {("rules", "host2"): "renamed", ("rules", "user:alex"): "unused"}
    warnings = admin.does("evict", "archive", "--yes")["warnings"]
    assert [each["code"] for each in warnings] == ["stale-rules", "stale-reach", "stale-name", "stale-name"]
    assert warnings[1]["hint"].endswith("--owner priya --reach archive:80`")
    assert [use for (use, _), state in states(admin).items() if state == "gone"] == [
        "rules",
        "reach",
        "record",
        "service",
    ]
    assert reach(admin) == (["host2:80"], ["host2:80"])
    assert "--rebind host2" in admin.cli("rules", "status").output


def test_undo_takes_back_a_rebinding(office):
    admin, old, new = office
    admin.does("rules", "apply", "-", "--rebind", "host2", input=admin.shows("rules", "show")["text"])
    assert [admin.open_ports(each.view.address, [1]) for each in (old, new)] == [set(), {1}]
    admin.does("rules", "undo", "--yes")
    assert [admin.open_ports(each.view.address, [1]) for each in (old, new)] == [{1}, set()]
    assert (
        "did you mean user:alex"
        in admin.refuses("rules", "check", "-", "--rebind", "alex", input="allow: [{from: user:alex}]")["hint"]
    )


def test_the_next_person_with_a_name_is_another_and_only_json_shows_ids(office):
    admin, _, _ = office
    admin.does("grant", "host2", "--owner", "alex")
    admin.does("evict-owner", "alex", "--yes")
    phone = admin.does("device", "add", "tablet", "--public-key", admin.new_key(), "--owner", "alex")["address"]
    assert admin.open_ports(phone, [2]) == set()
    refusal = admin.cli("why", "user:alex", "host1", "--port", "2").output
    assert refusal.startswith("refused: tablet")
    assert "--rebind user:alex" in refusal
    commands = "owners", "members --all", "device list", "rules status", "rules show", "history", "why user:alex host1"
    assert [each for each in commands if "user--" in admin.cli(*each.split()).output] == []

    returned = admin.does("device", "add", "old", "--public-key", admin.new_key(), "--owner", "alex--person1")[
        "address"
    ]
    assert admin.open_ports(returned, [2]) == {2}
    assert "alex--person1" in admin.refuses("invite", "--owner", "alex")["hint"]
    assert "user--" not in admin.cli("owners").output
    assert "--owner alex--person2" not in admin.cli("status").output, "an eviction may still be under way"
    admin.world.run(61)
    assert "--owner alex--person2" in admin.cli("status").output


def test_evict_says_that_a_persons_rules_outlast_her_last_machine(office):
    admin, _, _ = office
    admin.does("grant", "host2", "--owner", "alex")
    admin.does("device", "add", "tablet", "--public-key", admin.new_key(), "--owner", "alex")
    warned = ["evict-owner demo alex" in str(admin.does("evict", each, "--yes")) for each in ("host2", "tablet")]
    assert warned == [False, True]


def test_a_person_whose_last_machine_was_evicted_can_still_be_evicted(office):
    admin, _, _ = office
    admin.does("grant", "host2", "--owner", "alex")
    admin.does("evict", "host2", "--yes")
    assert "evict-owner demo alex" in admin.cli("rules", "status").output
    assert [admin.does("evict-owner", "alex", "--yes")["changed"] for _ in range(2)] == [True, False]
    phone = admin.does("device", "add", "tablet", "--public-key", admin.new_key(), "--owner", "alex")["address"]
    assert admin.open_ports(phone, [2]) == set()
    assert admin.refuses("evict-owner", "alec", "--yes")["code"] == "unknown-owner"


def test_why_says_that_the_rules_mean_an_earlier_device(office):
    admin, _, _ = office
    admin.does("device", "add", "tablet", "--public-key", admin.new_key())
    admin.does("rules", "apply", "-", "--yes", input="allow: [{from: tablet, to: archive}]")

    def notes():
        return admin.dashboard.rules("demo", admin.runtime.wall()).why("tablet", "archive", "80")["notes"]

    assert notes() == []
    admin.does("device", "remove", "tablet")
    admin.does("device", "add", "tablet", "--public-key", admin.new_key())
    assert "--rebind tablet" in notes()[0]
