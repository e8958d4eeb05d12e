"""A guest's file leaves her DNS alone, and her peer resolves only the names of what she may reach."""

from ipaddress import IPv6Address

import dns.message
import dns.rcode
import dns.reversename
import pytest

from actors.dns.device_names import NamesForDevices
from actors.dns.forwarding import ToSplitDns
from actors.dns.query_routing import Device, FromZone, Guest, Reply, route_query
from smeg import messages as m
from smeg.dns.exit_queries import HiddenMeshes, all_meshes_hidden
from smeg.dns.zone_meshes import APEX
from tests.access.company import Company

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def admin():
    world = Company(3)
    admin, nas, db = world.hosts
    for host, name in ((nas, "nas"), (db, "db")):
        host.reset(name)
        world.hire(host)
        host.does("set-service", "demo", "ssh", "--port", "22")
    nas.does("set-service", "demo", "http", "--port", "80")
    admin.does("rules", "remove")
    for name, target in (("files", "nas"), ("sql", "db"), ("nas.example.org", "nas"), ("db.example.org", "db")):
        admin.do("add-name", name=name, target=target)
    admin.does("name", "forward", "office.lan", "db")
    return admin


def issue(admin, verb, name, *options):
    return admin.does("device", verb, name, "--public-key", admin.new_key(), *options)


@pytest.fixture(scope="module")
def phone(admin):
    return issue(admin, "add", "phone", "--owner", "priya", "--reach", "nas:ssh")


def addresses(admin, name):
    member = next(each for each in admin.view.table.values() if each.record.name == name)
    return [str(admin.view.facts.shown_ipv4(member.key)), str(member.address)]


def route(admin, phone, name, kind):
    view, names = admin.view, NamesForDevices(APEX)
    accepted = m.DomainsAccepted(dict.fromkeys(("example.org", "office.lan"), view.id))
    for message in (view.started, view.snapshot, accepted):
        names.update(message)
    visible = names.refresh_names(view.id)
    guest = Guest(visible.guest_zone(IPv6Address(phone["address"])), all_meshes_hidden(visible.zone))
    device = Device(visible, HiddenMeshes(), "peer", m.DeviceServices(view.id), has_exit=False, guest=guest)
    raw = dns.message.make_query(name, kind).to_wire()
    choice = route_query(raw, device)
    if isinstance(choice, FromZone):
        visible.answer(raw, False, 0.0)  # Another device has asked before.
        return Reply(visible.answer(raw, False, 0.0, guest.zone))
    return choice


def resolve(admin, phone, name, kind="A"):
    choice = route(admin, phone, name, kind)
    if not isinstance(choice, Reply):
        return type(choice).__name__
    answer = dns.message.from_wire(choice.raw)
    return " ".join(str(each) for rrset in answer.answer for each in rrset) or dns.rcode.to_text(answer.rcode())


def test_her_file_has_no_dns_and_she_is_told_the_addresses(admin, phone):
    assert "DNS" not in phone["configuration"]
    assert phone["destinations"] == [{"name": "nas", "addresses": addresses(admin, "nas")}]
    assert f"the device reaches nas at {' or '.join(addresses(admin, 'nas'))}" in phone["remarks"]
    assert "DNS = " in issue(admin, "add", "staff")["configuration"]


def test_a_renewal_keeps_her_choice(admin, phone):
    assert "DNS" not in issue(admin, "add", "mac", "--owner", "priya")["configuration"]
    for options, has_dns in (((), False), (("--dns", "mesh"), True), ((), True), (("--dns", "auto"), False)):
        renewed = issue(admin, "renew", "mac", *options)
        assert ("DNS = " in renewed["configuration"]) == has_dns
        assert [each["name"] for each in renewed["destinations"]] == ["nas"]


def test_she_resolves_only_what_she_may_reach(admin, phone):
    nas, db = addresses(admin, "nas"), addresses(admin, "db")
    expected = {
        **{(name, "A"): nas[0] for name in ("nas.demo.smeg", "files.demo.smeg", "nas.example.org")},
        **{(f"{name}.demo.smeg", "A"): "NXDOMAIN" for name in ("db", "sql", "host1", "nobody", "_smeg-check-1")},
        **{(dns.reversename.from_address(each), "PTR"): "nas.demo.smeg." for each in nas},
        **{(dns.reversename.from_address(each), "PTR"): "NXDOMAIN" for each in db},
        ("nas.demo.smeg", "AAAA"): nas[1],
        ("phone.demo.smeg", "A"): phone["ipv4"],
        ("db", "A"): "NXDOMAIN",
        ("_ssh._tcp.demo.smeg", "SRV"): "0 0 22 nas.demo.smeg.",
        ("_http._tcp.nas.demo.smeg", "SRV"): "NXDOMAIN",
        ("db.example.org", "A"): "ToInternetDns",
        ("www.example.com", "A"): "ToResolvers",
    }
    assert {question: resolve(admin, phone, *question) for question in expected} == expected


def test_split_dns_gives_her_only_reachable_and_public_addresses(admin, phone):
    choice = route(admin, phone, "www.office.lan", "A")
    assert isinstance(choice, ToSplitDns)
    nas, db = addresses(admin, "nas")[0], addresses(admin, "db")[0]
    answer = dns.message.make_response(choice.query)
    answer.answer = [dns.rrset.from_text("www.office.lan.", 5, "IN", "A", nas, db, "192.168.1.5", "8.8.8.8")]
    (kept,) = dns.message.from_wire(choice.rewrite_answer(answer.to_wire(), tcp=False)).answer
    assert set(map(str, kept)) == {nas, "8.8.8.8"}


def test_her_names_follow_her_reach(admin, phone):
    for verb, expected in (("grant", addresses(admin, "db")[0]), ("revoke", "NXDOMAIN")):
        admin.does(verb, "--owner", "priya", "--reach", "db:dns")
        assert resolve(admin, phone, "sql.demo.smeg") == expected
        assert (route(admin, phone, "www.office.lan", "A").may_learn is None) == (verb == "grant")
