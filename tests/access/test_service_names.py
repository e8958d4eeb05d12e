"""Admins give and see a service by its name, and the audit log dates only what has changed."""

import pytest

from smeg.model.settings.owners import owner_tag
from smeg.model.settings.reaches import as_texts
from tests.access.company import Company

pytestmark = pytest.mark.slow


@pytest.fixture
def admin():
    """The admin of a mesh without rules, in which `web` provides `wiki`."""
    world = Company(2)
    admin, web = world.hosts
    web.reset("web")
    world.hire(web)
    admin.does("rules", "remove")
    serve(admin, "wiki")
    return admin


def serve(admin, name):
    admin.do("add-service-address", name=name, providers=["web"], ports=["80"])
    admin.world.run(3)


def reach(admin):
    admin.world.run(2)
    return as_texts(admin.view.facts.settings.reaches.get(owner_tag("priya"), ()))


def test_rules_take_the_name_and_previews_and_verdicts_show_it(admin, tmp_path):
    file = tmp_path / "rules.yaml"
    file.write_text(f"allow: [{{from: all, to: [{admin.name}, web, internet]}}]")
    assert [change["to"] for change in admin.shows("rules", "diff", str(file))["changes"]] == ["wiki"]

    admin.do("rules-apply", text="allow: [{from: all, to: wiki}]")
    admin.world.run(2)
    assert "to: site:wiki" in admin.shows("rules", "show")["text"]
    address = admin.view.facts.settings.service_addresses["wiki"].address
    for destination in ("wiki", "site:wiki", str(address)):
        verdict = admin.shows("why", admin.name, destination)
        assert (verdict["to"], verdict["allowed"]) == ("wiki", True)


@pytest.mark.parametrize(
    ("ports", "allowed", "reached"), [(None, True, "icmp, 80"), ("1-100", True, "80"), ("22", False, "nothing")]
)
def test_only_the_served_ports_count_as_reached(admin, ports, allowed, reached):
    if ports:
        admin.do("rules-apply", text=f"allow: [{{from: all, to: wiki, ports: {ports}}}]")
        admin.world.run(2)
    verdict = admin.shows("why", admin.name, "wiki")
    assert (verdict["allowed"], verdict["services"]) == (allowed, reached)


def test_a_reach_is_granted_and_revoked_by_the_name(admin):
    admin.does("invite", "--member", "--owner", "priya", "--reach", "wiki:80")
    assert reach(admin) == ["site:wiki:80"]
    admin.does("revoke", "--owner", "priya", "--reach", "wiki")
    assert reach(admin) == []


def test_changes_of_other_names_do_not_redate_a_service_or_a_split_dns_domain(admin):
    def entries():
        rows = admin.do("history")["entries"]
        return {(row["at"], row["detail"]) for row in rows if row["detail"].startswith(("wiki ", "office.lan "))}

    admin.do("forward-domain", domain="office.lan", target="web:5353")
    admin.world.run(3)
    before = entries()
    assert len(before) == 4
    for number in range(4):
        serve(admin, f"other{number}")
        admin.do("forward-domain", domain=f"other{number}.lan", target="web:5353")
    assert entries() == before
