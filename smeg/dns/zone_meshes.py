"""Tracks the state of the DNS zone: its meshes, their names and networks. The subclass in `zone.py` answers queries."""

from collections.abc import Iterator, Mapping
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network

from smeg import messages as m
from smeg.dns.external_domains import ExternalDomains
from smeg.dns.named_mesh import NamedMesh
from smeg.model.settings.dns_records import DnsRecord, full_name

Name = tuple[str, ...]
"""Labels in lower case, without the root."""
APEX: Name = ("smeg",)
"""The default of `dnsZone`."""
SHORT_LABEL = "_short"
"""The search domain that completes single-label names is `_short.smeg`."""
CHECK_LABEL_PREFIX = "_smeg-check-"
"""The prefix of the names that the daemon looks up to test the host's resolver."""


class ZoneMeshes:
    """The meshes that have names below `apex`. A mesh is left out until it has started."""

    def __init__(self, apex: Name, for_devices: bool) -> None:
        self.apex = apex
        self.external = ExternalDomains()
        self._for_devices = for_devices
        self._meshes: dict[str, NamedMesh] = {}
        self.started: dict[str, NamedMesh] = {}
        """The meshes that have started, by id, in the order of their start."""
        self._short_names: Mapping[str, str] = {}
        self._routed_ipv4: Mapping[str, IPv4Network] = {}  # By mesh id: the network that this host routes into it.
        self._update_count = 0
        self.version = 0
        """Incremented when an answer changes. It is the SOA serial, and invalidates cached answers."""

    @property
    def nameserver_name(self) -> Name:
        return ("ns", *self.apex)

    def update(self, message: m.ZoneUpdate | m.Ipv4Routed) -> None:
        """Apply a state update from another actor."""
        match message:
            case m.DomainsAccepted() | m.FactsChanged() | m.MeshStopped() if self.external.update(message):
                self.version += 1
        match message:
            case m.FactsChanged(mesh_id, facts):
                changed = self._mesh(mesh_id).set_facts(facts)
            case m.RoutesChanged(mesh_id):
                mesh = self._mesh(mesh_id)
                changed = mesh.routing.shares != message.shares  # The subnets that this node shares.
                mesh.routing = message
                mesh.has_routing = True
            case m.LivenessChanged(mesh_id, pruned=pruned):
                changed = self._mesh(mesh_id).index.set_pruned(pruned)
            case m.Ipv4Routed(networks):
                changed = networks != self._routed_ipv4
                self._routed_ipv4 = networks
            case m.MeshStarted(mesh_id, name):
                mesh = self._mesh(mesh_id)
                changed = mesh_id not in self.started or mesh.name != name
                mesh.name = name
                mesh.interface = message.interface
                mesh.own_address = message.address
                self.started[mesh_id] = mesh
            case m.MeshStopped(mesh_id):
                changed = self._meshes.pop(mesh_id, None) is not None
                self.started.pop(mesh_id, None)
            case m.DomainsAccepted():
                return
        self._update_count += 1
        if changed:
            self.version += 1

    @property
    def state_stamp(self) -> tuple[int, int]:
        """Like `version`, but also changes with every state update, even one that affects no answer."""
        return self.version, self._update_count

    def complete_meshes(self) -> set[str]:
        """The started meshes whose members and routes are known, so that all of their names have addresses."""
        return {mesh.id for mesh in self.started.values() if mesh.facts.members and mesh.has_routing}

    def _mesh(self, mesh_id: str) -> NamedMesh:
        if mesh_id not in self._meshes:
            self._meshes[mesh_id] = NamedMesh(mesh_id, self._for_devices)
        return self._meshes[mesh_id]

    def allows_queries_from(self, address: IPv4Address | IPv6Address) -> bool:
        if address.is_loopback:
            return True
        if any(address in mesh.facts.guest_devices for mesh in self.started.values()):
            return False  # It has to ask its peer, which limits the names to its reach.
        return any(address in network for mesh in self.started.values() for network in mesh.networks)

    def mesh_of_external_name(self, name: Name) -> str | None:
        """The id of the mesh that this host's owner lets define this name. None for names in the meshes' own zones."""
        if not self.external.accepted:
            return None
        mesh_id = self.external.mesh_of(dotted(name))
        if mesh_id is None:
            return None

        labels = (SHORT_LABEL, *self.started, *(mesh.name for mesh in self.started.values()))
        own_zones = ((label, *self.apex) for label in labels)
        is_in_own_zone = any(name[-len(zone) :] == zone for zone in own_zones)
        return None if is_in_own_zone else mesh_id

    def names(self) -> list[Name]:
        """The names of the members, their services and the devices, and the reverse names of their IPv6 addresses."""
        found: list[Name] = []
        for mesh in self.started.values():
            index = mesh.index
            mesh_label = self._mesh_label(mesh)
            for label in index.labels():
                member_name = (label, mesh_label, *self.apex)
                found.append(member_name)
                keys = index.members_named(label)
                services = {service.name_and_protocol for key in keys for service in index.services(key)}
                found += [(f"_{name}", f"_{protocol}", *member_name) for name, protocol in sorted(services)]
            for address in index.devices:
                found += [(*index.device_labels(address), mesh_label, *self.apex), reverse_name(address)]
            found += [reverse_name(member.address) for member in index.members.values()]
        return found

    def set_short_names(self, labels: Mapping[str, str]) -> None:
        """Set the labels that resolve as single-label names, each with the id of its mesh."""
        if labels != self._short_names:
            self._short_names = labels
            self.version += 1

    def mesh_ids_by_label(self) -> dict[str, str]:
        return {self._mesh_label(mesh): mesh.id for mesh in self.started.values()}

    def mesh_zones(self, mesh: str) -> tuple[str, ...]:
        """The two zones of a mesh: one under its name, such as `home.smeg`, and one under its id."""
        return tuple(".".join((label, *self.apex)) for label in (self.started[mesh].name, mesh))

    def zones_by_network(self) -> dict[IPv4Network | IPv6Network, tuple[str, ...]]:
        """The networks of the meshes, and the zones of the names there. Two meshes may have the same IPv4 network."""
        found: dict[IPv4Network | IPv6Network, tuple[str, ...]] = {}
        for mesh in self.started.values():
            for network in mesh.networks:
                found[network] = (*found.get(network, ()), *self.mesh_zones(mesh.id))
        return found

    def host_entries(self) -> Iterator[tuple[str, str, tuple[IPv4Address | IPv6Address, ...]]]:
        """For the hosts file, each label that a user has chosen: the label, its mesh's label, and the addresses."""
        for mesh in self.started.values():
            index = mesh.index
            mesh_label = self._mesh_label(mesh)
            chosen = index.chosen_labels()
            for label in chosen:
                if addresses := mesh.label_addresses(label):
                    yield label, mesh_label, addresses
            for label in sorted(set(index.devices.labels()).difference(chosen)):
                if found := index.devices_named(label):
                    yield label, mesh_label, mesh.device_addresses(found)

    def fqdn_entries(self) -> Iterator[tuple[str, tuple[IPv4Address | IPv6Address, ...]]]:
        """For the hosts file, the non-wildcard DNS records that have no single-label form: FQDN and addresses."""
        for mesh in self.started.values():
            mesh_zone = dotted((self._mesh_label(mesh), *self.apex))
            for key, record in mesh.dns_records.by_key.items():
                if record.is_exact and "." in key and self._is_in_force(mesh, record):
                    yield full_name(key, mesh_zone), mesh.addresses_of(record.target)

    def _is_in_force(self, mesh: NamedMesh, record: DnsRecord) -> bool:
        if not record.is_external:
            return True
        is_accepted = self.mesh_of_external_name(tuple(record.base.split("."))) == mesh.id  # `base` is its FQDN.
        return is_accepted and self.external.find(record.base) is not None

    def all_dns_records(self) -> Iterator[tuple[NamedMesh, DnsRecord]]:
        return ((mesh, record) for mesh in self.started.values() for record in mesh.dns_records.by_key.values())

    def _mesh_named(self, label: str) -> NamedMesh | None:
        """The mesh with this id or name. A name that two meshes have resolves to neither, so that a mesh that is joined
        later cannot silently take over the names of another one."""
        if label in self.started:
            return self.started[label]
        matches = [mesh for mesh in self.started.values() if mesh.name == label]
        return matches[0] if len(matches) == 1 else None

    def _mesh_label(self, mesh: NamedMesh) -> str:
        return mesh.name if self._mesh_named(mesh.name) is mesh else mesh.id


def dotted(name: Name) -> str:
    """A name as text. A dot inside a label, which a query may have, is replaced so that it does not split the label."""
    return ".".join(label.replace(".", "_") for label in name)


def is_check_name(name: Name) -> bool:
    return bool(name) and name[0].startswith(CHECK_LABEL_PREFIX)


def reverse_name(address: IPv4Address | IPv6Address) -> Name:
    """The name of an address in `in-addr.arpa` or `ip6.arpa` (RFC 3596, 2.5)."""
    return tuple(address.reverse_pointer.split("."))
