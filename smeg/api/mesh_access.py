"""Serves the page at this node's addresses in meshes, and decides whether a browser there is signed in.

A browser sends its token to whoever answers at the page's address, also while the tunnel is off. So the token alone is
not enough. The request also has to come through the mesh's interface, from the IPv6 address that redeemed the link, and
the daemon has to confirm that this address still belongs to a member or device.

Everything here runs in the server's event loop, so nothing needs a lock against threads.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

import anyio
from starlette.datastructures import Headers
from starlette.types import Scope

from smeg.api.daemon import Daemon
from smeg.api.mesh_listeners import MeshListeners
from smeg.api.serving import Server
from smeg.api.sign_ins import SignIn, SignIns
from smeg.commands.members import MEMBERS
from smeg.commands.meshes import LIST_MESHES
from smeg.errors import LocalError, Problem, SmegError

FOLLOW_INTERVAL_SECONDS = 2.0
"""How often the sockets are compared with this node's addresses."""
MEMBERS_MAX_AGE_SECONDS = 2.0
"""How long the daemon's list of members counts as evidence."""
SWEEP_INTERVAL_SECONDS = 30.0
"""How often the sign-ins of removed machines are ended, even if no request comes."""
SIGN_IN = "smeg.sign_in"
"""The key under which the guard adds the `SignIn` to the scope of a request. It is missing with the API token."""
_PROXY_HEADERS = ("forwarded", "via", "x-forwarded-for", "x-real-ip")


@dataclass(frozen=True, slots=True)
class Sender:
    """The other end of a connection that has come through the interface of a mesh."""

    mesh: str
    address: str


class MeshAccess:
    def __init__(
        self, daemon: Daemon, sign_ins: SignIns, listeners: MeshListeners, warn: Callable[[Problem], None]
    ) -> None:
        self.sign_ins = sign_ins
        self.listeners = listeners
        self._daemon = daemon
        self._warn = warn
        self._names: dict[str, tuple[float, Mapping[str, str]]] = {}
        """By mesh: when the daemon was asked, and the names of the members and devices by address."""
        self._asking = asyncio.Lock()

    def attach(self, server: Server) -> None:
        """Have this server answer the connections from meshes, and keep its sockets up to date while it runs."""
        self.listeners.attach(server)
        server.background = self._run

    async def _run(self) -> None:
        """Keep the sockets and the sign-ins up to date, until the task is cancelled."""
        next_sweep = 0.0
        last_problem = None
        while True:
            try:
                await self._follow_addresses()
                if time.monotonic() >= next_sweep:
                    next_sweep = time.monotonic() + SWEEP_INTERVAL_SECONDS
                    await self.sweep()
                last_problem = None
            except SmegError as error:
                if error.problem != last_problem:
                    self._warn(error.problem)
                last_problem = error.problem
            await asyncio.sleep(FOLLOW_INTERVAL_SECONDS)

    async def _follow_addresses(self) -> None:
        """Listen at this node's addresses in the meshes that may open the page. Raises `SmegError`."""
        addresses: dict[str, str] = {}
        try:
            if self.sign_ins.meshes:
                answer = await anyio.to_thread.run_sync(self._daemon.ask, LIST_MESHES({}))
                addresses = {mesh["address"]: mesh["id"] for mesh in answer["meshes"] if mesh.get("address")}
        finally:
            await self.listen_at(addresses)

    async def listen_at(self, addresses: Mapping[str, str]) -> None:
        """Open sockets at these addresses, each given with its mesh, and close those that are no longer wanted."""
        await self.listeners.update(addresses, lambda mesh: mesh in self.sign_ins.meshes)

    async def sweep(self) -> None:
        """End the sign-ins of removed machines. Raises `SmegError`."""
        for mesh in {each.mesh for each in self.sign_ins.current()} & self.listeners.meshes:
            await self._names_in(mesh)

    def sender(self, scope: Scope) -> Sender | None:
        """None if the request has not come directly through a mesh. A proxy would lend its address to all its users."""
        mesh, client = self.listeners.mesh_at(scope), scope.get("client")
        if mesh is None or client is None or any(name in Headers(scope=scope) for name in _PROXY_HEADERS):
            return None
        return Sender(mesh, client[0])

    async def sign_in_of(self, token: str, scope: Scope) -> SignIn | None:
        """None if the token is not valid for this request. Raises `SmegError` if the daemon cannot tell."""
        found = self.sign_ins.find(token)
        if found is None or self.sender(scope) != Sender(found.mesh, found.address):
            return None
        return found if await self._is_valid(found) else None

    async def still_allows(self, scope: Scope) -> bool:
        """Whether a request that the guard has passed may go on, such as a stream."""
        try:
            return SIGN_IN not in scope or await self._is_valid(scope[SIGN_IN])
        except SmegError:
            return False

    async def _is_valid(self, sign_in: SignIn) -> bool:
        """Raises `SmegError` if the daemon cannot tell."""
        return sign_in.address in await self._names_in(sign_in.mesh) and sign_in in self.sign_ins.current()

    async def redeem(self, secret: str, scope: Scope) -> tuple[str, SignIn]:
        """Use up a link. Returns the new token and its sign-in. Raises `SmegError`."""
        if (sender := self.sender(scope)) is not None:
            self.sign_ins.check_link(secret, sender.mesh)
            # The machine may have been added just now.
            self._names.pop(sender.mesh, None)
            if (name := (await self._names_in(sender.mesh)).get(sender.address)) is not None:
                return self.sign_ins.redeem(secret, sender.mesh, sender.address, name)
        message = "a link works only on a member or device of its mesh, and without a proxy"
        raise LocalError("not-from-mesh", message, "open the link there, exactly as `smeg-cli web` has printed it")

    async def _names_in(self, mesh: str) -> Mapping[str, str]:
        """The names of the members and devices that may be signed in, by address. Ends the sign-ins of all others."""
        async with self._asking:
            if mesh not in self._names or time.monotonic() - self._names[mesh][0] > MEMBERS_MAX_AGE_SECONDS:
                call = MEMBERS({"mesh": mesh})
                answer = await anyio.to_thread.run_sync(self._daemon.ask, call)
                names = {row["address"]: row["name"] for row in answer["members"] if row["state"] != "quarantined"}
                names |= {row["address"]: row["name"] for row in answer["statics"] if not row["disabled"]}
                self._names[mesh] = time.monotonic(), names
                self.sign_ins.end(
                    [each for each in self.sign_ins.current() if each.mesh == mesh and each.address not in names]
                )
            return self._names[mesh][1]
