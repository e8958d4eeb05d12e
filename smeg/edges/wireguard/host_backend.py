"""Implements what the kernel and userspace WireGuard backends share: the link, its addresses and its routes."""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from contextlib import ExitStack, closing
from ipaddress import IPv6Network

from msgspec import Struct

from smeg.documents.keys import x25519_public
from smeg.edges.netlink.host_watch import HostWatch
from smeg.edges.system.daemon_user import CAPABILITIES, own_capabilities
from smeg.edges.wireguard.allowed_ips import AllowedIps
from smeg.edges.wireguard.errors import check_mtu, check_name, interface_taken, no_permission, translate_errors
from smeg.edges.wireguard.routes import Routes, prefixes_by_table
from smeg.edges.wireguard.rtnetlink import Link, RouteSocket
from smeg.errors import LocalError, Problem
from smeg.model.tunnels.interface import (
    AddAddress,
    AddRoute,
    InterfaceSpec,
    InterfaceState,
    Operation,
    RemoveAddress,
    RemovePeer,
    RemoveRoute,
    SetInterface,
    SetPeer,
    Table,
)
from smeg.model.tunnels.operations import batches
from smeg.problems.interfaces import INTERFACE_GONE
from smeg.util.replacing import replace


class OpenInterface(Struct):
    """An interface that a backend has created or adopted."""

    spec: InterfaceSpec
    index: int
    """The ifindex. Removal goes by index, because another interface may have taken the name by then."""
    ip: RouteSocket
    routes: Routes

    def link(self) -> Link:
        """Raises `LocalError` with code `device-gone`."""
        return self.ip.link(self.spec.name)

    def remove(self) -> None:
        """Delete the interface, and move the other meshes' routes if they now belong in another table."""
        self.ip.remove_link(self.index)
        self.routes.reconcile_tables()


class HostBackend(ABC):
    """Implements `Backend` and `BackendOnHost` (`smeg/model/tunnels/interface.py`), except for WireGuard itself."""

    link_kind: str
    """The kind of the interfaces, as `ip -details link` shows it."""
    notes: tuple[Problem, ...] = ()  # Warnings for `status`.

    def __init__(self) -> None:
        self._interface: OpenInterface | None = None
        self._watch: HostWatch | None = None
        self._allowed_ips = AllowedIps()
        self._was_read = False
        self._cleanup = ExitStack()
        """Closes the sockets."""

    def open(self, spec: InterfaceSpec) -> None:
        """Create or adopt the interface. After a failure, it is removed."""
        check_name(spec.name)
        check_mtu(spec.name, spec.mtu)
        if "NET_ADMIN" not in own_capabilities(CAPABILITIES):
            raise no_permission(f"this process is not allowed to create the interface {spec.name}")
        self.close()
        try:
            ip = self._cleanup.enter_context(closing(RouteSocket()))
            with translate_errors("subscribe to its changes", spec.name):
                self._watch = self._cleanup.enter_context(closing(HostWatch()))
            link = ip.find_link(spec.name)
            if link is None:
                link = self._create(spec, ip)
            elif link.kind == self.link_kind:
                self._adopt(spec, ip, link)
            else:
                raise interface_taken(spec.name, f"its kind is {link.kind or 'hardware'}, not {self.link_kind}")
            self._interface = interface = OpenInterface(spec, link.index, ip, Routes(ip))
            self._configure(spec.listen_port, spec.mtu)
            interface.routes.reconcile_tables()
            self._watch.take_changed()  # These changes are this backend's own.
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        with ExitStack() as steps:  # They run in reverse order, each even if another has failed.
            steps.callback(self.detach)
            if self._interface is not None:
                steps.callback(self._interface.remove)
            steps.callback(self._stop_wireguard)

    def detach(self) -> None:
        self._interface = self._watch = None
        self._allowed_ips = AllowedIps()
        self._was_read = False
        with self._cleanup:
            self._detach_wireguard()

    def read(self) -> InterfaceState:
        state = self._read_wireguard(self.read_link())
        if not self._was_read:
            self._was_read = True
            self._allowed_ips.adopt(state.peers)
        return replace(state, peers=self._allowed_ips.load(state.peers))

    def program_version(self) -> str:
        return ""  # Only a userspace backend runs a program.

    def read_link(self) -> InterfaceState:
        interface = self._require_open()
        link = interface.link()
        all_routes = interface.ip.routes()
        interface.routes.sync_mtu_routes(link.index, all_routes)
        addresses = interface.ip.addresses(link.index)
        routes = prefixes_by_table(link.index, all_routes)
        return InterfaceState(
            public_key=b"",  # `_read_wireguard` fills in the key, the port and the peers.
            listen_port=0,
            mtu=link.mtu,
            up=link.up,
            addresses=addresses,
            routes=routes[Table.MAIN],
            peers={},
            unmarked_routes=routes[Table.UNMARKED],  # For packets without WireGuard's fwmark.
            own_routes=routes[Table.OWN],  # For packets from the interface's own addresses.
            has_misplaced_routes=interface.routes.has_misplaced(all_routes),  # Routes in the wrong kernel table.
        )

    def apply(self, operations: tuple[Operation, ...]) -> None:
        interface = self._require_open()
        for batch in batches(operations):
            # Only peer operations are batched; every other batch has one operation.
            match batch[0]:
                case SetInterface(listen_port, mtu):
                    check_mtu(interface.spec.name, mtu)
                    self._configure(listen_port, mtu)
                case AddAddress(address):
                    interface.ip.add_address(interface.link(), address)
                case RemoveAddress(address):
                    interface.ip.remove_address(interface.link(), address)
                case AddRoute(prefix, table):
                    interface.routes.add(interface.link(), table, prefix)
                case RemoveRoute(prefix, table):
                    interface.routes.remove(interface.link(), table, prefix)
                case SetPeer() | RemovePeer():
                    self._change_peers(each for each in batch if isinstance(each, SetPeer | RemovePeer))
        if not all(isinstance(operation, SetPeer | RemovePeer) for operation in operations):
            interface.routes.reconcile_tables()

    def limit_packet_sizes(self, sizes: Mapping[tuple[Table, IPv6Network], int]) -> None:
        interface = self._require_open()
        if sizes or interface.routes.has_mtu_routes:
            interface.routes.set_mtus(interface.link(), sizes)

    @property
    def descriptors(self) -> tuple[int, ...]:
        return self._watch.descriptors if self._watch is not None else ()

    def has_changed(self) -> bool:
        return self._watch is not None and self._watch.take_changed()  # Each change is reported only once.

    def _change_peers(self, operations: Iterable[SetPeer | RemovePeer]) -> None:
        try:
            self._set_peers(self._allowed_ips.apply_as_deltas(operations))
        except LocalError:
            self._allowed_ips.invalidate()
            raise

    def _require_open(self) -> OpenInterface:
        if self._interface is None:
            raise INTERFACE_GONE.error("the interface is not open")
        return self._interface

    @abstractmethod
    def _create(self, spec: InterfaceSpec, ip: RouteSocket) -> Link: ...

    @abstractmethod
    def _adopt(self, spec: InterfaceSpec, ip: RouteSocket, link: Link) -> None:
        """Adopt the existing interface. Raises `LocalError`, with code `interface-taken` if it is foreign."""

    @abstractmethod
    def _configure(self, listen_port: int, mtu: int) -> None:
        """Set the key, the firewall mark, the port and the MTU, and bring the interface up. Only values that differ are
        set, because setting the same key again may end the sessions."""

    @abstractmethod
    def _read_wireguard(self, state: InterfaceState) -> InterfaceState:
        """Add the key, the port, the firewall mark and the peers to the state of the link."""

    @abstractmethod
    def _set_peers(self, operations: list[SetPeer | RemovePeer]) -> None: ...

    @abstractmethod
    def _stop_wireguard(self) -> None:
        """End what runs the interface, before the link is removed."""

    @abstractmethod
    def _detach_wireguard(self) -> None:
        """Close the sockets to WireGuard, and forget the interface."""


def own_keys(spec: InterfaceSpec) -> list[bytes]:
    """The public keys that prove an existing interface to be this node's."""
    return [key for key in (x25519_public(spec.private_key), spec.replaced_key) if key is not None]


def check_key(spec: InterfaceSpec, public_key: bytes) -> None:
    """Raises `LocalError` with code `interface-taken` if an existing interface has another key than `spec`."""
    if public_key not in (b"", *own_keys(spec)):
        raise interface_taken(spec.name, "it has another WireGuard key")
