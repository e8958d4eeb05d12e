"""A mesh with DNS records. Its member `gate` shares the network of an office, and has the endpoint vpn.example.org."""

from functools import cache
from ipaddress import IPv4Address, IPv4Network

from smeg import messages as m
from smeg.dns.zone import Zone
from smeg.dns.zone_meshes import APEX
from smeg.documents.endpoints import Endpoint
from smeg.documents.records import OwnRecord
from smeg.documents.signed_settings import seal_setting
from smeg.documents.version_vectors import CausalContext
from smeg.model.addressing.ipv4 import derived_network
from smeg.model.membership.members import Members
from smeg.model.routes import shares
from smeg.model.settings import split_dns_options
from smeg.model.settings.dns_records import DnsRecord, SubnetHost
from smeg.model.settings.name_merging import SETTING, RecordWrite, pack
from tests.dns.named_meshes import HOME, member
from tests.helpers.builders import WALL, NodeStore, annex_of, grant, remove_of
from tests.helpers.mesh_facts import facts_changed

OFFICE = shares.Share(IPv4Network("192.168.1.0/24"), "office", 130)
NAS = SubnetHost("office", IPv4Address("192.168.1.20"))
MOVED = shares.mapped_subnet_of(derived_network(HOME.id), OFFICE)[20]
WEB = member(HOME.label, 0, "web")
GATE = HOME.founder("gate", given=grant(prefixes=("::/0",)))


@cache
def _members() -> Members:
    store = NodeStore(HOME.id)
    record = GATE.record(1, OwnRecord("gate", gossip=(Endpoint("vpn.example.org", 51800),)))
    store.take([*GATE.certificates, record.raw])
    return Members.of({WEB.key: WEB, GATE.key: store.members[GATE.key]})


def snapshots(*names: DnsRecord, accepted: tuple[str, ...] = ()) -> list[object]:
    value = pack({each.key: RecordWrite(each.key, each, (HOME.admin.hash, 1), WALL) for each in names})
    details = split_dns_options.pack({(each.key, (HOME.admin.hash, 1)): each.forwarding for each in names})
    parts = [
        remove_of(part)
        for setting, its_value in ((SETTING, value), (split_dns_options.SETTING, details))
        for part in seal_setting(HOME.id, setting, 1, its_value, HOME.admin, HOME.admin_seed, WALL, CausalContext())
    ]
    annex = annex_of(GATE.annex(shares.LABEL, body=shares.annex_body([OFFICE])))
    return [
        m.DomainsAccepted(dict.fromkeys(accepted, HOME.id)),
        m.MeshStarted(HOME.id, "home", "fd00::1", "smeg-home"),
        facts_changed(HOME.id, _members(), {GATE.key: {shares.LABEL: annex}}, parts),
    ]


def zone_with(*names: DnsRecord, accepted: tuple[str, ...] = (), apex: tuple[str, ...] = APEX) -> Zone:
    zone = Zone((), apex)
    for message in snapshots(*names, accepted=accepted):
        zone.update(message)
    return zone
