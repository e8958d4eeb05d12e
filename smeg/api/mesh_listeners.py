"""Maintains listening sockets at this node's IPv6 addresses in meshes.

Each socket is bound to its mesh's interface (`SO_BINDTODEVICE`), so a packet from another network cannot reach it by
spoofing a mesh source address.
"""

import asyncio
import socket
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import NamedTuple

from starlette.types import Scope

from smeg.api.serving import ExtraSocket, Server, listen
from smeg.edges.system.interfaces import ipv6_addresses
from smeg.errors import LocalError


class _Binding(NamedTuple):
    address: str
    interface: str
    interface_index: int
    """A recreated interface has a new index, and needs a new socket."""


class MeshListeners:
    def __init__(self, port: int) -> None:
        self.port = port
        self._server: Server | None = None
        self._mesh_by_address: dict[str, str] = {}
        self._sockets: dict[_Binding, ExtraSocket] = {}
        self._update_lock = asyncio.Lock()

    def attach(self, server: Server) -> None:
        """Set the server that handles the connections. Call this before `update`."""
        self._server = server

    @property
    def addresses(self) -> dict[str, str]:
        """The mesh id for each address that has a socket."""
        return {binding.address: self._mesh_by_address[binding.address] for binding in self._sockets}

    @property
    def meshes(self) -> set[str]:
        return set(self.addresses.values())

    def host(self, address: str) -> str:
        """The `Host` header of a request to this address."""
        return f"[{address}]" if self.port == 80 else f"[{address}]:{self.port}"

    def mesh_at(self, scope: Scope) -> str | None:
        """The id of the mesh whose socket has accepted a request. None for any other socket."""
        return self.addresses.get(scope["server"][0]) if scope.get("server") else None

    async def update(self, addresses: Mapping[str, str], is_wanted: Callable[[str], bool]) -> None:
        """Listen at each of `addresses` (address to mesh id) that the host has and whose mesh `is_wanted`. An address
        from an earlier call has a socket whenever the host has it. After `rotate-key`, the old address is absent for a
        moment, while it moves to a second interface.

        Raises `LocalError` (`cannot-listen`), but only after it has tried all addresses.
        """
        assert self._server is not None, "`attach` was called"
        async with self._update_lock:
            candidates = {**self._mesh_by_address, **addresses}
            mesh_by_address = {address: mesh for address, mesh in candidates.items() if is_wanted(mesh)}
            available = _host_bindings() if mesh_by_address else []
            wanted = {binding for binding in available if binding.address in mesh_by_address}

            for binding in self._sockets.keys() - wanted:
                self._sockets.pop(binding).close()
            self._mesh_by_address = mesh_by_address

            errors = []
            for binding in wanted - self._sockets.keys():
                try:
                    listening = listen(binding.address, self.port, binding.interface)
                    self._sockets[binding] = await self._server.add_socket(listening)
                except LocalError as error:
                    errors.append(error)
            if errors:
                raise errors[0]


def has_mesh_address(address: str) -> bool:
    return any(binding.address == address for binding in _host_bindings())


def _host_bindings() -> list[_Binding]:
    bindings = []
    for each in ipv6_addresses():
        if each.in_mesh and not each.tentative:
            # The interface may have gone meanwhile.
            with suppress(OSError):
                bindings.append(_Binding(str(each.address), each.interface, socket.if_nametoindex(each.interface)))
    return bindings
