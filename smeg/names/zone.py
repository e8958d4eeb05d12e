"""The DNS zone `smeg.`: the names and overlay addresses of the members of this node's meshes.

The configuration may name another zone instead of `smeg`.

| Name | Records |
|---|---|
| `LABEL.MESH.smeg` | AAAA; TXT with the description |
| `LABEL.MESH.smeg`, while the mesh has IPv4 | A |
| `192-168-1-20.SITE.MESH.smeg` | A of a machine in a shared network |
| `CLIENT.MESH.smeg`, `CLIENT.LABEL.MESH.smeg` | AAAA of a static client; LABEL is its peer |
| `_SERVICE._PROTOCOL.LABEL.MESH.smeg` | SRV; TXT with the texts of the service |
| `_SERVICE._PROTOCOL.MESH.smeg` | SRV of all members that offer the service |
| an address of the overlay in `ip6.arpa` | PTR |
| `ns.smeg`, `_ns.MESH.smeg` | this server's addresses |
| `LABEL._short.smeg` | CNAME to `LABEL.MESH.smeg`, if the short name LABEL means nothing else on this host |

Each `MESH.smeg` is a zone of its own, because other names that end in `smeg` or `internal` may belong to somebody else.
MESH is the id of a mesh, or its name if only one mesh of this node has that name. LABEL is explained in `index`, and
CLIENT in `device_names`. This file only works with values: it neither reads nor writes DNS messages, and asks no other
server.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import overlay_prefix
from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.documents.profile import Service
from smeg.model.ipv4 import network_of
from smeg.model.static_clients import static_clients
from smeg.names.index import MeshNames
from smeg.names.ipv4_names import Ipv4Names

Name = tuple[str, ...]
"""Labels in lower case, without the root."""
APEX: Name = ("smeg",)
"""The default. The configuration may name another zone."""
SHORT = "_short"
"""The search domain that completes short names is `_short.smeg`."""
_REVERSE: Name = ("ip6", "arpa")
_PREFIX, _ADDRESS = 16, 32
"""The number of labels of a mesh's prefix in `ip6.arpa`, and of an address."""
_STRING = 255
"""bytes of one string of a TXT record."""


@dataclass(frozen=True, slots=True)
class Server:
    """The location of a service."""

    port: int
    target: Name


@dataclass(frozen=True, slots=True)
class Texts:
    strings: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class Target:
    """A name to which another name points."""

    name: Name


Data = IPv4Address | IPv6Address | Server | Texts | Target


@dataclass(frozen=True, slots=True)
class Found:
    """The records of a name in one of the zones."""

    apex: Name
    exists: bool = True
    """True also for a name without records, if there are names below it."""
    records: Mapping[str, tuple[Data, ...]] = field(default_factory=dict)
    """By type, such as `AAAA`."""
    additional: Mapping[Name, IPv6Address] = field(default_factory=dict)
    """The addresses of the names to which these records point."""
    cname: Name | None = None
    """The name whose records to use instead."""


class _Mesh:
    """The names of one mesh, and what they are made from."""

    def __init__(self, mesh_id: str) -> None:
        self.id = mesh_id
        self.name = ""
        self.annexes: Mapping[NodeKey, Mapping[str, Annex]] = {}
        self.index = MeshNames()
        self.ipv4 = Ipv4Names(mesh_id)

    @property
    def networks(self) -> tuple[IPv6Network, IPv4Network]:
        return overlay_prefix(self.id), self.ipv4.mesh.network

    def read_annexes(self, wall: int) -> bool:
        """Update the static clients and the IPv4 addresses. Returns whether they have changed."""
        changed = self.ipv4.update(self.index.members, self.annexes)
        return self.read_static_clients(wall) or changed

    def read_static_clients(self, wall: int) -> bool:
        """Update the static clients. Returns whether they have changed."""
        return self.index.static_clients.take(static_clients(self.id, self.index.members, self.annexes, wall))


class Zone:
    """`addresses` are those of the server itself. `wall` returns seconds since 1970. A mesh is left out
    until it has started."""

    def __init__(
        self, addresses: Iterable[IPv4Address | IPv6Address], wall: Callable[[], int], apex: Name = APEX
    ) -> None:
        self.apex = apex
        found = tuple(addresses)
        self._server: dict[str, tuple[Data, ...]] = {
            kind: of_kind
            for kind, family in (("A", IPv4Address), ("AAAA", IPv6Address))
            if (of_kind := tuple(each for each in found if isinstance(each, family)))
        }
        self._wall = wall
        self._meshes: dict[str, _Mesh] = {}
        self._started: dict[str, _Mesh] = {}
        """The meshes that have started, by id, in that order."""
        self._short: frozenset[str] = frozenset()
        """Labels that can be used alone as short names, because they mean nothing else on this host."""
        self.version = 0
        """Grows whenever an answer changes."""

    @property
    def server(self) -> Name:
        """The name of this server."""
        return ("ns", *self.apex)

    def update(self, message: Message) -> None:
        """Update the zone from a snapshot."""
        match message:
            case m.MembersChanged(mesh_id, members=members):
                mesh = self._mesh(mesh_id)
                changed = mesh.index.take(members)
                changed |= mesh.read_annexes(self._wall())
            case m.AnnexesChanged(mesh_id, annexes=annexes):
                mesh = self._mesh(mesh_id)
                mesh.annexes = annexes
                changed = mesh.read_annexes(self._wall())
            case m.AuthorityChanged(mesh_id, admin_documents=admin_documents):
                mesh = self._mesh(mesh_id)
                mesh.ipv4.mesh = network_of(mesh_id, admin_documents.values())
                changed = mesh.read_annexes(self._wall())
            case m.LivenessChanged(mesh_id, pruned=pruned):
                changed = self._mesh(mesh_id).index.prune(pruned)
            case m.MeshStarted(mesh_id, name):
                mesh = self._mesh(mesh_id)
                changed = mesh_id not in self._started or mesh.name != name
                mesh.name, self._started[mesh_id] = name, mesh
            case m.MeshStopped(mesh_id):
                changed = self._meshes.pop(mesh_id, None) is not None
                self._started.pop(mesh_id, None)
            case _:
                changed = False
        self.version += changed

    def _mesh(self, mesh_id: str) -> _Mesh:
        if mesh_id not in self._meshes:
            self._meshes[mesh_id] = _Mesh(mesh_id)
        return self._meshes[mesh_id]

    def remove_expired(self) -> None:
        """Remove static clients that have expired."""
        for mesh in self._meshes.values():
            self.version += mesh.read_static_clients(self._wall())

    def has_static_clients(self) -> bool:
        return any(mesh.index.static_clients.labels() for mesh in self._meshes.values())

    def serves(self, address: IPv4Address | IPv6Address) -> bool:
        """Whether a client with this address may ask. This host itself and members may."""
        found = (network for mesh in self._started.values() for network in mesh.networks)
        return address.is_loopback or any(address in network for network in found)

    def find(self, name: Name) -> Found | None:
        """The records of a name; None if the name is in no zone of this server."""
        if name[-len(self.apex) :] == self.apex:
            return self._find_by_name(name[: -len(self.apex)])
        if name[-2:] == _REVERSE:
            return self._reverse(name[:-2])
        return None

    def names(self) -> list[Name]:
        """All names with records, except those of the server itself."""
        found: list[Name] = []
        for mesh in self._started.values():
            index, mesh_label = mesh.index, self._label(mesh)
            for label in index.labels():
                found.append((label, mesh_label, *self.apex))
                services = {service.name_and_protocol for key in index.called(label) for service in index.services(key)}
                found += [(f"_{name}", f"_{protocol}", *found[-1]) for name, protocol in sorted(services)]
            for address in index.static_clients:
                found += [(*index.static_client_labels(address), mesh_label, *self.apex), reverse_name(address)]
            found += [reverse_name(member.address) for member in index.members.values()]
        return found

    def started(self) -> tuple[str, ...]:
        """The ids of the meshes that have started."""
        return tuple(self._started)

    def set_short_names(self, labels: frozenset[str]) -> None:
        """Set the labels that can be used alone as short names."""
        self.version += labels != self._short
        self._short = labels

    def mesh_zones(self, mesh: str) -> tuple[str, ...]:
        """The zones with the names of a mesh: one with the name of the mesh, such as `home.smeg`, and one with its
        id."""
        return tuple(".".join((label, *self.apex)) for label in (self._started[mesh].name, mesh))

    def meshes(self) -> dict[IPv4Network | IPv6Network, tuple[str, ...]]:
        """The networks of the meshes, and the zones of the names there. Two meshes may have the same IPv4 network."""
        found: dict[IPv4Network | IPv6Network, tuple[str, ...]] = {}
        for mesh in self._started.values():
            for network in mesh.networks:
                found[network] = (*found.get(network, ()), *self.mesh_zones(mesh.id))
        return found

    def host_entries(self) -> Iterator[tuple[str, str, tuple[IPv4Address | IPv6Address, ...]]]:
        """The names that people have chosen, without ids: the label, the label of the mesh, and the addresses."""
        for mesh in self._started.values():
            index, mesh_label = mesh.index, self._label(mesh)
            for label in index.chosen_labels():
                keys = index.called(label)
                four = (address for key in keys for address in mesh.ipv4.of(key))
                yield label, mesh_label, (*(index.members[key].address for key in keys), *four)
            for label in sorted(index.static_clients.labels()):
                if found := index.static_clients_called(label):
                    yield label, mesh_label, found

    # Forward look-ups.

    def _find_by_name(self, name: Name) -> Found:
        match name:
            case ():
                return Found(self.apex, records={"NS": (Target(self.server),)})
            case ("ns",):
                return Found(self.apex, records=self._server)
            case (last,) if last == SHORT:
                return Found(self.apex)
            case (label, last) if last == SHORT:
                return self._short_name(label)
        mesh = self._mesh_called(name[-1])
        if mesh is None:
            return Found(self.apex, exists=False)
        return replace(self._in_mesh(mesh, name[:-1]), apex=(name[-1], *self.apex))

    def _short_name(self, label: str) -> Found:
        """The answer for a short name. If several meshes have the name, the first one counts."""
        if label in self._short:
            for mesh in self._started.values():
                if mesh.index.has_label(label):
                    return Found(self.apex, cname=(label, self._label(mesh), *self.apex))
        return Found(self.apex, exists=False)

    def _in_mesh(self, mesh: _Mesh, name: Name) -> Found:
        index = mesh.index
        match name:
            case ():
                return Found(self.apex, records={"NS": (Target(("_ns", self._label(mesh), *self.apex)),)})
            case ("_ns",):
                return Found(self.apex, records=self._server)
            case (label,) if label in ("_tcp", "_udp"):
                return Found(self.apex, exists=label[1:] in index.protocols())
            case (label,):
                return self._node(mesh, index.called(label)) or self._static_clients(index.static_clients_called(label))
            case (service, protocol) if protocol in ("_tcp", "_udp"):
                return self._service(mesh, index.offering((service[1:], protocol[1:])), service, protocol, ("SRV",))
            case (protocol, label) if protocol in ("_tcp", "_udp"):
                keys = index.called(label)
                return Found(
                    self.apex, any(each.protocol == protocol[1:] for key in keys for each in index.services(key))
                )
            case (machine, label):
                if found := mesh.ipv4.at_site(machine, label):
                    return Found(self.apex, records={"A": found})
                return self._static_clients(index.static_clients_of(machine, index.called(label)))
            case (service, protocol, label):
                return self._service(mesh, index.called(label), service, protocol, ("SRV", "TXT"))
        return Found(self.apex, exists=False)

    def _static_clients(self, addresses: tuple[IPv6Address, ...]) -> Found:
        return Found(self.apex, records={"AAAA": addresses}) if addresses else Found(self.apex, exists=False)

    def _node(self, mesh: _Mesh, keys: tuple[NodeKey, ...]) -> Found | None:
        """None if there are no members."""
        if not keys:
            return None
        members = [mesh.index.members[key] for key in keys]
        descriptions = [text.encode() for member in members if (text := member.record.profile.description)]
        records: dict[str, tuple[Data, ...]] = {"AAAA": tuple(member.address for member in members)}
        if found := tuple(address for key in keys for address in mesh.ipv4.of(key)):
            records["A"] = found
        if descriptions:
            records["TXT"] = tuple(Texts(_strings(text)) for text in dict.fromkeys(descriptions))
        return Found(self.apex, records=records)

    def _service(
        self, mesh: _Mesh, keys: tuple[NodeKey, ...], service: str, protocol: str, kinds: tuple[str, ...]
    ) -> Found:
        index = mesh.index
        services: list[tuple[NodeKey, Service]] = [
            (key, each)
            for key in keys
            for each in index.services(key)
            if (service, protocol) == (f"_{each.name}", f"_{each.protocol}")
        ]
        if not services:
            return Found(self.apex, exists=False)
        targets = {key: (index.canonical(key), self._label(mesh), *self.apex) for key, _ in services}
        records: dict[str, tuple[Data, ...]] = {
            "SRV": tuple(Server(each.port, targets[key]) for key, each in services),
            # A service without texts has one empty text (RFC 6763, 6.1).
            "TXT": tuple(dict.fromkeys(Texts(tuple(t.encode() for t in each.text) or (b"",)) for _, each in services)),
        }
        additional = {target: index.members[key].address for key, target in targets.items()}
        return Found(self.apex, records={kind: records[kind] for kind in kinds}, additional=additional)

    def _mesh_called(self, label: str) -> _Mesh | None:
        """The mesh with this id or name. A name that two meshes have leads to neither. So a mesh that is joined later
        cannot silently take over the names of another one."""
        if label in self._started:
            return self._started[label]
        called = [mesh for mesh in self._started.values() if mesh.name == label]
        return called[0] if len(called) == 1 else None

    def _label(self, mesh: _Mesh) -> str:
        """A label that leads only to this mesh."""
        return mesh.name if self._mesh_called(mesh.name) is mesh else mesh.id

    # Reverse look-ups.

    def _reverse(self, name: Name) -> Found | None:
        digits = "".join(reversed(name))
        apex = (*name[-_PREFIX:], *_REVERSE)
        mesh = next((mesh for mesh in self._started.values() if reverse_zone(overlay_prefix(mesh.id)) == apex), None)
        if mesh is None:
            return None
        if len(name) == _PREFIX:
            return Found(apex, records={"NS": (Target(self.server),)})
        index = mesh.index
        if len(name) > _ADDRESS or not all(len(label) == 1 and label in "0123456789abcdef" for label in name):
            return Found(apex, exists=False)
        missing_bits = 4 * (_ADDRESS - len(name))
        if missing_bits:
            begin = int(digits, 16)
            held = (member.address for member in index.members.table.values())
            return Found(apex, any(int(each) >> missing_bits == begin for each in (*held, *index.static_clients)))
        address = IPv6Address(int(digits, 16))
        key = index.members.at(address)
        best = (index.canonical(key),) if key is not None else index.static_client_labels(address)
        if not best:
            return Found(apex, exists=False)
        return Found(apex, records={"PTR": (Target((*best, self._label(mesh), *self.apex)),)})


def reverse_name(address: IPv6Address) -> Name:
    """The name of an address in `ip6.arpa` (RFC 3596, 2.5)."""
    return tuple(address.reverse_pointer.split("."))


@lru_cache(maxsize=64)
def reverse_zone(prefix: IPv6Network) -> Name:
    """The zone of a mesh's /64 in `ip6.arpa`."""
    return reverse_name(prefix.network_address)[_ADDRESS - _PREFIX :]


def _strings(text: bytes) -> tuple[bytes, ...]:
    return tuple(text[at : at + _STRING] for at in range(0, len(text), _STRING))
