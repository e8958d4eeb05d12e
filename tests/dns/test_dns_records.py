"""Where the names that admins give lead: in the zone of the mesh, and in outside domains."""

import dns.message
import dns.name
import dns.rcode
import dns.rrset
import pytest

from actors.dns.device_names import NamesForDevices
from smeg import messages as m
from smeg.config.configuration import parse
from smeg.dns.exit_queries import final_answer, hidden_meshes
from smeg.dns.zone import Zone
from smeg.dns.zone_meshes import APEX
from smeg.model.settings.dns_records import DnsRecord, SubnetHost
from tests.dns.named_meshes import HOME, id_of, labels
from tests.dns.office import GATE, MOVED, NAS, OFFICE, WEB, snapshots, zone_with
from tests.helpers.builders import MadeMesh

WORK = MadeMesh("work").id
GONE = b"g" * 32


def meaning(zone: Zone, name: str) -> object:
    found = zone.find(labels(name))
    if found is None or not found.exists:
        return "not ours" if found is None else "nowhere"
    return next(iter(found.records.get("AAAA") or found.records.get("A", ())), "no address")


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("wiki", WEB.address), ("printer", MOVED), ("git.wiki", MOVED), ("a.b.web", WEB.address), ("x.wiki", "nowhere"),
        ("gate", WEB.address), (id_of(WEB), WEB.address), ("old.web", "nowhere"), ("shop", "nowhere"),
        ("_acme-challenge.web", "nowhere"), ("a._b.web", "nowhere"), ("192-168-9-9.web", "nowhere"),
        ("office", "no address"), ("apps", "no address"), ("192-168-1-20.office", MOVED),
    ],
)  # fmt: skip
def test_names_in_the_zone_of_the_mesh(name: str, expected: object) -> None:
    targets = {"wiki": WEB.key, "gate": WEB.key, "*.web": WEB.key, "*.apps": WEB.key, "printer": NAS, "git.wiki": NAS}
    targets |= {id_of(WEB): GATE.key, "old.web": GONE, "shop": SubnetHost("shop", NAS.address)}
    assert meaning(zone_with(*(DnsRecord(*each) for each in targets.items())), f"{name}.home.smeg") == expected


def test_a_member_cannot_take_the_name_of_a_removed_member() -> None:
    zone = zone_with(DnsRecord("web", GONE))
    assert meaning(zone, "web.home.smeg") == "nowhere"
    assert [label for label, *_ in zone.host_entries()] == ["gate"]


def test_the_first_entry_for_the_hosts_file_has_the_name_that_dns_gives_to_the_address() -> None:
    zone = zone_with(DnsRecord("api", WEB.key), DnsRecord("wiki", WEB.key))
    assert [label for label, _, addresses in zone.host_entries() if WEB.address in addresses] == ["web", "api", "wiki"]


def test_the_member_that_shares_a_network_gets_plain_addresses_but_its_devices_do_not() -> None:
    zone, devices = Zone(()), NamesForDevices(APEX)
    for message in (*snapshots(DnsRecord("printer", NAS)), m.RoutesChanged(HOME.id, (), shares=(OFFICE,))):
        zone.update(message)
        devices.update(message)
    assert meaning(zone, "printer.home.smeg") == NAS.address
    assert meaning(devices.refresh_names(HOME.id).zone, "printer.home.smeg") == MOVED


def test_an_outside_name_counts_only_in_a_domain_that_is_accepted_for_its_mesh() -> None:
    names = "wiki.example.org", "wiki.badexample.org", "bank.example.com", "a.work.example.org", "vpn.example.org"
    zone = zone_with(*(DnsRecord(f"{name}.", NAS) for name in names))
    zone.update(m.DomainsAccepted({"example.org": HOME.id, "work.example.org": WORK}))
    assert [meaning(zone, name) for name in names] == [MOVED, *["not ours"] * 4]
    assert list(zone.fqdn_entries()) == [("wiki.example.org", (MOVED,))]


def test_an_accepted_domain_never_hides_the_zone_of_a_mesh() -> None:
    zone = zone_with(DnsRecord("*.corp.lan.", NAS), accepted=("lan",), apex=("corp", "lan"))
    assert [meaning(zone, f"{name}.corp.lan") for name in ("web.home", "x.home", "x")] == [
        WEB.address,
        "nowhere",
        MOVED,
    ]


def test_a_resolver_is_told_narrow_domains_unless_they_are_too_many() -> None:
    names = [DnsRecord("*.lab.example.org.", NAS), DnsRecord("a.lab.example.org.", NAS), DnsRecord("lan.", NAS, True)]
    accepted = ("example.org", "office.lan")
    assert zone_with(*names, accepted=accepted).external.domains(HOME.id) == ["lab.example.org", "office.lan"]
    names += [DnsRecord(f"n{number}.example.org.", NAS) for number in range(100)]
    assert zone_with(*names, accepted=accepted).external.domains(HOME.id) == list(accepted)


def test_outside_names_are_hidden_from_other_meshes_also_behind_a_cname() -> None:
    zone = zone_with(DnsRecord("example.org.", NAS, True), accepted=("org",))
    names = [dns.name.from_text(each) for each in ("nas.example.org", "vpn.example.org", "other.org")]
    assert list(map(hidden_meshes(zone, WORK).has_name, names)) == [True, False, False]
    assert not hidden_meshes(zone, HOME.id).has_name(names[0])
    query = dns.message.make_query("www.example.com", "A")
    answer = dns.message.make_response(query)
    answer.answer = [dns.rrset.from_text("www.example.com.", 5, "IN", "CNAME", "nas.example.org.")]
    final = final_answer(query, answer.to_wire(), hidden_meshes(zone, WORK))
    assert dns.message.from_wire(final).rcode() == dns.rcode.NXDOMAIN


def test_the_key_gives_a_domain_to_one_mesh_or_to_none() -> None:
    for_all, for_home = (parse(text, "") for text in ("acceptNames: Büro.LAN.", "meshes: {home: {acceptNames: lan}}"))
    assert for_all.domains_in_force({HOME.id: "home"}) == {"xn--bro-hoa.lan": HOME.id}
    assert for_all.domains_in_force({HOME.id: "home", WORK: "work"}) == {}
    assert for_home.domains_in_force({HOME.id: "home", WORK: "work"}) == {"lan": HOME.id}
    assert for_home.domains_in_force({HOME.id: "home", WORK: "home"}) == {}
