"""Measures the CPU time that one join and one death cost a member, over all threads of its daemon.

Two real daemons are members of one mesh: a peer and a client. The other members exist only as documents, and
`neighbours` emulates those that bring the news. The daemons plan their interfaces in memory.
Each figure is the median of several changes, less the time that the daemon uses while nothing changes.
"""

import os
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median

import orjson

from scenarios.simulated.mesh_documents import WIREGUARD_PORT, MeshDocuments
from smeg.acl.entities import ID_LENGTH
from smeg.acl.signed_rules import SignedRules, pack
from smeg.documents.addresses import node_id
from smeg.documents.annexes import seal_annex
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey, Secret, new_secret, node_key, x25519_public
from smeg.documents.signed_settings import seal_setting
from smeg.documents.signing import parse
from smeg.edges.disk.store import Store
from smeg.model.addressing import ipv4
from smeg.model.membership.rings import Rings
from smeg.model.settings import enforced_rules
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.util.replacing import replace
from tests.measuring.joiner import MESH, Daemon, until
from tests.measuring.neighbours import Neighbours, Person
from tests.measuring.processes import processor_seconds

SIZES = (300, 3000, 10_000)
CHANGES = 7
"""How many members join, and how many die."""
SPARE_NEWCOMERS = 30
"""Newcomers are left out if they would become a neighbour of a daemon."""
WINDOW_SECONDS = 1.5
"""The least time from one change to the next."""
ANNEX_AFTER_SECONDS = 0.3
"""The time from the record of a newcomer to its IPv4 address."""
REST_SECONDS, REST_SECONDS_PER_MEMBER = 5.0, 0.001
"""The time that the daemons get to finish their start. They put off changes of the rules after a long computation."""
EPOCH_SECONDS = 300
"""Epochs are so rare that none falls into a window, where it would count as the cost of a change."""
ROLES = (Role.PEER, Role.CLIENT)


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of mesh."""

    has_clients: bool = False
    """Whether two of three members are clients."""
    has_ipv4_and_rules: bool = False
    """Whether all members have IPv4 addresses and enforce rules, and the daemons answer DNS queries."""


PEERS = Kind()
CLIENTS = Kind(has_clients=True)
EVERYTHING = Kind(has_clients=True, has_ipv4_and_rules=True)


@dataclass(frozen=True, slots=True)
class _Admitted:
    person: Person
    role: Role
    wireguard: Secret
    certificates: tuple[bytes, bytes]
    record: bytes
    annexes: tuple[bytes, ...]

    def documents(self) -> tuple[bytes, ...]:
        return (*self.certificates, self.record, *self.annexes)


class _Founder:
    """Signs the documents of a mesh with room for so many members. It is no daemon."""

    def __init__(self, kind: Kind, room: int) -> None:
        self._kind = kind
        identity, curve = new_secret(os.urandom), new_secret(os.urandom)
        self._signer = signer = MeshDocuments(MESH, identity, curve, room, int(time.time()), os.urandom)
        self.mesh = signer.mesh.id
        self.person = Person(node_key(identity), curve, "127.82.255.1")
        self._record = signer.record("founder", self.person.address, signer.credential, identity, Role.PEER)
        self._numbers: set[int] = set()
        self.peers = Rings.of(())

    def admit(self, name: str, address: str, role: Role, identity: Secret, curve: Secret) -> _Admitted:
        """A client names the relay that it would choose among the `peers`."""
        key, wireguard = node_key(identity), new_secret(os.urandom)
        certificate, credential = self._signer.admit(key, x25519_public(wireguard), x25519_public(curve), role)
        via = self.peers.preferred_peers(key)[:1] if role is Role.CLIENT else ()
        record = self._signer.record(name, address, credential.hash, identity, role, via)
        annexes: tuple[bytes, ...] = ()
        if self._kind.has_ipv4_and_rules:
            number = ipv4.choose_number(key, 0, self._numbers)
            self._numbers.add(number)
            annexes = (seal_annex(self.mesh, key, ipv4.LABEL, 1, ipv4.encode_number(number), identity).raw,)
        return _Admitted(
            Person(key, curve, address), role, wireguard, (certificate.raw, credential.raw), record, annexes
        )

    def invent_members(self, count: int) -> list[_Admitted]:
        peers = [self.invent(number) for number in range(count) if self._role(number) is Role.PEER]
        self.peers = Rings.of(tuple(sorted(each.person.key for each in peers)))
        return [*peers, *(self.invent(number) for number in range(count) if self._role(number) is Role.CLIENT)]

    def _role(self, number: int) -> Role:
        return Role.CLIENT if self._kind.has_clients and number % 3 else Role.PEER

    def invent(self, number: int) -> _Admitted:
        address = f"127.82.{number >> 8}.{number & 0xFF}"
        return self.admit(f"m{number}", address, self._role(number), new_secret(os.urandom), new_secret(os.urandom))

    def admit_daemon(self, daemon: Daemon, role: Role) -> _Admitted:
        store = Store(daemon.state, os.urandom)
        own = store.load()
        store.close()
        return self.admit(daemon.name, daemon.address, role, own.identity, own.curve)

    def write_state(self, daemon: Daemon, own: _Admitted, members: Sequence[_Admitted]) -> None:
        """Give a daemon the state folder of a member that knows these members."""
        signer = self._signer
        documents = [*signer.shared, self._record, *self._settings(members[:50])]
        documents += [raw for member in members for raw in member.documents()]
        admission = (*signer.shared, *own.certificates)
        mesh = StoredMesh(self.mesh, MESH, signer.mesh.root, MESH, WIREGUARD_PORT, own.wireguard, admission)
        store = Store(daemon.state, os.urandom)
        store.load()
        store.save_mesh(replace(mesh, documents=tuple(documents)))
        store.close()

    def _settings(self, group: Sequence[_Admitted]) -> Iterator[bytes]:
        """IPv4 for all, and rules that open one port to all members and another to a group."""
        if not self._kind.has_ipv4_and_rules:
            return
        names = {f"host{at}": (node_id(each.person.key)[:ID_LENGTH],) for at, each in enumerate(group)}
        allow = [{"from": "all", "ports": 443}, {"from": "operators", "ports": 22}]
        rules = SignedRules(orjson.dumps({"groups": {"operators": list(names)}, "allow": allow}).decode(), names)
        mesh = self._signer.mesh
        assert mesh.admin_seed is not None
        admin, at = parse(mesh.admission[0])[0], int(time.time()) - 3600
        for name, value in ((ipv4.SETTING, b"10.20.0.0/16"), (enforced_rules.SETTING, pack(rules))):
            yield from (part.raw for part in seal_setting(mesh.id, name, 1, value, admin, mesh.admin_seed, at))


def measure(kind: Kind, largest: int) -> Iterator[tuple[str, str]]:
    """Measure a mesh with so many members, and the smaller ones of `SIZES`."""
    for size in (*(size for size in SIZES if size < largest), largest):
        for change, used in _costs(kind, size).items():
            for role, milliseconds in zip(ROLES, used, strict=True):
                yield f"{change}, {size:,} members, on a {role.value}", f"{milliseconds:.1f} ms"


def _costs(kind: Kind, size: int) -> dict[str, list[float]]:
    """For each kind of change, the milliseconds of a daemon of each of the `ROLES`."""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as processes:
        founder = _Founder(kind, size + CHANGES + SPARE_NEWCOMERS)
        daemons: dict[Daemon, _Admitted] = {}
        for number, role in enumerate(ROLES, 1):
            address = f"127.83.0.{number}"
            dns = f"dnsAddress: {address}\ndnsPort: 0\n" if kind.has_ipv4_and_rules else ""
            settings = f"role: {role.value}\nheartBeatInterval: {EPOCH_SECONDS}\n{dns}"
            daemon = Daemon(Path(folder, f"daemon{number}"), address, settings)
            daemons[daemon] = founder.admit_daemon(daemon, role)
        count = size - len(daemons) - 1
        others = founder.invent_members(count)
        members = [*others, *daemons.values()]
        for daemon, own in daemons.items():
            founder.write_state(daemon, own, members)
        neighbours = Neighbours(
            founder.mesh,
            [founder.person, *(each.person for each in others)],
            {daemon.key: daemon.contact for daemon in daemons},
            sorted([founder.person.key, *(each.person.key for each in members)]),
            [each.person.key for each in members if each.role is Role.CLIENT],
            EPOCH_SECONDS,
        )
        processes.enter_context(neighbours)
        for daemon in daemons:
            daemon.start(processes)
        for daemon in daemons:
            until(partial(daemon.knows, size), f"{daemon.name} has read its disk")
        time.sleep(REST_SECONDS + REST_SECONDS_PER_MEMBER * size)
        candidates = (founder.invent(number) for number in range(size, size + CHANGES + SPARE_NEWCOMERS))
        newcomers = [each for each in candidates if neighbours.would_be_far(each.person.key, each.role)][:CHANGES]
        dying = list(filter(neighbours.is_far, sorted(each.person.key for each in others)))[:CHANGES]
        return _play(list(daemons), neighbours, newcomers, dying, size)


def _play(
    daemons: Sequence[Daemon], neighbours: Neighbours, newcomers: Sequence[_Admitted], dying: list[NodeKey], size: int
) -> dict[str, list[float]]:
    """Raises `LocalError` if a daemon has missed a change, or has taken a living member for dead."""
    joins = _windows(daemons, [partial(_join, neighbours, each) for each in newcomers])
    idle = _windows(daemons, [lambda: None] * CHANGES)
    deaths = _windows(daemons, [partial(neighbours.declare_dead, key) for key in dying])
    for daemon in daemons:
        daemon.check_alive(size + len(newcomers) - len(dying))
    rates = {daemon: median(used[daemon] / seconds for seconds, used in idle) for daemon in daemons}
    return {
        change: [median(used[daemon] - rates[daemon] * seconds for seconds, used in windows) for daemon in daemons]
        for change, windows in (("a join", joins), ("a death", deaths))
    }


def _join(neighbours: Neighbours, newcomer: _Admitted) -> None:
    neighbours.spread([*newcomer.certificates, newcomer.record])
    neighbours.add_member(newcomer.person.key)
    if newcomer.annexes:
        time.sleep(ANNEX_AFTER_SECONDS)
        neighbours.spread(list(newcomer.annexes))


def _windows(
    daemons: Sequence[Daemon], changes: Iterable[Callable[[], None]]
) -> list[tuple[float, dict[Daemon, float]]]:
    """For each change, the seconds until all daemons have dealt with it, and the milliseconds that each has used."""
    windows = []
    for change in changes:
        began, before = time.monotonic(), {daemon: processor_seconds(daemon.pid) for daemon in daemons}
        change()
        time.sleep(max(0.0, began + WINDOW_SECONDS - time.monotonic()))
        for daemon in daemons:
            until(partial(_is_resting, daemon.pid), f"{daemon.name} rests")
        used = {daemon: 1000 * (processor_seconds(daemon.pid) - before[daemon]) for daemon in daemons}
        windows.append((time.monotonic() - began, used))
    return windows


def _is_resting(pid: int) -> bool:
    """Whether no thread runs, or waits for a processor."""
    states = (file.read_text().rpartition(") ")[2][0] for file in Path(f"/proc/{pid}/task").glob("*/stat"))
    return "R" not in states
