"""One WireGuard interface: what it looks like now, and how it is changed to what a plan says.

Reading thousands of peers from the system is slow. So their state is remembered, and changed only by the operations
that are applied. After a failure, or when another program has changed the interface, it is read again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from ipaddress import IPv6Network

from smeg.device.interface_model import InterfaceModel
from smeg.device.plan import plan
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import x25519_public
from smeg.errors import LocalError, Problem
from smeg.model.device import (
    KINDS,
    Backend,
    DeviceState,
    InterfaceSpec,
    OnHost,
    Operation,
    PeerStats,
    RemovePeer,
    SetPeer,
    Table,
    WgPeer,
)
from smeg.model.forwarding import Need

OpenBackend = Callable[[InterfaceSpec], Backend]
BRIEF_KEEPALIVE = 25
"""Seconds. WireGuard sends a packet as soon as a keepalive is switched on. Then the old value is set again."""


class Interface:
    def __init__(self, spec: InterfaceSpec, open_backend: OpenBackend) -> None:
        self._spec = spec
        self.name, self.private_key = spec.name, spec.private_key
        self.public_key = x25519_public(spec.private_key)
        self._open_backend = open_backend
        self.backend: Backend | None = None
        """None while there is no interface."""
        self._on_host: OnHost | None = None
        """The same backend, if its interface is a real one."""
        self._known: InterfaceModel | None = None
        """The last known state. None if the interface has to be read."""
        self.planned: Mapping[bytes, WgPeer] = {}
        """The configuration of each peer in the last plan. If the endpoint has changed since, WireGuard has the newer
        one."""
        self.needs_plan = False
        """Whether peers were dropped, or a failure has left the interface in an unknown state."""
        self._dropped: set[bytes] = set()
        self._keepalive_counts = Counter[bytes]()
        self.operations = Counter(dict.fromkeys(KINDS.values(), 0))
        """How often each kind of operation was carried out."""

    @property
    def peers(self) -> Mapping[bytes, WgPeer]:
        """The peers of the interface, as far as they are known without reading it."""
        return self._known.peers if self._known is not None else {}

    def open(self, ports: Iterable[int]) -> tuple[Backend, DeviceState]:
        """Create the interface, or adopt the existing one, on the first free port. Raises `LocalError`."""
        failure: LocalError | None = None
        for port in ports:
            try:
                backend = self._open_backend(replace(self._spec, listen_port=port))
                state = backend.read()
            except LocalError as error:
                failure = error
                if error.problem.code == "port-in-use":
                    continue
                break
            self.backend, self._known, self.planned = backend, InterfaceModel(state), state.peers
            self._on_host = backend if isinstance(backend, OnHost) else None
            return backend, state
        assert failure is not None, "there is at least one port to try"
        raise failure

    def close(self) -> bool:
        """Remove the interface. Returns whether there was one."""
        backend, self.backend, self._on_host = self.backend, None, None
        if backend is not None:
            backend.close()
        return backend is not None

    def change(self, backend: Backend, target: DeviceState) -> tuple[tuple[Operation, ...], list[bytes]]:
        """Change the interface to the state `target`. Returns the operations, and the peers that are new. Raises
        `LocalError`."""
        self.needs_plan = False
        try:
            known = self._known if self._known is not None else InterfaceModel(backend.read())
            configured = {key: peer.endpoint for key, peer in self.planned.items() if peer.endpoint is not None}
            removals = tuple(RemovePeer(key) for key in sorted(self._dropped & known.peers.keys()))
            self._dropped.clear()
            known.apply(removals)
            operations = plan(known, target, configured)
            new = [key for key in target.peers if key not in known.peers]
            backend.apply((*removals, *operations))
        except LocalError as error:
            self._known = None
            if error.problem.code == "device-gone":
                self.backend = self._on_host = None
                with suppress(LocalError):
                    backend.close()
            raise
        known.apply(operations)
        self._known = known
        self.planned = target.peers
        self.operations.update(KINDS[type(operation)] for operation in operations)
        return operations, new

    def drop(self, keys: Iterable[bytes]) -> None:
        """The next change removes these peers and adds them again. Only then do they start a handshake at once."""
        self._dropped.update(keys)
        self.needs_plan |= bool(self._dropped)

    def can_dial(self, key: bytes) -> bool:
        """Whether this peer has an endpoint. Otherwise the other end has to start each handshake."""
        return key in self.planned and self.planned[key].endpoint is not None

    def is_unchanged(self, backend: Backend) -> bool:
        """Read the interface. Returns whether it is still as planned."""
        try:
            found = backend.read()
        except LocalError:
            self._known = None
            return False
        unchanged = self._known is not None and found == self._known.state()
        self._known = InterfaceModel(found)
        return unchanged

    # Changes that other programs make to the host of a real interface.

    @property
    def descriptors(self) -> tuple[int, ...]:
        """Descriptors that can be read when another program has changed something."""
        return self._on_host.descriptors if self._on_host is not None else ()

    def has_changed(self) -> bool:
        """Whether another program has changed something since the last call."""
        return self._on_host is not None and self._on_host.has_changed()

    def is_in_place(self) -> bool:
        """Whether addresses, routes and rules are as planned. Peers are not checked, because reading thousands is
        slow."""
        if self._on_host is None or self._known is None:
            return True
        known = self._known.without_peers()
        try:
            found = self._on_host.read_link()
        except LocalError:
            return False
        return known == replace(found, public_key=known.public_key, listen_port=known.listen_port, fwmark=known.fwmark)

    def let_pass(self, need: Need, manage: bool) -> list[Problem]:
        """Let packet filters pass what others need, if `manage` allows changes. Returns the problems with what they
        still drop."""
        return self._on_host.let_pass(need, manage) if self._on_host is not None else []

    def read_stats(self) -> Mapping[bytes, PeerStats] | None:
        """Ask WireGuard for the handshakes of all peers. None if it cannot be asked. The next check of the interface
        then finds the reason."""
        try:
            return self.backend.handshakes() if self.backend is not None else None
        except LocalError:
            return None

    def without_peers(self) -> DeviceState | None:
        """The known state without the peers, of which there may be thousands. None if the interface has to be read."""
        return self._known.without_peers() if self._known is not None else None

    def limit_packet_sizes(self, sizes: Mapping[tuple[Table, IPv6Network], int]) -> bool:
        """Limit the size of packets on these routes, in bytes. Returns whether that worked."""
        try:
            if self.backend is not None:
                self.backend.limit_packet_sizes(sizes)
        except LocalError:
            return False
        return self.backend is not None

    def send_keepalives(self, endpoints: Mapping[bytes, Endpoint | None], restart: bool = False) -> None:
        """Make WireGuard send a keepalive to these peers, and keep these endpoints. None leaves an endpoint as it is.
        `restart`: remove the peers first, so that a handshake starts at once."""
        backend, known = self.backend, self.peers
        peers = [replace(known[key], endpoint=endpoint) for key, endpoint in endpoints.items() if key in known]
        if backend is None or not peers:
            return
        self._keepalive_counts.update(peer.public_key for peer in peers)
        try:
            backend.apply(tuple(RemovePeer(peer.public_key) for peer in peers if restart))
            backend.apply(tuple(SetPeer(replace(peer, keepalive=0)) for peer in peers if peer.keepalive))
            backend.apply(tuple(SetPeer(replace(peer, keepalive=BRIEF_KEEPALIVE)) for peer in peers))
            backend.apply(tuple(SetPeer(replace(peer, endpoint=None)) for peer in peers))
        except LocalError:
            self._known, self.needs_plan = None, True

    def take_keepalive_counts(self) -> Mapping[bytes, int]:
        """The number of keepalives that `send_keepalives` has sent to each peer since the last call."""
        counts, self._keepalive_counts = self._keepalive_counts, Counter()
        return counts
