"""`why SOURCE DESTINATION` gives one verdict from the rules, the states of both ends, and a device's routes."""

import pytest

from tests.access.company import Company

pytestmark = pytest.mark.slow

RULES = "groups: {servers: [web, db]}\nallow: [{from: all, to: web, ports: 80}, {from: all, to: wiki}]"


@pytest.fixture
def admin():
    """The admin of a mesh with `web`, which provides `wiki`, and `db`."""
    world = Company(3)
    admin, *others = world.hosts
    for host, name in zip(others, ("web", "db"), strict=True):
        host.reset(name)
        world.hire(host)
    admin.do("add-service-address", name="wiki", providers=["web"], ports=["80"])
    world.run(3)
    admin.do("rules-apply", text=RULES)
    world.run(3)
    return admin


def said(host, *argv):
    return " ".join(host.cli("why", *argv).output.split())


def test_only_a_path_that_was_seen_is_described(admin):
    assert "db may reach 80 there note: the path was not checked" in said(admin, "db", "web")
    assert "the path from this host to web is direct" in said(admin, admin.name, "web")
    assert "the path from db to web is direct" in said(admin, "--on", "db", "wiki", "--port", "80")
    assert admin.shows("why", "--on", "db", "web", "--port", "22")["access"]["verdict"] == "refused"


def test_a_group_has_a_verdict_for_each_machine(admin):
    answer = admin.shows("why", admin.name, "servers", "--port", "80")
    assert [each["verdict"] for each in answer["explanations"]] == ["refused", "allowed"]
    assert (answer["verdict"], answer["to"]) == ("refused", "db")


def test_an_offline_end_blocks_what_the_rules_allow(admin):
    admin.world.hosts[1].kill()
    admin.world.run(120)
    answer = admin.shows("why", "db", "web")
    assert (answer["allowed"], answer["verdict"], answer["blocked"]) == (True, "blocked", "web is offline")
    assert said(admin, "db", "wiki").startswith("blocked: db to wiki, because web, the provider of wiki, is offline")
    assert admin.shows("why", "web", "db")["verdict"] == "refused"


def test_a_device_needs_a_route_in_its_file(admin):
    admin.does("rules", "remove")
    admin.add_device("phone")
    assert "the file of phone has no route to the internet" in said(admin, "phone", "internet")
    assert "no route" not in said(admin, "phone", "web")


def test_a_port_without_a_protocol_is_not_allowed_by_udp_alone():
    world = Company(hosts=2)
    admin, member = world.hosts
    world.hire(member)
    admin.do("rules-apply", text="allow: [{from: host2, ports: [22/udp, 53/udp]}]")
    verdicts = [admin.cli("why", "host2", "host1", "--port", port).stdout for port in ("22", "22/udp", "53")]
    assert [each.partition(":")[0] for each in verdicts] == ["refused", "allowed", "allowed"]
