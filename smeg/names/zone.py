"""The DNS zone `smeg.`: the names and overlay addresses of the members of this node's meshes.

The configuration may name another zone instead of `smeg`.

| Name | Records |
|---|---|
| `LABEL.MESH.smeg` | AAAA; TXT with the description |
| `LABEL.MESH.smeg`, while the mesh has IPv4 | A |
| `192-168-1-20.SITE.MESH.smeg` | A of a machine in a shared network |
| `DEVICE.MESH.smeg`, `DEVICE.LABEL.MESH.smeg` | AAAA of a device without a daemon; LABEL is its peer |
| `_SERVICE._PROTOCOL.LABEL.MESH.smeg` | SRV; TXT with the texts of the service |
| `_SERVICE._PROTOCOL.MESH.smeg` | SRV of all members that offer the service |
| an address of the overlay in `ip6.arpa` | PTR |
| `ns.smeg`, `_ns.MESH.smeg` | this server's addresses |
| `LABEL._short.smeg` | CNAME to `LABEL.MESH.smeg`, if the short name LABEL means nothing else on this host |

Each `MESH.smeg` is a zone of its own, because other names that end in `smeg` or `internal` may belong to somebody else.
MESH is the id of a mesh, or its name if only one mesh of this node has that name. LABEL is explained in `index`, and
DEVICE in `device_names`. This file only works with values: it neither reads nor writes DNS messages, and asks no other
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
SERVER: Name = ("ns", "smeg")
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
    besides: Mapping[Name, IPv6Address] = field(default_factory=dict)
    """The addresses of the names to which these records point."""
    alias_of: Name | None = None
    """The name whose records to use instead."""


class Zone:
    """`addresses` are those of the server itself. `wall` returns seconds since 1970. A mesh is left out until it has
    started."""

    def __init__(
        self, addresses: Iterable[IPv4Address | IPv6Address], wall: Callable[[], int], apex: Name = APEX
    ) -> None:
        self.apex = apex
        found = tuple(addresses)
        self._server: dict[str, tuple[Data, ...]] = {
            kind: those
            for kind, family in (("A", IPv4Address), ("AAAA", IPv6Address))
            if (those := tuple(each for each in found if isinstance(each, family)))
        }
        self._wall = wall
        self._names: dict[str, MeshNames] = {}
        self._annexes: dict[str, Mapping[NodeKey, Mapping[str, Annex]]] = {}
        self._ipv4: dict[str, Ipv4Names] = {}
        self._started: dict[str, str] = {}
        """Mesh id → name."""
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
            case m.MembersChanged(mesh, members=members):
                changed = self._names.setdefault(mesh, MeshNames()).take(members)
                changed |= self._update_annexes(mesh)
            case m.AnnexesChanged(mesh, annexes=annexes):
                self._annexes[mesh] = annexes
                changed = self._update_annexes(mesh)
            case m.AuthorityChanged(mesh, evicts=evicts):
                self._ipv4_names(mesh).mesh = network_of(mesh, evicts.values())
                changed = self._update_annexes(mesh)
            case m.LivenessChanged(mesh, pruned=pruned):
                changed = self._names.setdefault(mesh, MeshNames()).prune(pruned)
            case m.MeshStarted(mesh, name):
                changed = self._started.get(mesh) != name
                self._names.setdefault(mesh, MeshNames())
                self._started[mesh] = name
            case m.MeshStopped(mesh):
                changed = self._names.pop(mesh, None) is not None
                self._started.pop(mesh, None)
                self._annexes.pop(mesh, None)
                self._ipv4.pop(mesh, None)
            case _:
                changed = False
        self.version += changed

    def remove_expired(self) -> None:
        """Remove devices that have expired."""
        for mesh in self._annexes:
            self.version += self._update_devices(mesh)

    def has_devices(self) -> bool:
        return any(index.devices.labels() for index in self._names.values())

    def _ipv4_names(self, mesh: str) -> Ipv4Names:
        return self._ipv4.setdefault(mesh, Ipv4Names(mesh))

    def _update_annexes(self, mesh: str) -> bool:
        """Update the devices and the IPv4 addresses of a mesh. Returns whether they have changed."""
        members = self._names.setdefault(mesh, MeshNames()).members
        changed = self._ipv4_names(mesh).take(members, self._annexes.get(mesh, {}))
        return self._update_devices(mesh) or changed

    def _update_devices(self, mesh: str) -> bool:
        """Update the devices of a mesh. Returns whether they have changed."""
        index = self._names.setdefault(mesh, MeshNames())
        found = static_clients(mesh, index.members, self._annexes.get(mesh, {}), self._wall())
        return index.devices.take(found)

    def serves(self, address: IPv4Address | IPv6Address) -> bool:
        """Whether a client with this address may ask. This host itself and members may."""
        if address.version == 6:
            return address.is_loopback or any(address in overlay_prefix(mesh) for mesh in self._started)
        found = (names.mesh.network for mesh, names in self._ipv4.items() if mesh in self._started)
        return address.is_loopback or any(address in network for network in found)

    def find(self, name: Name) -> Found | None:
        """The records of a name; None if the name is in no zone of this server."""
        if name[-len(self.apex) :] == self.apex:
            return self._forward(name[: -len(self.apex)])
        if name[-2:] == _REVERSE:
            return self._reverse(name[:-2])
        return None

    def names(self) -> list[Name]:
        """All names with records, except those of the server itself."""
        found: list[Name] = []
        for mesh in self._started:
            index, mesh_label = self._names[mesh], self._label(mesh)
            for label in index.labels():
                found.append((label, mesh_label, *self.apex))
                services = {service.name_and_protocol for key in index.called(label) for service in index.services(key)}
                found += [(f"_{name}", f"_{protocol}", *found[-1]) for name, protocol in sorted(services)]
            for address in index.devices:
                found += [(*index.device_labels(address), mesh_label, *self.apex), reverse_name(address)]
            found += [reverse_name(member.address) for member in index.members.values()]
        return found

    def started(self) -> tuple[str, ...]:
        """The ids of the meshes that have started."""
        return tuple(self._started)

    def shorten(self, labels: frozenset[str]) -> None:
        """Set the labels that can be used alone as short names."""
        self.version += labels != self._short
        self._short = labels

    def mesh_zones(self, mesh: str) -> tuple[str, ...]:
        """The zones with the names of a mesh: one with the name of the mesh, such as `home.smeg`, and one with its
        id."""
        return tuple(".".join((label, *self.apex)) for label in (self._started[mesh], mesh))

    def meshes(self) -> dict[IPv4Network | IPv6Network, tuple[str, ...]]:
        """The networks of the meshes, and the zones of the names there. Two meshes may have the same IPv4 network."""
        found: dict[IPv4Network | IPv6Network, tuple[str, ...]] = {}
        for mesh in self._started:
            for network in (overlay_prefix(mesh), self._ipv4_names(mesh).mesh.network):
                found[network] = (*found.get(network, ()), *self.mesh_zones(mesh))
        return found

    def given(self) -> Iterator[tuple[str, str, tuple[IPv4Address | IPv6Address, ...]]]:
        """The names that people have chosen, without ids: the label, the label of the mesh, and the addresses."""
        for mesh in self._started:
            index, mesh_label, ipv4 = self._names[mesh], self._label(mesh), self._ipv4_names(mesh)
            for label in index.given():
                keys = index.called(label)
                four = (address for key in keys for address in ipv4.of(key))
                yield label, mesh_label, (*(index.members[key].address for key in keys), *four)
            for label in sorted(index.devices.labels()):
                if found := index.devices_called(label):
                    yield label, mesh_label, found

    # Forward look-ups.

    def _forward(self, name: Name) -> Found:
        match name:
            case ():
                return Found(self.apex, records={"NS": (Target(self.server),)})
            case ("ns",):
                return Found(self.apex, records=self._server)
            case (last,) if last == SHORT:
                return Found(self.apex)
            case (label, last) if last == SHORT:
                return self._alone(label)
        mesh = self._mesh(name[-1])
        if mesh is None:
            return Found(self.apex, exists=False)
        return replace(self._in_mesh(mesh, name[:-1]), apex=(name[-1], *self.apex))

    def _alone(self, label: str) -> Found:
        """The answer for a short name. If several meshes have the name, the first one counts."""
        if label in self._short:
            for mesh in self._started:
                if self._names[mesh].leads(label):
                    return Found(self.apex, alias_of=(label, self._label(mesh), *self.apex))
        return Found(self.apex, exists=False)

    def _in_mesh(self, mesh: str, name: Name) -> Found:
        index = self._names[mesh]
        match name:
            case ():
                return Found(self.apex, records={"NS": (Target(("_ns", self._label(mesh), *self.apex)),)})
            case ("_ns",):
                return Found(self.apex, records=self._server)
            case (label,) if label in ("_tcp", "_udp"):
                return Found(self.apex, exists=label[1:] in index.protocols())
            case (label,):
                return self._node(mesh, index.called(label)) or self._devices(index.devices_called(label))
            case (service, protocol) if protocol in ("_tcp", "_udp"):
                return self._service(mesh, index.advertising((service[1:], protocol[1:])), service, protocol, ("SRV",))
            case (protocol, label) if protocol in ("_tcp", "_udp"):
                keys = index.called(label)
                return Found(
                    self.apex, any(each.protocol == protocol[1:] for key in keys for each in index.services(key))
                )
            case (device, label):
                if (names := self._ipv4.get(mesh)) and (found := names.at_site(device, label)):
                    return Found(self.apex, records={"A": found})
                return self._devices(index.devices_of(device, index.called(label)))
            case (service, protocol, label):
                return self._service(mesh, index.called(label), service, protocol, ("SRV", "TXT"))
        return Found(self.apex, exists=False)

    def _devices(self, addresses: tuple[IPv6Address, ...]) -> Found:
        return Found(self.apex, records={"AAAA": addresses}) if addresses else Found(self.apex, exists=False)

    def _node(self, mesh: str, keys: tuple[NodeKey, ...]) -> Found | None:
        """None if there are no members."""
        if not keys:
            return None
        index, names = self._names[mesh], self._ipv4.get(mesh)
        members = [index.members[key] for key in keys]
        descriptions = [text.encode() for member in members if (text := member.record.card.description)]
        records: dict[str, tuple[Data, ...]] = {"AAAA": tuple(member.address for member in members)}
        if names is not None and (found := tuple(address for key in keys for address in names.of(key))):
            records["A"] = found
        if descriptions:
            records["TXT"] = tuple(Texts(_strings(text)) for text in dict.fromkeys(descriptions))
        return Found(self.apex, records=records)

    def _service(
        self, mesh: str, keys: tuple[NodeKey, ...], service: str, protocol: str, kinds: tuple[str, ...]
    ) -> Found:
        index = self._names[mesh]
        advertisements: list[tuple[NodeKey, Service]] = [
            (key, each)
            for key in keys
            for each in index.services(key)
            if (service, protocol) == (f"_{each.name}", f"_{each.protocol}")
        ]
        if not advertisements:
            return Found(self.apex, exists=False)
        targets = {key: (index.canonical(key), self._label(mesh), *self.apex) for key, _ in advertisements}
        records: dict[str, tuple[Data, ...]] = {
            "SRV": tuple(Server(each.port, targets[key]) for key, each in advertisements),
            # A service without texts has one empty text (RFC 6763, 6.1).
            "TXT": tuple(
                dict.fromkeys(Texts(tuple(t.encode() for t in each.text) or (b"",)) for _, each in advertisements)
            ),
        }
        besides = {target: index.members[key].address for key, target in targets.items()}
        return Found(self.apex, records={kind: records[kind] for kind in kinds}, besides=besides)

    def _mesh(self, label: str) -> str | None:
        """The mesh with this id or name. A name that two meshes have leads to neither. So a mesh that is joined later
        cannot silently take over the names of another one."""
        if label in self._started:
            return label
        called = [mesh for mesh, name in self._started.items() if name == label]
        return called[0] if len(called) == 1 else None

    def _label(self, mesh: str) -> str:
        """A label that leads only to this mesh."""
        name = self._started[mesh]
        return name if self._mesh(name) == mesh else mesh

    # Reverse look-ups.

    def _reverse(self, name: Name) -> Found | None:
        digits = "".join(reversed(name))
        apex = (*name[-_PREFIX:], *_REVERSE)
        mesh = next((mesh for mesh in self._started if reverse_zone(overlay_prefix(mesh)) == apex), None)
        if mesh is None:
            return None
        if len(name) == _PREFIX:
            return Found(apex, records={"NS": (Target(self.server),)})
        index = self._names[mesh]
        if len(name) > _ADDRESS or not all(len(label) == 1 and label in "0123456789abcdef" for label in name):
            return Found(apex, exists=False)
        missing_bits = 4 * (_ADDRESS - len(name))
        if missing_bits:
            begin = int(digits, 16)
            held = (member.address for member in index.members.table.values())
            return Found(apex, any(int(each) >> missing_bits == begin for each in (*held, *index.devices)))
        address = IPv6Address(int(digits, 16))
        key = index.members.at(address)
        best = (index.canonical(key),) if key is not None else index.device_labels(address)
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
