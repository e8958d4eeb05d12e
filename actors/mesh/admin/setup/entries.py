"""Describes DNS records and services as the entries of a set-up file, and decides what that file calls each member."""

from collections import Counter
from collections.abc import Callable, Collection, Mapping

from actors.mesh.context import MeshContext
from smeg.acl.bindings import holder_id
from smeg.commands.setup import Section, SetupEntry, plain_entry
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.model.membership.name_resolution import names_of
from smeg.model.settings import setup_names
from smeg.model.settings.dns_records import DNS_PORT, DnsRecord, DnsServer, SubnetHost, full_name, target_text
from smeg.model.settings.service_addresses import Selection, ServiceAddress
from smeg.util.dns_labels import readable
from smeg.util.domains import DEFAULT_ZONE

Services = Mapping[str, ServiceAddress]


class MemberLabels:
    """The names of the members that records and services lead to. A name from an applied file stays with its member
    for as long as any of these leads there, unless it is in `rebind`."""

    def __init__(self, context: MeshContext, rebind: Collection[str] = ()) -> None:
        settings = context.facts.settings
        hosts = (server.host for record in settings.dns_records.by_key.values() for server in record.servers)
        in_use = {host for host in hosts if isinstance(host, bytes)}
        in_use.update(key for service in settings.service_addresses.values() for key in service.providers)
        by_id = {holder_id(key): key for key in in_use}

        signed = setup_names.read(settings.merged_state(setup_names.SETTING))
        self.bound = {name: by_id[id_] for name, id_ in signed.items() if id_ in by_id and name not in rebind}

        members = context.directory.all_members()
        claims = Counter(name for member in members.values() for name in set(names_of(member)))
        unusable = self.bound.keys() | settings.service_addresses.keys()
        names = {members[key].record.name: key for key in in_use if key in members}
        unique = {name: key for name, key in names.items() if claims[name] == 1 and name not in unusable}

        self.keys = by_id | unique | self.bound
        """The member that each label means. A later one takes precedence as that member's label."""
        self._labels = {key: label for label, key in self.keys.items()}

    def label(self, key: NodeKey) -> str:
        return readable(self._labels[key])

    def entry(self, record: DnsRecord, services: Services, mesh: str) -> SetupEntry:
        """As a file has it. A bound name means its member, so a service of that name is given by its address."""
        hidden = self.bound.keys() - {record.key}
        return entry_of(record, {name: each for name, each in services.items() if name not in hidden}, mesh, self.label)


def section_of(record: DnsRecord, services: Services) -> Section:
    if record.key in services:
        return "services"
    return "splitDns" if record.is_forwarded else "records"


def entry_of(record: DnsRecord, services: Services, mesh: str, label: Callable[[NodeKey], str] = node_id) -> SetupEntry:
    """`mesh` is the mesh's name. The entry means the same on every admin, whatever its `dnsZone`."""
    name = readable(full_name(record.key, f"{mesh}.{DEFAULT_ZONE}") if "." in record.key else record.key)
    if service := services.get(record.key):
        return {
            **plain_entry("services", name, list(map(label, service.providers))),
            "ports": service.port_texts,
            "check": str(service.check),
            "failback": service.selection is Selection.FAILBACK,
            "balance": service.selection is Selection.BALANCE,
        }

    site = record.forwarding.site
    target = record.target
    if len(record.servers) == 1 and isinstance(target, SubnetHost) and not _is_service(target, services):
        site = target.site
    targets = [_server_text(each, site, services, label) for each in record.servers]
    return plain_entry(section_of(record, services), name, targets, readable(site))


def _server_text(server: DnsServer, site: str, services: Services, label: Callable[[NodeKey], str]) -> str:
    host = server.host
    if isinstance(host, SubnetHost) and _is_service(host, services):
        text = readable(host.site)
    elif isinstance(host, SubnetHost) and host.site != site:
        text = readable(f"{str(host.address).replace('.', '-')}.{host.site}")
    else:
        text = target_text(host, label)
    return text if server.port == DNS_PORT else f"{text}:{server.port}"


def _is_service(host: SubnetHost, services: Services) -> bool:
    return host.site in services and services[host.site].address == host.address
