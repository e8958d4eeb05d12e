"""Decides which names outside the meshes' own zones are answered from a mesh on this host.

A name belongs to a mesh if the host's owner has accepted its domain for that mesh, and an admin has added a DNS record
for it. The host name of a member's endpoint never does, because the tunnel to that member depends on it.
"""

from collections.abc import Iterable, Iterator, Mapping

from smeg import messages as m
from smeg.model.membership.members import Members
from smeg.model.settings.dns_records import DnsRecord, DnsRecords
from smeg.util.domains import MAX_DOMAINS, closest, is_within, outermost


class ExternalDomains:
    """The domains that this host has accepted, and the DNS records that each mesh has in them."""

    def __init__(self) -> None:
        self.accepted: Mapping[str, str] = {}
        """The id of the mesh for each accepted domain."""
        self.dns_records: dict[str, DnsRecords] = {}
        """The DNS records, by mesh id. A mesh is missing until its documents are loaded."""
        self._members: dict[str, Members] = {}
        self._endpoints: frozenset[str] | None = None
        """The host names in the members' endpoints. Computed lazily, because most hosts never need them."""

    def update(self, message: m.DomainsAccepted | m.FactsChanged | m.MeshStopped) -> bool:
        """Apply a state update. Returns whether the DNS records or the accepted domains have changed."""
        match message:
            case m.DomainsAccepted(domains):
                self.accepted = domains
                return True
            case m.FactsChanged(mesh, facts):
                self._members[mesh] = message.members.members
                self._endpoints = None
                before = self.dns_records.get(mesh)
                self.dns_records[mesh] = facts.settings.dns_records
                return before is None or before.by_key != self.dns_records[mesh].by_key
            case m.MeshStopped(mesh):
                self._members.pop(mesh, None)
                self._endpoints = None
                return self.dns_records.pop(mesh, None) is not None

    def mesh_of(self, name: str) -> str | None:
        """The id of the mesh that may define this name on this host."""
        domain = closest(name, self.accepted)
        return None if domain is None else self.accepted[domain]

    def find(self, name: str) -> DnsRecord | None:
        """The DNS record that covers `name`, in the mesh of `mesh_of`."""
        mesh = self.mesh_of(name)
        if mesh is None or mesh not in self.dns_records:
            return None
        record = self.dns_records[mesh].covering(f"{name}.")
        if record is None or self.is_endpoint(name):
            return None
        return record

    def is_endpoint(self, name: str) -> bool:
        if self._endpoints is None:
            self._endpoints = endpoint_names(self._members.values())
        return name in self._endpoints

    def domains(self, mesh: str) -> list[str]:
        """The domains for which the host's resolver has to query this node. They are as specific as `MAX_DOMAINS`
        allows, so that few other names depend on the daemon."""
        accepted = [domain for domain, its_mesh in self.accepted.items() if its_mesh == mesh]
        if not accepted or mesh not in self.dns_records:
            return outermost(accepted)
        records = self.dns_records[mesh].external
        specific = outermost(domain for record in records for domain in self._accepted_domains_of(mesh, record))
        return specific if len(specific) <= MAX_DOMAINS else outermost(accepted)

    def _accepted_domains_of(self, mesh: str, record: DnsRecord) -> Iterator[str]:
        """The domains in which this host uses a record. Its `base` is its name without `*.`. Unless it `is_exact`, it
        also covers the names below that."""
        if self.mesh_of(record.base) == mesh:
            yield record.base
        elif not record.is_exact:
            for domain, its_mesh in self.accepted.items():
                if its_mesh == mesh and is_within(domain, record.base):
                    yield domain


def endpoint_names(meshes: Iterable[Members]) -> frozenset[str]:
    records = (member.record for members in meshes for member in members.values())
    return frozenset(each.host.removesuffix(".") for record in records for each in (*record.gossip, *record.wireguard))
