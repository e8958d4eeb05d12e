"""`why NAME` answers what its user asks: whether the rules are in the way, and where any name's packets go."""

from ipaddress import ip_address

import pytest

from tests.access.company import Company

pytestmark = pytest.mark.slow

PUBLIC = {"www.example.org": ("203.0.113.7",), "dual.example.org": ("2001:db8::7", "203.0.113.7")}


@pytest.fixture
def admin():
    """The admin of a mesh without rules, in which `web` provides `wiki`."""
    world = Company(2)
    admin, web = world.hosts
    web.reset("web")
    world.hire(web)
    admin.does("rules", "remove")
    admin.do("add-service-address", name="wiki", providers=["web"], ports=["80"])
    world.run(3)
    return admin


@pytest.fixture
def looked_up(monkeypatch):
    """The names that the host's resolver was asked for. It knows `PUBLIC`."""
    names = []

    def addresses_of(name):
        names.append(name)
        return tuple(map(ip_address, PUBLIC.get(name, ())))

    monkeypatch.setattr("smeg.client.outside_names.addresses_of", addresses_of)
    return names


@pytest.mark.parametrize(
    ("rule", "is_blamed"), [(None, False), ("{from: all, to: web, ports: 22}", False), ("{from: web}", True)]
)
def test_the_rules_are_blamed_if_they_deny_everything(admin, rule, is_blamed):
    if rule:
        admin.do("rules-apply", text=f"allow: [{rule}]")
        admin.world.run(2)
    denial = f"block all connections from {admin.name} to web"
    assert (denial in " ".join(admin.cli("why", "web").stdout.split())) is is_blamed
    assert (denial in str(admin.shows("why", "web")["notes"])) is is_blamed


def test_a_service_is_traced_by_its_name(admin):
    address = admin.view.facts.settings.service_addresses["wiki"].address
    assert admin.shows("why", "wiki")["destination"] == str(address)


def test_a_public_name_is_traced_to_its_first_address_and_the_other_ip_version_is_named(admin, looked_up):
    assert admin.shows("why", "www.example.org")["destination"] == "203.0.113.7"
    dual = admin.shows("why", "dual.example.org")
    assert dual["destination"] == "2001:db8::7"
    assert "`smeg-cli why 203.0.113.7`" in str(dual["notes"])


def test_the_rules_are_checked_for_a_public_name(admin, looked_up, monkeypatch):
    monkeypatch.setitem(PUBLIC, "web.example.org", (admin.shows("why", "web")["destination"],))
    assert admin.shows("why", admin.name, "web.example.org")["to"] == "web"


def test_only_a_domain_name_that_no_mesh_knows_goes_to_the_resolver(admin, looked_up):
    admin.shows("why", f"web.{admin.view.name}.smeg")
    assert "did you mean web?" in admin.refuses("why", "webb")["hint"]
    error = admin.refuses("why", "nowhere.example.org")
    assert (error["code"], "resolver" in error["message"]) == ("unknown-node", True)
    assert looked_up == ["nowhere.example.org"]
