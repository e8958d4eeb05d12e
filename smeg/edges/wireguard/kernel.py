"""WireGuard in the kernel. rtnetlink creates the interface, and WireGuard's generic netlink family sets keys and peers.

Peers are split into messages well below the limit of a netlink attribute (64 KiB), so any number of them can be set. If
a killed daemon left an interface, it is adopted with its peers, so the tunnels keep working. An interface with another
key belongs to another program and is never changed. Source: the kernel's include/uapi/linux/wireguard.h.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace

from smeg.documents.keys import x25519_public
from smeg.edges.wireguard.allowed_ips import AllowedIps
from smeg.edges.wireguard.attributes import attribute
from smeg.edges.wireguard.generic_netlink import Family
from smeg.edges.wireguard.host_backend import HostBackend
from smeg.edges.wireguard.netlink_errors import explained, interface_taken, port_in_use
from smeg.edges.wireguard.peer_messages import (
    FWMARK,
    LISTEN_PORT,
    MESSAGE_BYTES,
    NAME,
    PREFIXES_IN_PIECE,
    PRIVATE_KEY,
    U16,
    U32,
    HeldDevice,
    pieces,
)
from smeg.edges.wireguard.rtnetlink import Link, LinkEditor
from smeg.errors import LocalError
from smeg.model.device import (
    MARK,
    DeviceState,
    InterfaceSpec,
    PeerStats,
    RemovePeer,
    SetPeer,
)

__all__ = ["KIND", "MESSAGE_BYTES", "PREFIXES_IN_PIECE", "KernelBackend"]

KIND = "wireguard"
_GET_DEVICE, _SET_DEVICE = 0, 1


class KernelBackend(HostBackend):
    """A `Backend` for the kernel's own WireGuard. It raises the errors that `Backend` documents."""

    kind = "kernel"

    def __init__(self) -> None:
        super().__init__()
        self._wireguard: Family | None = None
        self._allowed_ips = AllowedIps()

    def read(self) -> DeviceState:
        found, held = self.read_link(), self._held(self._on_host()[0].name)
        peers = self._allowed_ips.learn(held.peers())
        return replace(found, public_key=held.public_key, listen_port=held.listen_port, fwmark=held.fwmark, peers=peers)

    def handshakes(self) -> Mapping[bytes, PeerStats]:
        return self._held(self._on_host()[0].name).handshakes(time.time())

    def close(self) -> None:
        try:
            self._remove()
        finally:
            if self._wireguard is not None:
                self._wireguard.close()
            self._wireguard = None
            self._allowed_ips.forget()

    def _make(self, spec: InterfaceSpec, links: LinkEditor) -> Link:
        return self._left_behind(links, spec) or links.create(spec.name, KIND)

    def _set_peers(self, operations: Iterable[SetPeer | RemovePeer]) -> None:
        try:
            for peers in pieces(self._allowed_ips.changes(operations)):
                self._set("set peers", peers)
        except LocalError:
            self._allowed_ips.forget()
            raise

    def _left_behind(self, links: LinkEditor, spec: InterfaceSpec) -> Link | None:
        """The interface, if it exists and may be adopted. Raises `LocalError` with code `interface-taken`."""
        link = links.find(spec.name)
        if link is None:
            return None
        if link.kind != KIND:
            raise interface_taken(spec.name, f"its kind is {link.kind or 'hardware'}, not {KIND}")
        if self._held(spec.name).public_key not in (b"", x25519_public(spec.private_key)):
            raise interface_taken(spec.name, "it has another WireGuard key")
        return link

    def _configure(self, listen_port: int, mtu: int) -> None:
        spec, links = self._on_host()
        held = self._held(spec.name)
        changes = b""
        if held.public_key != x25519_public(spec.private_key):
            changes += attribute(PRIVATE_KEY, spec.private_key.reveal())
        if listen_port not in (0, held.listen_port):
            changes += attribute(LISTEN_PORT, U16.pack(listen_port))
        if held.fwmark != MARK:
            changes += attribute(FWMARK, U32.pack(MARK))
        with _port_named(spec.name, listen_port):
            if changes:
                self._set("set key, port and mark", changes)
            links.bring_up(spec.name, mtu)

    def _held(self, name: str) -> HeldDevice:
        with explained("read the WireGuard state", name):
            return HeldDevice.read(self._family().read(_GET_DEVICE, _named(name)))

    def _set(self, what: str, attributes: bytes) -> None:
        spec, _ = self._on_host()
        with explained(what, spec.name):
            self._family().tell(_SET_DEVICE, _named(spec.name) + attributes)

    def _family(self) -> Family:
        """WireGuard's family. It is opened late, because it exists only once there is a WireGuard interface."""
        if self._wireguard is None:
            self._wireguard = Family("wireguard")
        return self._wireguard


def _named(name: str) -> bytes:
    return attribute(NAME, name.encode() + b"\0")


@contextmanager
def _port_named(name: str, port: int) -> Iterator[None]:
    try:
        yield
    except LocalError as error:
        if error.problem.code == "port-in-use":
            raise port_in_use(name, port) from error
        raise
