"""Implements the WireGuard backend `netstack`, which needs no network interface in the kernel.

The *helper* is a child process that runs WireGuard and a TCP/IP stack. It has the peers. Routes exist only in the
memory of the base class. `STACKS` is this process's registry of helpers, by the name of the interface.
"""

import errno
import os
import time
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import IPv6Network

from smeg.edges.netstack.helper import Addressing, Helper
from smeg.edges.netstack.stacks import STACKS
from smeg.edges.wireguard import uapi
from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.edges.wireguard.errors import error_for_errno, port_in_use
from smeg.errors import LocalError, Problem
from smeg.model.tunnels.interface import InterfaceSpec, InterfaceState, Operation, PeerStats, RemovePeer, SetPeer, Table
from smeg.util.replacing import replace


class NetstackBackend(DryRunBackend):
    kind = "netstack"
    notes: tuple[Problem, ...] = ()

    def __init__(self, spec: InterfaceSpec) -> None:
        """Start the helper, and open the interface. Raises `LocalError`."""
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
        error_number = uapi.parse_status(self._helper.request(uapi.render_port(port)))
        if error_number == errno.EADDRINUSE:
            raise port_in_use(name, port)
        if error_number:
            raise error_for_errno(error_number, "set the port", name)
        self._helper.port = self._device().listen_port

    def _device(self) -> uapi.UapiDevice:
        return self._reader.read(self._helper.request(b"get=1\n\n"), time.time())

    def read(self) -> InterfaceState:
        device = self._device()
        return replace(super().read(), listen_port=device.listen_port, peers=device.peers)

    def read_link(self) -> InterfaceState:
        self._helper.set("answer", b"set=1\n\n")  # An empty request, which fails if the helper is gone.
        return super().read()

    def handshakes(self) -> Mapping[bytes, PeerStats]:
        return self._device().handshakes

    def apply(self, operations: tuple[Operation, ...]) -> None:
        link_changes = tuple(each for each in operations if not isinstance(each, SetPeer | RemovePeer))
        if link_changes:
            super().apply(link_changes)
            self._apply_link()

        peer_changes = [each for each in operations if isinstance(each, SetPeer | RemovePeer)]
        if peer_changes:
            self._helper.set("set peers", uapi.render_peers(peer_changes))

    def limit_packet_sizes(self, sizes: Mapping[tuple[Table, IPv6Network], int]) -> None:
        self._path_mtus = [(prefix, mtu) for (_, prefix), mtu in sizes.items()]
        self._apply_link()

    def _apply_link(self) -> None:
        """Pass the port, the MTU and the IPv6 addresses from the base class on to the helper."""
        link = super().read()
        if link.listen_port not in (0, self._helper.port):
            self._set_port(link.listen_port)
        self._helper.mtu = link.mtu
        addressing: Addressing = ([each.ip for each in link.addresses], [*self._path_mtus])
        self._helper.set_addressing(version=6, addressing=addressing)

    @property
    def descriptors(self) -> tuple[int, ...]:
        return (self._helper.exited,)

    def has_changed(self) -> bool:
        """Whether the helper has exited since the last call."""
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
