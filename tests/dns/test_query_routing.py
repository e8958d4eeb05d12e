"""The name in a query and its asker decide which server answers."""

from ipaddress import ip_address

import dns.flags
import dns.message
import dns.rcode
import pytest

from actors.dns.container_names import ContainerZone
from actors.dns.device_names import NamesForDevices
from actors.dns.forwarding import internet_server
from actors.dns.query_routing import (
    Container,
    Device,
    DisabledDevice,
    ExitUser,
    OtherMember,
    Reply,
    Requester,
    ThisHost,
    route_query,
)
from smeg import messages as m
from smeg.dns.exit_queries import HiddenMeshes, all_meshes_hidden
from smeg.dns.zone import Zone
from smeg.dns.zone_meshes import APEX
from smeg.model.settings.dns_records import DnsRecord
from tests.dns.named_meshes import HOME
from tests.dns.office import NAS, WEB, snapshots, zone_with

GIVEN = [
    *(DnsRecord(key, NAS, True) for key in ("office.lan.", "corp.local.")),
    *(DnsRecord(key, WEB.key) for key in ("wiki.office.lan.", "*.example.org.")),
]
ACCEPTED = ("office.lan", "corp.local", "flat.local", "example.org")
SERVER = ("192.0.2.53", 53)
DIRECT, BLOCKED = m.DeviceServices(HOME.id, is_direct=True), m.DeviceServices(HOME.id)
THROUGH_EXIT = m.DeviceServices(HOME.id, "smeg-home")


def answerer(asker: Requester, name: str, kind: str = "A", flags: int = dns.flags.RD) -> str:
    choice = route_query(dns.message.make_query(name, kind, flags=flags).to_wire(), asker)
    if isinstance(choice, Reply):
        return dns.rcode.to_text(dns.message.from_wire(choice.raw).rcode())
    return type(choice).__name__


def device(host: m.DeviceServices = DIRECT, has_exit: bool = False, has_device_dns=False) -> Device:
    names = NamesForDevices(APEX)
    for message in snapshots(*GIVEN, accepted=ACCEPTED):
        names.update(message)
    return Device(names.refresh_names(HOME.id), HiddenMeshes(), "peer", host, has_exit, has_device_dns)


@pytest.mark.parametrize(
    ("name", "kind", "for_host", "for_member", "for_device"),
    [
        ("web.home.smeg", "AAAA", "FromZone", "FromZone", "FromZone"),
        ("NAS.office.lan", "A", "ToSplitDns", "REFUSED", "ToSplitDns"),
        ("_ldap._tcp.corp.local", "SRV", "ToSplitDns", "REFUSED", "ToSplitDns"),
        ("office.lan", "AXFR", "REFUSED", "REFUSED", "REFUSED"),
        ("wiki.office.lan", "A", "FromZone", "REFUSED", "FromZone"),
        ("wiki.office.lan", "MX", "FromZone", "REFUSED", "FromZone"),
        ("a.example.org", "A", "FromZone", "REFUSED", "FromZone"),
        ("a.example.org", "HTTPS", "FromZone", "REFUSED", "FromZone"),
        ("a.example.org", "MX", "ToUpstream", "REFUSED", "ToResolvers"),
        ("_acme-challenge.example.org", "TXT", "ToUpstream", "REFUSED", "ToResolvers"),
        ("vpn.example.org", "A", "ToUpstream", "REFUSED", "ToResolvers"),
        ("example.org", "A", "ToUpstream", "REFUSED", "ToResolvers"),
        ("tv.flat.local", "A", "NXDOMAIN", "REFUSED", "NXDOMAIN"),
        ("printer.local", "A", "FromZone", "FromZone", "NXDOMAIN"),
        ("nas\\.office.lan", "A", "FromZone", "FromZone", "ToResolvers"),
        ("example.com", "A", "FromZone", "FromZone", "ToResolvers"),
    ],
)
def test_who_answers(name: str, kind: str, for_host: str, for_member: str, for_device: str) -> None:
    zone = zone_with(*GIVEN, accepted=ACCEPTED)
    askers = ThisHost(zone), OtherMember(zone), device()
    assert [answerer(asker, name, kind) for asker in askers] == [for_host, for_member, for_device]


@pytest.mark.parametrize(
    ("name", "kind", "expected"),
    [
        ("web.home.smeg", "A", "FromZone"),
        ("nobody.home.smeg", "A", "FromZone"),
        ("WEB", "A", "FromZone"),
        ("web._short.smeg", "A", "FromZone"),
        ("gate._short.smeg", "A", "FromZone"),
        ("gate", "A", "ToResolvers"),
        ("db.other.smeg", "A", "ToResolvers"),
        ("nas.office.lan", "A", "ToSplitDns"),
        ("a.example.org", "A", "FromZone"),
        ("a.example.org", "MX", "ToResolvers"),
        ("_smeg-check-1.office.lan", "A", "FromZone"),
        ("tv.flat.local", "A", "NXDOMAIN"),
        ("printer.local", "A", "ToResolvers"),
        ("example.com", "A", "ToResolvers"),
        ("example.com", "AXFR", "REFUSED"),
    ],
)
def test_who_answers_a_container_whose_host_has_only_the_short_name_web(name: str, kind: str, expected: str) -> None:
    zone = ContainerZone(APEX)
    for message in (*snapshots(*GIVEN, accepted=ACCEPTED), m.ShortNamesDecided("hosts", (), None, {"web": HOME.id})):
        zone.update(message)
    assert answerer(Container(zone), name, kind) == expected


def test_nobody_is_asked_while_the_mesh_is_loading() -> None:
    zone = Zone(())
    zone.update(m.DomainsAccepted({"office.lan": HOME.id}))
    assert answerer(ThisHost(zone), "nas.office.lan") == "SERVFAIL"


@pytest.mark.parametrize(
    ("host", "has_exit", "expected"),
    [
        (DIRECT, True, "ToDeviceDns"),
        (THROUGH_EXIT, True, "ToExit"),
        (BLOCKED, True, "SERVFAIL"),
        (THROUGH_EXIT, False, "ToDeviceDns"),
    ],
)
def test_the_public_queries_of_a_device_with_exit_take_the_way_of_its_traffic(host, has_exit, expected) -> None:
    assert answerer(device(host, has_exit, has_device_dns=True), "example.com") == expected


@pytest.mark.parametrize(
    ("flags", "named", "expected"),
    [(dns.flags.RD, SERVER, "ToResolvers"), (0, SERVER, "ToOriginalServer"), (0, None, "ToResolvers")],
)
def test_only_a_query_without_recursion_goes_to_the_server_that_an_exits_user_has_named(flags, named, expected) -> None:
    assert answerer(ExitUser(HiddenMeshes(), "exit", lambda: named), "example.com", flags=flags) == expected


@pytest.mark.parametrize(("named", "expected"), [(SERVER, "ToOriginalServer"), (None, "ToInternetDns")])
def test_the_dns_server_of_an_exit_node_never_gets_its_own_query_back(named, expected) -> None:
    user = ExitUser(all_meshes_hidden(zone_with()), "exit", lambda: named, is_upstream=True)
    assert answerer(user, "example.com") == expected
    assert answerer(user, "web.home.smeg") == "NXDOMAIN"


@pytest.mark.parametrize("address", ["127.0.0.1", "192.168.1.20", "fd00::1"])
def test_the_dns_server_of_an_exit_node_reveals_no_private_address_to_the_public_server(address: str) -> None:
    user = ExitUser(HiddenMeshes(), "exit", lambda: None, is_upstream=True)
    assert answerer(user, ip_address(address).reverse_pointer, "PTR") == "NXDOMAIN"
    for name in ("1.2.3.4.in-addr.arpa", "4.in-addr.arpa", "x.ip6.arpa", "\\255.in-addr.arpa"):
        assert answerer(user, name, "PTR") == "ToInternetDns"


def test_a_disabled_device_is_denied_all_that_belongs_to_a_mesh() -> None:
    zone = zone_with(*GIVEN, accepted=ACCEPTED)
    device = DisabledDevice(all_meshes_hidden(zone))
    of_mesh = ["web.home.smeg", "nobody.home.smeg", "nas.office.lan", "wiki.office.lan", "a.example.org", "tv.local"]
    of_mesh += [network[7].reverse_pointer for network in zone.started[HOME.id].networks]
    assert {answerer(device, name, kind) for name in of_mesh for kind in ("A", "PTR", "MX")} == {"NXDOMAIN"}
    assert {answerer(device, name) for name in ("example.com", "1.2.0.192.in-addr.arpa")} == {"ToInternetDns"}


@pytest.mark.parametrize("host", ["127.0.0.53", "192.168.1.1", "100.100.100.100", "fd00::53", "::1"])
def test_a_private_server_is_not_asked(host: str) -> None:
    assert internet_server((host, 53)) == internet_server(None) == ("9.9.9.9", 53)


def test_a_public_server_is_asked() -> None:
    assert internet_server(("203.0.113.53", 5353)) == ("203.0.113.53", 5353)
