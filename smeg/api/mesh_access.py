"""Serves the web UI at this node's addresses in meshes, and decides whether a browser there is signed in.

A browser sends its token to whoever answers at the UI's address, also while the tunnel is off. So the token alone is
not enough. The request also has to come through the mesh's interface, from the IPv6 address that redeemed the link, and
the daemon has to confirm that this address still belongs to a member or device.

Everything here runs in the server's event loop, so nothing needs a lock against threads.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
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
REFRESH_SECONDS = 10.0
"""How long a daemon that does not answer can delay a revocation."""
SIGN_IN = "smeg.sign_in"
"""The key under which the guard adds the `SignIn` to the scope of a request. It is missing with the API token."""
_PROXY_HEADERS = ("forwarded", "via", "x-forwarded-for", "x-real-ip")


@dataclass(frozen=True, slots=True)
class Sender:
    """The other end of a connection that has come through the interface of a mesh."""

    mesh: str
    address: str


@dataclass(frozen=True, slots=True)
class Machine:
    id: str
    """The node id of a member, which is the same in all meshes; otherwise the address."""
    name: str


class MeshAccess:
    def __init__(
        self, daemon: Daemon, sign_ins: SignIns, listeners: MeshListeners, warn: Callable[[Problem], None]
    ) -> None:
        self.sign_ins = sign_ins
        self.listeners = listeners
        self._daemon = daemon
        self._warn = warn
        self._machines: dict[str, tuple[float, Mapping[str, Machine]]] = {}
        """By mesh: when the daemon was asked, and the members and devices by address."""
        self._last_problems: dict[str, Problem] = {}
        self._asking = asyncio.Lock()

    def attach(self, server: Server) -> None:
        """Have this server answer the connections from meshes, and keep its sockets up to date while it runs."""
        self.listeners.attach(server)
        server.background = self._run

    async def _run(self) -> None:
        """Keep the sockets and the sign-ins up to date, until the task is cancelled."""
        next_sweep = 0.0
        try:
            while True:
                self._save()
                with self._warning_once("following"):
                    await self._follow_addresses()
                    if time.monotonic() >= next_sweep:
                        next_sweep = time.monotonic() + SWEEP_INTERVAL_SECONDS
                        await self.sweep()
                await asyncio.sleep(FOLLOW_INTERVAL_SECONDS)
        finally:
            self._save()

    def _save(self) -> None:
        with self._warning_once("saving"):
            self.sign_ins.save()

    @contextmanager
    def _warning_once(self, task: str) -> Iterator[None]:
        """Report a failure, unless the last attempt at this task has failed in the same way."""
        last_problem = self._last_problems.pop(task, None)
        try:
            yield
        except SmegError as error:
            self._last_problems[task] = error.problem
            if error.problem != last_problem:
                self._warn(error.problem)

    async def _follow_addresses(self) -> None:
        """Listen at this node's addresses in the meshes that may open the web UI. Raises `SmegError`."""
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
            await self._fetch_machines(mesh)

    async def refresh(self) -> dict[str, Problem]:
        """Ask the daemon about the machines of all sign-ins. Returns the problem of each mesh where that fails."""
        problems, deadline = {}, asyncio.get_running_loop().time() + REFRESH_SECONDS
        for mesh in {each.mesh for each in self.sign_ins.current()}:
            try:
                async with asyncio.timeout_at(deadline):
                    await self._fetch_machines(mesh, max_age=0)
            except SmegError as error:
                problems[mesh] = error.problem
            except TimeoutError:
                problems[mesh] = Problem("timeout", f"smeg-node has not answered within {REFRESH_SECONDS:g} s")
        return problems

    def machine_of(self, sign_in: SignIn) -> Machine:
        """The machine of a sign-in, as the daemon has last described it."""
        _, machines = self._machines.get(sign_in.mesh, (0, {}))
        return machines.get(sign_in.address, Machine(sign_in.address, sign_in.name))

    def matching_sign_ins(self, text: str, sign_ins: Iterable[SignIn]) -> list[SignIn]:
        """The sign-in with this id, and all sign-ins of each machine that has this name or has signed in under it.

        A machine chooses its own name, so a new name must not save any of its sign-ins.
        """
        text, machines = text.lower(), {each: self.machine_of(each) for each in sign_ins}
        named = {machine.id for each, machine in machines.items() if text in (each.name.lower(), machine.name.lower())}
        return [each for each, machine in machines.items() if each.id == text or machine.id in named]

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
        return sign_in.address in await self._fetch_machines(sign_in.mesh) and sign_in in self.sign_ins.current()

    async def redeem(self, secret: str, scope: Scope) -> tuple[str, SignIn]:
        """Use up a link. Returns the new token and its sign-in. Raises `SmegError`."""
        if (sender := self.sender(scope)) is not None:
            self.sign_ins.check_link(secret, sender.mesh)
            # The machine may have been added just now.
            if (machine := (await self._fetch_machines(sender.mesh, max_age=0)).get(sender.address)) is not None:
                return self.sign_ins.redeem(secret, sender.mesh, sender.address, machine.name)
        message = "a link works only on a member or device of its mesh, and without a proxy"
        raise LocalError("not-from-mesh", message, "open the link there, exactly as `smeg-cli web` has printed it")

    async def _fetch_machines(self, mesh: str, max_age: float = MEMBERS_MAX_AGE_SECONDS) -> Mapping[str, Machine]:
        """The members and devices that may be signed in, by address. Ends the sign-ins of all others."""
        async with self._asking:
            if mesh not in self._machines or time.monotonic() - self._machines[mesh][0] >= max_age:
                answer = await anyio.to_thread.run_sync(self._daemon.ask, MEMBERS({"mesh": mesh}))
                members = (row for row in answer["members"] if row["state"] != "quarantined")
                devices = (row for row in answer["statics"] if not row["disabled"])
                machines = {row["address"]: Machine(row["node"], row["name"]) for row in members}
                machines |= {row["address"]: Machine(row["address"], row["name"]) for row in devices}
                self._machines[mesh] = time.monotonic(), machines
                in_mesh = (each for each in self.sign_ins.current() if each.mesh == mesh)
                if gone := [each for each in in_mesh if each.address not in machines]:
                    self.sign_ins.end(gone)
            return self._machines[mesh][1]
