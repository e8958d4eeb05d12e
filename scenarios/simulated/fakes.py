"""Provides the fakes of a simulated daemon: its control actor, disk, uplink prober, underlay, interface and ML-KEM."""

import sqlite3
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from hashlib import shake_256
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from typing import NoReturn, Protocol
from weakref import finalize

from actors.control import mailbox as control
from actors.paths.ml_kem import CIPHERTEXT_BYTES, PUBLIC_BYTES, SHARED_BYTES
from actors.prober import mailbox as prober
from actors.prober.service_monitor import ServiceMonitor
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from actors.runtime.mailbox import Direct
from actors.wireguard_device import mailbox as device
from actors.wireguard_device.actor import WireGuardDeviceActor
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Entropy, Secret
from smeg.documents.signing import document_hash
from smeg.edges.disk.journal_table import JournalTable
from smeg.errors import LocalError, Problem
from smeg.model.routes.problems import NO_TARGET_ANSWERS
from smeg.model.storage.damage import StateDamage
from smeg.model.storage.dormancy import Dormancy
from smeg.model.storage.journal import JournalEntry, Past
from smeg.model.storage.machine import MachineChange
from smeg.model.storage.manifest import Manifest
from smeg.model.storage.stored_mesh import EndedMesh, StoredMesh
from smeg.model.tunnels.flow import DEFAULT_SOURCE, Flow
from smeg.model.tunnels.local_addresses import LocalAddresses
from smeg.model.tunnels.port import OffloadResult, Outgoing, WireGuardPort
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule


class Listener(Protocol):
    """Gets the messages to a console."""

    def on_message(self, message: control.Inbox) -> None: ...


type _ConsoleInbox = control.Inbox | Direct[m.Request]


class Console(Actor[_ConsoleInbox, control.Outbox]):
    """A fake control actor. It forwards the scenario's requests to the daemon, and all other messages to `listener`."""

    kind = ActorKind.CONTROL

    def __init__(self, runtime: Runtime, listener: Listener) -> None:
        super().__init__(runtime)
        self._listener = listener

    def begin(self, now: float) -> Iterable[control.Outbox]:
        return [m.ControlReady()]

    def handle(self, message: _ConsoleInbox, now: float) -> Iterable[control.Outbox]:
        if isinstance(message, m.Request):
            return [message]
        self._listener.on_message(message)
        return ()


class MemoryDisk:
    """An in-memory `actors.store.actor.Disk` that survives a crash of its host. It can be full or corrupt."""

    def __init__(self, identity: Secret, curve: Secret) -> None:
        self._identity = identity
        self._curve = curve
        self._meshes: dict[str, StoredMesh] = {}
        self._documents: dict[str, dict[bytes, bytes]] = {}
        self._manifests: dict[str, Manifest] = {}
        self._ended: tuple[EndedMesh, ...] = ()
        self._journal = sqlite3.connect(":memory:", isolation_level=None, check_same_thread=False)
        finalize(self, self._journal.close)
        self.known_from_start: dict[str, Sequence[bytes]] = {}
        """By mesh: the documents of `World.know`, which all hosts share."""
        self.is_full = False
        self.damage = StateDamage()
        self.machine_change: MachineChange | None = None

    def load(self) -> m.Loaded:
        meshes = tuple(self.load_mesh(mesh) for mesh in sorted(self._meshes))
        return m.Loaded(self._identity, self._curve, meshes, ended=self._ended, machine_change=self.machine_change)

    def load_mesh(self, mesh: str) -> StoredMesh:
        if mesh not in self._meshes:
            raise LocalError("mesh-unknown", f"no mesh {mesh} on this disk")
        documents = tuple(self._documents[mesh].values())
        manifest = self._manifests.get(mesh, Manifest())
        return replace(self._meshes[mesh], documents=documents, manifest=manifest)

    def check_damage(self) -> list[str]:
        return []

    def repair(self) -> None:
        pass

    def save_mesh(self, mesh: StoredMesh) -> None:
        self._check_not_full()
        if mesh.id not in self._meshes:
            self._ended = ()
        self._meshes[mesh.id] = mesh
        self._documents.setdefault(mesh.id, {})
        self.save_documents(mesh.id, mesh.documents)

    def save_documents(self, mesh: str, documents: tuple[bytes, ...]) -> None:
        self.replace_documents(mesh, (), documents)

    def replace_documents(
        self,
        mesh: str,
        obsolete_hashes: tuple[bytes, ...],
        documents: tuple[bytes, ...],
        journal: JournalEntry | None = None,
    ) -> None:
        self._check_not_full()
        if mesh not in self._documents:
            raise LocalError("mesh-unknown", f"no mesh {mesh} on this disk")
        stored = self._documents[mesh]
        dropped = {key: stored.pop(key) for key in obsolete_hashes if key in stored}
        stored.update((document_hash(raw), raw) for raw in documents)
        if journal is not None:
            JournalTable(self._journal, mesh).write(journal, dropped, stored.get)

    def read_journal(self, mesh: str, time: int) -> Past:
        past = JournalTable(self._journal, mesh).read(time, self._documents[mesh])
        known = self.known_from_start.get(mesh, ())
        then = None if past.then is None else (*known, *past.then)
        return replace(past, documents=(*known, *past.documents), then=then)

    def lose_journal(self) -> None:
        """As on a host that has just been upgraded from 2.0.0."""
        for mesh in self._documents:
            JournalTable(self._journal, mesh).clear()

    def save_manifest(self, mesh: str, manifest: Manifest) -> None:
        self._manifests[mesh] = manifest

    def take_problems(self) -> tuple[Problem, ...]:
        return ()

    def delete_signing_keys(self, mesh: str) -> None:
        """`forget_mesh` keeps none here."""

    def forget_mesh(self, mesh: str, ended: EndedMesh | None = None) -> None:
        if ended is not None:
            self._ended += (ended,)
        JournalTable(self._journal, mesh).clear()
        self._meshes.pop(mesh, None)
        self._documents.pop(mesh, None)
        self._manifests.pop(mesh, None)

    def save_dormancy(self, mesh: str, dormancy: Dormancy | None, ended: EndedMesh | None = None) -> None:
        self._check_not_full()
        self._meshes[mesh] = replace(self._meshes[mesh], dormancy=dormancy)
        if ended is not None or dormancy is None:
            others = (each for each in self._ended if each.mesh != mesh)
            self._ended = (*others, *filter(None, [ended]))

    def set_aside(self) -> Path:
        self.lose_journal()
        self._meshes = {}
        self._documents = {}
        self._manifests = {}
        return Path("copy-1")

    def save_hours_alone(self, hours: int) -> None:
        pass

    def take_backup(self, spare_folder: Path) -> NoReturn:
        raise LocalError("no-backup", "this disk is memory")

    def mark_backed_up(self, meshes: Iterable[str]) -> None:
        pass

    def mark_root_exported(self, mesh: str) -> None:
        pass

    def save_endpoints(self, mesh: str, endpoints: Iterable[Endpoint]) -> None:
        if mesh in self._meshes:
            self._meshes[mesh] = replace(self._meshes[mesh], worked=tuple(endpoints))

    def forget_root(self, mesh: str) -> None:
        pass

    def unbacked_meshes(self) -> frozenset[str]:
        return frozenset()

    def unbacked_roots(self) -> frozenset[str]:
        return frozenset()

    def close(self) -> None:
        pass

    def _check_not_full(self) -> None:
        if self.is_full:
            raise LocalError("disk-full", "no space left on the simulated disk", "make room")

    def copy(self) -> MemoryDisk:
        clone = MemoryDisk(self._identity, self._curve)
        clone._meshes = dict(self._meshes)
        clone._manifests = dict(self._manifests)
        clone._documents = {mesh: dict(documents) for mesh, documents in self._documents.items()}
        clone.known_from_start = dict(self.known_from_start)
        self._journal.backup(clone._journal)
        return clone

    def corrupt(self) -> None:
        """Lose the database, as if it were corrupt. Keys and meshes survive, because they are in other files."""
        self.lose_journal()
        self.known_from_start = {}
        for mesh, documents in self._documents.items():
            documents.clear()
            self._manifests[mesh] = replace(self._manifests.get(mesh, Manifest()), was_damaged=True)


@dataclass(frozen=True, slots=True)
class ProbeResult:
    """Tells the prober whether the network behind this host can be reached."""

    reached: bool


@dataclass(slots=True)
class _InstantProbe:
    """A `actors.prober.service_monitor.Probe` that is over at once."""

    fault: str
    is_waiting: bool = False

    def poll(self) -> bool:
        return True

    def close(self) -> None:
        pass


type _ProberInbox = prober.Inbox | Direct[ProbeResult]


class Prober(Actor[_ProberInbox, prober.Outbox]):
    """A prober whose results are set by `ProbeResult` messages. Service addresses have the daemon's own hysteresis."""

    kind = ActorKind.PROBER

    def __init__(self, runtime: Runtime, reached: bool, checks_uplink: bool = True) -> None:
        super().__init__(runtime)
        self._reached = reached
        self._checks_uplink = checks_uplink
        self._services = ServiceMonitor(self._probe_service)

    def begin(self, now: float) -> Iterable[prober.Outbox]:
        return self.handle(ProbeResult(self._reached), now)

    def handle(self, message: _ProberInbox, now: float) -> Iterable[prober.Outbox]:
        if not isinstance(message, ProbeResult):
            self._services.handle(message, now)
            return []
        self._reached = message.reached
        return [m.UplinkChanged(message.reached)] if self._checks_uplink else []

    def act(self, schedule: Schedule) -> list[prober.Outbox]:
        return [*self._services.act(schedule)]

    def _probe_service(self, check: m.ServiceCheck, must_react: bool) -> _InstantProbe:
        return _InstantProbe("" if self._reached else f"its check of port {check.port} failed: Connection refused")

    def problems(self) -> Iterable[Problem]:
        return (NO_TARGET_ANSWERS,) if self._checks_uplink and not self._reached else ()


class NullPort:
    """A `smeg.model.tunnels.port.WireGuardPort` that receives nothing and discards what is sent."""

    is_usable = True
    descriptors: tuple[int, ...] = ()
    last_offload = OffloadResult()

    def __init__(self) -> None:
        self.local_addresses = LocalAddresses()

    def set_session_filter(self, sessions: Collection[int]) -> None:
        pass

    def offload(self, flows: Collection[Flow]) -> None:
        pass

    def can_offload_to_proxies(self) -> bool:
        return False

    def offloaded_flows(self) -> Collection[Flow]:
        return ()

    def flush_flows(self) -> None:
        pass

    def received(self) -> Iterator[tuple[Endpoint, bytes]]:
        return iter(())

    def send_all(self, packets: Sequence[Outgoing]) -> None:
        for packet in packets:
            self.send(*packet)

    def send(self, payload: bytes, to: Endpoint, local: str = DEFAULT_SOURCE) -> None:
        pass

    def close(self) -> None:
        pass


class LiteralUnderlay:
    """A no-op `actors.wireguard_device.underlay.Underlay`. All endpoints are IP literals, so nothing is resolved."""

    def candidates(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        return endpoints

    def resolve_again(self, endpoints: tuple[Endpoint, ...], now: float) -> None:
        pass

    def refresh(self, now: float) -> None:
        pass

    def may_be_overlay(self, endpoint: Endpoint, now: float) -> bool:
        return False

    def own_endpoints(self, port: int) -> tuple[Endpoint, ...]:
        return ()

    def source_address(self, endpoint: Endpoint) -> IPv4Address | IPv6Address | None:
        return None

    def mtu_to(self, endpoint: Endpoint) -> int | None:
        return None

    def recent_addresses(self, interface: str) -> frozenset[IPv6Address]:
        return frozenset()

    def traffic_descriptor(self) -> int | None:
        return None

    def send_from_other_port(self, packet: bytes, endpoints: tuple[Endpoint, ...]) -> None:
        pass

    def take_other_port_replies(self) -> list[tuple[Endpoint, bytes]]:
        return []

    def send_echo(self, interface: str, to: IPv6Address, number: int, size: int) -> None:
        pass

    def take_echo_replies(self) -> list[tuple[IPv6Address, int, float]]:
        return []

    def open_port(self, port: int) -> WireGuardPort:
        return NullPort()

    def on_resolved(self, resolved: Callable[[], None]) -> None:
        pass

    def close(self) -> None:
        pass


class NullDevice(WireGuardDeviceActor):
    """A WireGuard device actor without an interface, so that thousands of nodes need not configure each other."""

    def begin(self, now: float) -> Iterable[device.Outbox]:
        return [m.InterfaceReady(self.mesh, "none", "dry-run", 51820)]

    def handle(self, message: device.Inbox, now: float) -> Iterable[device.Outbox]:
        return ()


class SimulatedMlKem:
    """A deterministic, insecure fake with the interface and sizes of `actors.paths.ml_kem.MlKem`. OpenSSL uses
    its own random numbers, so with the real one, equal seeds would give different runs."""

    def __init__(self, entropy: Entropy) -> None:
        self._entropy = entropy

    def public_key(self, seed: bytes) -> bytes:
        return shake_256(seed).digest(PUBLIC_BYTES)

    def encapsulate(self, public: bytes) -> tuple[bytes, bytes]:
        ciphertext = self._entropy(CIPHERTEXT_BYTES)
        return _shared(public, ciphertext), ciphertext

    def decapsulate(self, seed: bytes, ciphertext: bytes) -> bytes:
        return _shared(self.public_key(seed), ciphertext)


def _shared(public: bytes, ciphertext: bytes) -> bytes:
    return shake_256(public + ciphertext).digest(SHARED_BYTES)
