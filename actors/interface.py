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

from smeg.device.plan import plan
from smeg.device.simulated import Simulated
from smeg.documents.endpoints import Endpoint
from smeg.errors import LocalError, Problem
from smeg.model.device import (
    KINDS,
    Backend,
    DeviceState,
    Handshake,
    InterfaceSpec,
    OnHost,
    Operation,
    RemovePeer,
    SetPeer,
    Table,
    WgPeer,
)
from smeg.model.forwarding import Need

OpenBackend = Callable[[InterfaceSpec], Backend]
NUDGE_KEEPALIVE = 25
"""Seconds. WireGuard sends a packet as soon as a keepalive is switched on. Then the old value is set again."""


class Interface:
    def __init__(self, spec: InterfaceSpec, open_backend: OpenBackend) -> None:
        self._spec = spec
        self._open_backend = open_backend
        self.backend: Backend | None = None
        """None while there is no interface."""
        self._known: Simulated | None = None
        """The last known state. None if the interface has to be read."""
        self.planned: Mapping[bytes, WgPeer] = {}
        """The configuration of each peer in the last plan. If the endpoint has changed since, WireGuard has the newer
        one."""
        self._dropped: set[bytes] = set()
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
            self.backend, self._known, self.planned = backend, Simulated(state), state.peers
            return backend, state
        assert failure is not None, "there is at least one port to try"
        raise failure

    def close(self) -> bool:
        """Remove the interface. Returns whether there was one."""
        backend, self.backend = self.backend, None
        if backend is not None:
            backend.close()
        return backend is not None

    def change(self, backend: Backend, target: DeviceState) -> tuple[tuple[Operation, ...], list[bytes]]:
        """Change the interface to the state `target`. Returns the operations, and the peers that are new. Raises
        `LocalError`."""
        try:
            known = self._known if self._known is not None else Simulated(backend.read())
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
                self.backend = None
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
        self._known = Simulated(found)
        return unchanged

    # Changes that other programs make to the host of a real interface.

    @property
    def descriptors(self) -> tuple[int, ...]:
        """Descriptors that can be read when another program has changed something."""
        return self.backend.descriptors if isinstance(self.backend, OnHost) else ()

    def heard(self) -> bool:
        """Whether another program has changed something since the last call."""
        return isinstance(self.backend, OnHost) and self.backend.heard()

    def is_in_place(self) -> bool:
        """Whether addresses, routes and rules are as planned. Peers are not checked, because reading thousands is
        slow."""
        if not isinstance(self.backend, OnHost) or self._known is None:
            return True
        known = self._known.without_peers()
        try:
            found = self.backend.look()
        except LocalError:
            return False
        return known == replace(found, public_key=known.public_key, listen_port=known.listen_port, fwmark=known.fwmark)

    def let_pass(self, need: Need, manage: bool) -> list[Problem]:
        """Let packet filters pass what others need, if `manage` allows changes. Returns the problems with what they
        still drop."""
        return self.backend.let_pass(need, manage) if isinstance(self.backend, OnHost) else []

    def handshakes(self) -> Mapping[bytes, Handshake] | None:
        """Ask WireGuard for the handshakes of all peers. None if it cannot be asked. The next look at the interface
        then finds the reason."""
        try:
            return self.backend.handshakes() if self.backend is not None else None
        except LocalError:
            return None

    def without_peers(self) -> DeviceState | None:
        """The known state without the peers, of which there may be thousands. None if the interface has to be read."""
        return self._known.without_peers() if self._known is not None else None

    def narrow(self, sizes: Mapping[tuple[Table, IPv6Network], int]) -> bool:
        """Limit the size of packets on these routes, in bytes. Returns whether that worked."""
        try:
            if self.backend is not None:
                self.backend.narrow(sizes)
        except LocalError:
            return False
        return self.backend is not None

    def nudge(self, batch: list[bytes], late: list[bytes], stay: bool) -> bool:
        """Make WireGuard send something to these peers, so that new tunnels start a handshake. Peers in `late` get
        something only if they have never completed one. `stay`: send it to the endpoints that WireGuard uses now.
        Returns whether that worked."""
        backend, known = self.backend, self.peers
        if backend is None or self._known is None:
            return True
        # A peer without an endpoint is a client, which has to start the handshake itself.
        dialled = {key: known[key] for key in (*batch, *late) if key in known and known[key].endpoint is not None}
        seen = (self.handshakes() if stay or late else None) or {}
        # If WireGuard is told the endpoint that it uses, it chooses its source address again. Otherwise wireguard-go
        # would use an address that the host has lost for another 15 s.
        places = {key: tunnel.endpoint for key, tunnel in seen.items()} if stay else {}
        kept = [replace(dialled[key], endpoint=places.get(key)) for key in batch if key in dialled]
        # WireGuard repeats a lost handshake only after 5 s, unless the peer is removed and added again.
        silent = [key for key in late if key in dialled and key in seen and seen[key].age is None]
        return self._have_sent(backend, [*kept, *(dialled[key] for key in silent)], anew=silent)

    def greet(self, places: Mapping[bytes, Endpoint], anew: bool = False) -> None:
        """Make WireGuard send something to these peers at these endpoints, and keep these endpoints. `anew`: the peers
        are removed first. Otherwise WireGuard might wait for 5 s, because it has just tried in vain."""
        if self.backend is not None and self._known is not None:
            known = self.peers
            greeted = [replace(known[key], endpoint=places[key]) for key in places if key in known]
            self._have_sent(self.backend, greeted, [peer.public_key for peer in greeted] if anew else ())

    def _have_sent(self, backend: Backend, peers: list[WgPeer], anew: Iterable[bytes] = ()) -> bool:
        """Make WireGuard send something to these peers, by switching a keepalive on. Peers in `anew` are removed first.
        Returns whether that worked."""
        if not peers:
            return True
        try:
            backend.apply(tuple(RemovePeer(key) for key in anew))
            backend.apply(tuple(SetPeer(replace(peer, keepalive=0)) for peer in peers if peer.keepalive))
            backend.apply(tuple(SetPeer(replace(peer, keepalive=NUDGE_KEEPALIVE)) for peer in peers))
            backend.apply(tuple(SetPeer(replace(peer, endpoint=None)) for peer in peers))
        except LocalError:
            # This only costs time, because the first packet starts a handshake, too. The next plan corrects what is
            # left behind.
            self._known = None
            return False
        return True
