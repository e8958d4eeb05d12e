"""`show`, `ip`, `ping` and `why` find members, devices and DNS records in the same way."""

from typing import Any

import pytest

from actors.control.reports.details import describe_host_or_record
from actors.control.reports.queries import QUERIES, Query
from scenarios.simulated.simulation import Host
from smeg.cli.monitoring.details import show_details
from smeg.commands.rules import ALLOWED
from smeg.documents.addresses import node_id
from smeg.documents.keys import wireguard_text
from smeg.errors import LocalError
from smeg.util.replacing import replace
from tests.mesh.worlds import formed_mesh


@pytest.fixture(scope="module")
def hosts() -> list[Host]:
    world = formed_mesh(2)
    admin, other = world.hosts
    other.ask("add-device", mesh="demo", name="phone", wireguard=wireguard_text(b"p" * 32))
    for name in ("wiki", "*.apps.demo.smeg", "git.example.org"):
        admin.ask("add-name", mesh="demo", name=name, target=other.name)
    admin.ask("add-name", mesh="demo", name=f"*.{other.name}.demo.smeg", target=admin.name)
    admin.ask("forward-domain", mesh="demo", domain="office.lan", target=other.name)
    world.run(3)
    return world.hosts


def show(host: Host, text: str | None) -> Any:
    return describe_host_or_record(host.dashboard, text, None, 0.0, host.runtime.wall())


@pytest.mark.parametrize("name", ["wiki", "Wiki.demo.smeg.", "any.apps.demo.smeg"])
def test_a_dns_record_leads_to_its_member(hosts: list[Host], name: str) -> None:
    admin, other = hosts
    wall, found = admin.runtime.wall(), show(admin, name)
    assert (found["member"]["name"], found["given_name"]["target"]) == (other.name, other.name)
    assert admin.dashboard.why(name, wall)["destination"] == found["address"] == show(other, None)["address"]
    assert QUERIES[ALLOWED](Query(admin.dashboard, 0.0, wall), {"destination": name, "port": "80"})["to"] == other.name


def test_a_device_comes_before_a_wildcard_and_is_found_by_its_address(hosts: list[Host]) -> None:
    admin, other = hosts
    found = show(admin, f"phone.{other.name}.demo.smeg")
    assert (found["device"]["name"], found["given_name"]) == ("phone", None)
    assert show(admin, found["address"]) == show(admin, "phone") == found


@pytest.mark.parametrize(
    ("name", "reason"),
    [("git.example.org", "not accepted"), ("db.office.lan", "only the DNS server"), ("nobody", "no member")],
)
def test_a_name_without_an_address_says_why(hosts: list[Host], name: str, reason: str) -> None:
    with pytest.raises(LocalError, match=reason):
        hosts[0].dashboard.why(name, hosts[0].runtime.wall())


@pytest.mark.parametrize(
    ("name", "line"),
    [
        (None, "is: this machine"),
        ("wiki", "given name: wiki.demo.smeg"),
        ("phone", "device of: host"),
        ("office.lan", "forwarded to: host"),
        ("git.example.org", "no address: git.example.org is a name of demo in a domain that this host has not"),
    ],
)
def test_each_kind_is_printed(hosts: list[Host], name: str | None, line: str, capsys) -> None:
    show_details(show(hosts[0], name))
    assert line in " ".join(capsys.readouterr().out.split())


def test_an_admin_of_one_mesh_cannot_take_the_name_of_a_member_of_another_mesh() -> None:
    world = formed_mesh(2)
    bridge, other = world.hosts
    bridge.ask("new-mesh", name="alpha")
    bridge.ask("add-name", mesh="alpha", name=other.name, target=bridge.name)
    world.run(3)
    assert show(bridge, other.name)["member"]["name"] == other.name
    assert show(bridge, f"{other.name}.alpha.smeg")["member"]["name"] == bridge.name
    with pytest.raises(LocalError, match="several meshes"):
        show(bridge, None)


def test_a_short_id_prefix_in_another_mesh_overrides_no_record_in_either_case() -> None:
    world = formed_mesh(2)
    admin, other = world.hosts
    prefix = node_id(other.key)[:3]
    admin.ask("add-name", mesh="demo", name=prefix, target=admin.name)
    world.run(3)
    lookup, view = admin.dashboard.lookup(admin.runtime.wall()), admin.dashboard.find("demo")
    lookup = replace(lookup, views={**lookup.views, "b" * 32: replace(view, id="b" * 32, name="work", snapshot=None)})
    assert lookup.find_record(prefix) is not None
    assert lookup.find_record(prefix.upper()) is not None
