"""Caches the state of one WireGuard interface, and applies a desired state (a *plan*) to it through a backend.

Reading thousands of peers from the system is slow. So the cache is changed only by the operations that are applied.
After a failure, or when another process has changed the interface, it is read again.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from ipaddress import IPv6Interface, IPv6Network

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import x25519_public
from smeg.errors import LocalError, Problem
from smeg.model.tracked_map import changed_keys
from smeg.model.tunnels.interface import (
    KINDS,
    Backend,
    BackendOnHost,
    BatchingBackend,
    InterfaceSpec,
    InterfaceState,
    Operation,
    PeerStats,
    RemovePeer,
    SetPeer,
    Table,
    WgPeer,
)
from smeg.model.tunnels.interface_model import InterfaceModel
from smeg.model.tunnels.operations import compute_operations
from smeg.util.replacing import replace

OpenBackend = Callable[[InterfaceSpec], Backend]
Stats = Mapping[bytes, PeerStats]
RETRY_AFTER = 5.0
"""Seconds that callers wait after a failure."""
TEMPORARY_KEEPALIVE = 25
"""Seconds. WireGuard sends a packet as soon as a keepalive is switched on. Then the old value is set again."""


class Interface:
    """One WireGuard interface: its backend, a cache of its state, and the last plan that was applied to it."""

    def __init__(self, spec: InterfaceSpec, open_backend: OpenBackend, ports: tuple[int, ...]) -> None:
        """`ports`: the UDP ports to try in turn."""
        self._spec = spec
        self._open_backend = open_backend
        self.ports = ports
        self.name = spec.name
        self.private_key = spec.private_key
        self.public_key = x25519_public(spec.private_key)
        self.backend: Backend | None = None
        self._host_backend: BackendOnHost | None = None
        """The same backend, if its interface is a real one."""
        self._unread: InterfaceSpec | None = None
        """The interface that the last `open` has left on the host, because it could not be read."""
        self._cached: InterfaceModel | None = None
        """None if the interface has to be read."""
        self.addresses: tuple[IPv6Interface, ...] = ()
        """The addresses in the last plan."""
        self.planned: Mapping[bytes, WgPeer] = {}
        """The peers in the last plan. If a peer has roamed since, WireGuard has a newer endpoint."""
        self._is_as_planned = False
        """Whether the cached peers are the `planned` ones. Then only the peers that a plan changes are compared."""
        self.needs_apply = False
        """Whether peers have to be reset, `send_keepalives` has failed, or the interface is gone.
        Callers retry a failed `apply`."""
        self._to_reset: set[bytes] = set()
        self._endpoints_to_keep: set[bytes] = set()
        self._keepalive_counts = Counter[bytes]()
        self.operation_counts = Counter(dict.fromkeys(KINDS.values(), 0))

    @property
    def is_open(self) -> bool:
        return self.backend is not None

    @property
    def peers(self) -> Mapping[bytes, WgPeer]:
        return self._cached.peers if self._cached is not None else {}

    @property
    def notes(self) -> tuple[Problem, ...]:
        """The backend's warnings for `status`."""
        return self._host_backend.notes if self._host_backend is not None else ()

    def program_version(self) -> str:
        return self._host_backend.program_version() if self._host_backend is not None else ""

    def open(self) -> tuple[Backend, InterfaceState]:
        """Create the interface, or adopt the existing one, on the first free port. Raises `LocalError`."""
        for port in self.ports[:-1]:
            try:
                return self._open_at(port)
            except LocalError as error:
                if error.problem.code != "port-in-use":
                    raise
        return self._open_at(self.ports[-1])

    def _open_at(self, port: int) -> tuple[Backend, InterfaceState]:
        spec = replace(self._spec, listen_port=port)
        self.backend = backend = self._open_backend(spec)
        self._host_backend = backend if isinstance(backend, BackendOnHost) else None
        self._unread = None
        try:
            state = backend.read()
        except LocalError:
            self.detach()
            self._unread = spec
            raise
        self._cached = InterfaceModel(state)
        self.planned = state.peers
        self._is_as_planned = False
        return backend, state

    def close(self) -> None:
        """Remove the interface, if there is one. The cache keeps its last state until the next `open`."""
        backend = self.backend if self._unread is None else self._open_backend(self._unread)
        self.backend = self._host_backend = self._unread = None
        if backend is not None:
            backend.close()

    def detach(self) -> None:
        """Close the backend's sockets. The interface and its tunnels stay for the next `open`, of any daemon."""
        backend = self._host_backend
        self.backend = self._host_backend = None
        if backend is not None:
            backend.detach()

    def apply(self, wanted: InterfaceState) -> tuple[tuple[Operation, ...], list[bytes]]:
        """Reach this state. Returns the operations (without resets) and the added peers. Raises `LocalError`."""
        assert self.backend is not None, "the interface is open"
        self.needs_apply = False
        try:
            model = self._cached if self._cached is not None else InterfaceModel(self.backend.read())
            keys = self._peers_to_compare(model, wanted)
            configured = self._configured_endpoints(keys, wanted)
            removals = tuple(RemovePeer(key) for key in sorted(self._to_reset) if key in model.peers)
            model.apply(removals)
            operations = compute_operations(model, wanted, configured, keys)
            added = sorted(key for key in keys if key in wanted.peers and key not in model.peers)
            self.backend.apply((*removals, *operations))
        except LocalError as error:
            self._cached = None
            if error.problem.code == "device-gone":
                with suppress(LocalError):
                    self.close()
            raise

        self._to_reset.clear()
        self._endpoints_to_keep.clear()
        model.apply(operations)
        self._cached = model
        self.addresses = wanted.addresses
        self.planned = wanted.peers
        self._is_as_planned = True
        self.operation_counts.update(KINDS[type(operation)] for operation in operations)
        return operations, added

    def _configured_endpoints(self, keys: Iterable[bytes], wanted: InterfaceState) -> dict[bytes, Endpoint]:
        """The endpoints that count as set already. `compute_operations` lets a peer that has roamed from one stay."""
        configured: dict[bytes, Endpoint] = {}
        for key in keys:
            peer = self.planned.get(key)
            if peer and peer.endpoint:
                configured[key] = peer.endpoint
        for key in self._endpoints_to_keep:
            peer = wanted.peers.get(key)
            if peer and peer.endpoint:
                configured[peer.public_key] = peer.endpoint
        return configured

    def _peers_to_compare(self, model: InterfaceModel, wanted: InterfaceState) -> set[bytes]:
        if self._cached is not None and self._is_as_planned:
            return changed_keys(self.planned, wanted.peers) | self._to_reset
        return {*model.peers, *wanted.peers}

    def reset_peers(self, keys: Iterable[bytes]) -> None:
        """The next `apply` removes these peers and adds them again. Only then do they start a handshake at once."""
        self._to_reset.update(keys)
        self.needs_apply |= bool(self._to_reset)

    def keep_endpoint(self, key: bytes) -> None:
        """The next `apply` leaves this peer at the endpoint to which it has roamed, even if the planned one changes."""
        self._endpoints_to_keep.add(key)

    def can_dial(self, key: bytes) -> bool:
        """Whether this peer has an endpoint. Otherwise the other end has to start each handshake."""
        return key in self.planned and self.planned[key].endpoint is not None

    def reload(self) -> bool:
        """Read the open interface into the cache. Returns whether the cache was still correct."""
        assert self.backend is not None, "the interface is open"
        try:
            found = self.backend.read()
        except LocalError:
            self._cached = None
            return False
        unchanged = self._cached is not None and found == self._cached.state()
        self._cached = InterfaceModel(found)
        self._is_as_planned &= unchanged
        return unchanged

    @property
    def descriptors(self) -> tuple[int, ...]:
        """File descriptors that become readable when another process has changed something."""
        return self._host_backend.descriptors if self._host_backend is not None else ()

    def poll_host_changed(self) -> bool:
        """Whether another process has changed something since the last call."""
        return self._host_backend is not None and self._host_backend.has_changed()

    def is_link_unchanged(self) -> bool:
        """Whether addresses and routes are as planned. Peers are skipped, because reading thousands is slow."""
        if self._host_backend is None or self._cached is None:
            return True
        link = self._cached.without_peers()
        try:
            found = self._host_backend.read_link()
        except LocalError:
            return False
        return link == replace(found, public_key=link.public_key, listen_port=link.listen_port, fwmark=link.fwmark)

    def read_stats(self) -> Stats:
        """Like `try_read_stats`, but empty after a failure."""
        return self.try_read_stats() or {}

    def try_read_stats(self) -> Stats | None:
        """Poll WireGuard for the counters of all peers. None after a failure, whose reason the next check finds."""
        try:
            return self.backend.handshakes() if self.backend is not None else None
        except LocalError as error:
            if error.problem.code == "device-gone":
                # The next `apply` reads the interface, fails in the same way, and closes it.
                self._cached = None
                self.needs_apply = True
            return None

    def without_peers(self) -> InterfaceState | None:
        """The cached state without the peers, of which there may be thousands. None if the interface has to be read."""
        return self._cached.without_peers() if self._cached is not None else None

    def limit_packet_sizes(self, sizes: Mapping[tuple[Table, IPv6Network], int]) -> bool:
        """Set the MTU of these routes. Returns whether that worked."""
        try:
            if self.backend is not None:
                self.backend.limit_packet_sizes(sizes)
        except LocalError:
            return False
        return self.backend is not None

    def limit_batches(self, packets: int | None) -> bool:
        """Limit the packets in a batch, if this WireGuard may send batches. Returns whether that worked."""
        if self.backend is None:
            return False
        try:
            if isinstance(self.backend, BatchingBackend):
                self.backend.limit_batches(packets)
        except LocalError:
            return False
        return True

    def send_keepalives(self, endpoints: Mapping[bytes, Endpoint | None], restart: bool = False) -> None:
        """Make WireGuard send a keepalive to these peers, and set these endpoints. None leaves an endpoint as it is.
        `restart`: remove the peers first, so that a handshake starts at once. Then each needs an endpoint."""
        backend = self.backend
        cached = self.peers
        peers = [replace(cached[key], endpoint=endpoint) for key, endpoint in endpoints.items() if key in cached]
        if backend is None or not peers:
            return
        self._keepalive_counts.update(peer.public_key for peer in peers)
        try:
            backend.apply(tuple(RemovePeer(peer.public_key) for peer in peers if restart))
            # Switch the keepalive off, on (which sends a packet), and back to its planned value.
            backend.apply(tuple(SetPeer(replace(peer, keepalive=0)) for peer in peers if peer.keepalive))
            backend.apply(tuple(SetPeer(replace(peer, keepalive=TEMPORARY_KEEPALIVE)) for peer in peers))
            backend.apply(tuple(SetPeer(replace(peer, endpoint=None)) for peer in peers))
        except LocalError:
            self._cached = None
            self.needs_apply = True

    def take_keepalive_counts(self) -> Mapping[bytes, int]:
        """The number of keepalives that `send_keepalives` has sent to each peer since the last call."""
        counts, self._keepalive_counts = self._keepalive_counts, Counter()
        return counts
