"""The sockets at this node's IPv6 addresses in meshes.

Each socket is bound to the interface of its mesh. So the kernel gives it no packet from another network, whatever
source address the packet claims.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import NamedTuple

from starlette.types import Scope

from smeg.api.serving import ExtraSocket, Server, listen
from smeg.edges.system.interfaces import ipv6_addresses
from smeg.errors import LocalError


class _Place(NamedTuple):
    address: str
    interface: str
    interface_index: int
    """The interface gets another index when it is created again, and then needs a new socket."""


class MeshListeners:
    def __init__(self, port: int) -> None:
        self.port = port
        self._server: Server | None = None
        self._mesh_by_address: dict[str, str] = {}
        self._sockets: dict[_Place, ExtraSocket] = {}
        self._updating = asyncio.Lock()

    def attach(self, server: Server) -> None:
        """Name the server that answers the connections. Call this before `update`."""
        self._server = server

    @property
    def addresses(self) -> dict[str, str]:
        """The addresses that have a socket, each with the id of its mesh."""
        return {place.address: self._mesh_by_address[place.address] for place in self._sockets}

    @property
    def meshes(self) -> set[str]:
        return set(self.addresses.values())

    def host(self, address: str) -> str:
        """The header `Host` of a request to this address."""
        return f"[{address}]" if self.port == 80 else f"[{address}]:{self.port}"

    def mesh_at(self, scope: Scope) -> str | None:
        """The id of the mesh whose socket has accepted a request. None for any other socket."""
        return self.addresses.get(scope["server"][0]) if scope.get("server") else None

    async def update(self, addresses: Mapping[str, str], is_wanted: Callable[[str], bool]) -> None:
        """Listen at those `addresses` that the host has, if their mesh is wanted. `addresses` has the id of the mesh
        for each address. An earlier address is served as long as the host has it, as after `rotate-key`.

        Raises `LocalError` (`cannot-listen`), after it has tried all addresses.
        """
        assert self._server is not None, "`attach` was called"
        async with self._updating:
            known = {address: mesh for address, mesh in {**self.addresses, **addresses}.items() if is_wanted(mesh)}
            wanted = {place for place in _places() if place.address in known} if known else set()
            for place in self._sockets.keys() - wanted:
                self._sockets.pop(place).close()
            self._mesh_by_address = known
            errors = []
            for place in wanted - self._sockets.keys():
                try:
                    listening = listen(place.address, self.port, place.interface)
                    self._sockets[place] = await self._server.serve_also(listening)
                except LocalError as error:
                    errors.append(error)
            if errors:
                raise errors[0]


def has_mesh_address(address: str) -> bool:
    """Whether an interface of a mesh has this address."""
    return any(place.address == address for place in _places())


def _places() -> list[_Place]:
    places = []
    for each in ipv6_addresses():
        if each.in_mesh and not each.tentative:
            # The interface may have gone meanwhile.
            with suppress(OSError):
                places.append(_Place(str(each.address), each.interface, socket.if_nametoindex(each.interface)))
    return places
