"""Implements the WireGuard backend `netstack`. The helper has the peers; routes exist only in the base class."""

from __future__ import annotations

import errno
import os
import time
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import IPv6Network

from smeg.edges.netstack.helper import Helper
from smeg.edges.netstack.stacks import STACKS
from smeg.edges.wireguard import uapi
from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.edges.wireguard.errors import error_for_errno, port_in_use
from smeg.errors import LocalError, Problem
from smeg.model.tunnels.interface import InterfaceSpec, InterfaceState, Operation, PeerStats, RemovePeer, SetPeer, Table
from smeg.replacing import replace


class NetstackBackend(DryRunBackend):
    kind = "netstack"
    notes: tuple[Problem, ...] = ()

    def __init__(self, spec: InterfaceSpec) -> None:
        """Also opens it. Raises `LocalError`."""
        super().__init__()
        self._reader = uapi.DeviceReader()
        self._path_mtus: list[tuple[IPv6Network, int]] = []
        self._helper = Helper(spec.name, spec.mtu, STACKS.dispatch)
        try:
            self._helper.set("set the key", uapi.render_key(spec.private_key))
            self._set_port(spec.listen_port)
            self.open(replace(spec, listen_port=self._helper.port))
        except LocalError:
            self._helper.close()
            raise
        STACKS.helpers[spec.name] = self._helper

    def _set_port(self, port: int) -> None:
        name = self._helper.interface
        number = uapi.parse_status(self._helper.request(uapi.render_port(port)))
        if number:
            raise (
                port_in_use(name, port) if number == errno.EADDRINUSE else error_for_errno(number, "set the port", name)
            )
        self._helper.port = self._device().listen_port

    def _device(self) -> uapi.UapiDevice:
        return self._reader.read(self._helper.request(b"get=1\n\n"), time.time())

    def read(self) -> InterfaceState:
        device = self._device()
        return replace(super().read(), listen_port=device.listen_port, peers=device.peers)

    def read_link(self) -> InterfaceState:
        self._helper.set("answer", b"set=1\n\n")
        return super().read()

    def handshakes(self) -> Mapping[bytes, PeerStats]:
        return self._device().handshakes

    def apply(self, operations: tuple[Operation, ...]) -> None:
        if of_link := tuple(each for each in operations if not isinstance(each, SetPeer | RemovePeer)):
            super().apply(of_link)
            self._apply_link()
        if of_peers := [each for each in operations if isinstance(each, SetPeer | RemovePeer)]:
            self._helper.set("set peers", uapi.render_peers(of_peers))

    def limit_packet_sizes(self, sizes: Mapping[tuple[Table, IPv6Network], int]) -> None:
        self._path_mtus = [(prefix, mtu) for (_, prefix), mtu in sizes.items()]
        self._apply_link()

    def _apply_link(self) -> None:
        link = super().read()
        if link.listen_port not in (0, self._helper.port):
            self._set_port(link.listen_port)
        self._helper.mtu = link.mtu
        self._helper.set_addressing(6, ([each.ip for each in link.addresses], [*self._path_mtus]))

    @property
    def descriptors(self) -> tuple[int, ...]:
        return (self._helper.exited,)

    def has_changed(self) -> bool:
        with suppress(BlockingIOError):
            return bool(os.eventfd_read(self._helper.exited))
        return False

    def program_version(self) -> str:
        return ""

    def detach(self) -> None:
        """No helper outlives its owner, because it cannot accept a connection alone."""
        self.close()

    def close(self) -> None:
        super().close()
        if STACKS.helpers.get(self._helper.interface) is self._helper:
            del STACKS.helpers[self._helper.interface]
        self._helper.close()
