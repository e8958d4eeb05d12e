"""Serves the web UI at this node's mesh addresses, and authorises the browser sessions (sign-ins) that arrive there.

A browser sends its session token to whoever answers at the UI's address, even while the tunnel is down, so the token
may leak. A request must therefore also arrive on the mesh's interface, from the IPv6 address that redeemed the login
link, and the daemon must confirm that this address still belongs to a member or device.

All of this runs in the server's event loop, so no thread locks are needed.
"""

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

RECONCILE_INTERVAL_SECONDS = 2.0
"""How often the listening sockets are reconciled with this node's addresses."""
MEMBERS_MAX_AGE_SECONDS = 2.0
SWEEP_INTERVAL_SECONDS = 30.0
"""How often the sign-ins of removed machines are revoked, even if no request arrives."""
REFRESH_TIMEOUT_SECONDS = 10.0
"""The timeout of `refetch_machines`, which bounds how long an unresponsive daemon can delay a revocation."""
SIGN_IN = "smeg.sign_in"
"""The ASGI scope key under which `guard.py` stores the `SignIn` of a request. Absent if the API token was used."""
_PROXY_HEADERS = ("forwarded", "via", "x-forwarded-for", "x-real-ip")


@dataclass(frozen=True, slots=True)
class Sender:
    """The remote end of a connection that arrived on a mesh interface."""

    mesh: str
    address: str


@dataclass(frozen=True, slots=True)
class Machine:
    id: str
    """A member's node id, which is the same in all meshes, or a device's address."""
    name: str


class MeshAccess:
    """Keeps the web UI's sockets and sessions in step with the meshes, and authenticates requests from members."""

    def __init__(
        self, daemon: Daemon, sign_ins: SignIns, listeners: MeshListeners, warn: Callable[[Problem], None]
    ) -> None:
        self.sign_ins = sign_ins
        self.listeners = listeners
        self._daemon = daemon
        self._warn = warn
        self._machine_cache: dict[str, tuple[float, Mapping[str, Machine]]] = {}
        """A cache by mesh id: the time of the fetch, and the members and devices by address."""
        self._last_problems: dict[str, Problem] = {}
        self._fetch_lock = asyncio.Lock()

    def attach(self, server: Server) -> None:
        """Let `server` handle the connections from meshes, and run the background task."""
        self.listeners.attach(server)
        server.background = self._run

    async def _run(self) -> None:
        """Keep the sockets and the sign-ins up to date, until the task is cancelled."""
        next_sweep = 0.0
        try:
            while True:
                self._save()
                with self._warn_once_on_error("syncing"):
                    await self._update_listeners()
                    if time.monotonic() >= next_sweep:
                        next_sweep = time.monotonic() + SWEEP_INTERVAL_SECONDS
                        await self.revoke_removed_machines()
                await asyncio.sleep(RECONCILE_INTERVAL_SECONDS)
        finally:
            self._save()

    def _save(self) -> None:
        with self._warn_once_on_error("saving"):
            self.sign_ins.save()

    @contextmanager
    def _warn_once_on_error(self, task: str) -> Iterator[None]:
        """Catch a `SmegError` and warn of it, unless the previous run of `task` failed with the same error."""
        last_problem = self._last_problems.pop(task, None)
        try:
            yield
        except SmegError as error:
            self._last_problems[task] = error.problem
            if error.problem != last_problem:
                self._warn(error.problem)

    async def _update_listeners(self) -> None:
        """Listen at this node's addresses in the meshes where the web UI is enabled. Raises `SmegError`."""
        addresses: dict[str, str] = {}
        try:
            if self.sign_ins.meshes:
                response = await anyio.to_thread.run_sync(self._daemon.ask, LIST_MESHES({}))
                addresses = {mesh["address"]: mesh["id"] for mesh in response["meshes"] if mesh["address"]}
        finally:
            await self.listen_at(addresses)  # Even without the daemon, obsolete sockets are closed.

    async def listen_at(self, addresses: Mapping[str, str]) -> None:
        """Listen at `addresses` (address to mesh id) too. Older sockets stay while their mesh has the web UI."""
        await self.listeners.update(addresses, lambda mesh: mesh in self.sign_ins.meshes)

    async def revoke_removed_machines(self) -> None:
        """Sync the meshes that have both a socket and sign-ins, unless their cache is fresh. Raises `SmegError`."""
        for mesh in {each.mesh for each in self.sign_ins.current()} & self.listeners.meshes:
            await self._sync_machines(mesh)

    async def refetch_machines(self) -> dict[str, Problem]:
        """Refetch the machines of all sign-ins, and revoke those of removed ones. Returns the errors by mesh id."""
        problems = {}
        deadline = asyncio.get_running_loop().time() + REFRESH_TIMEOUT_SECONDS
        for mesh in {each.mesh for each in self.sign_ins.current()}:
            try:
                async with asyncio.timeout_at(deadline):
                    await self._sync_machines(mesh, max_age=0)
            except SmegError as error:
                problems[mesh] = error.problem
            except TimeoutError:
                problems[mesh] = Problem("timeout", f"smeg-node has not answered within {REFRESH_TIMEOUT_SECONDS:g} s")
        return problems

    def machine_of(self, sign_in: SignIn) -> Machine:
        """The machine of a sign-in according to the cache, or else as it was when it signed in."""
        _, machines = self._machine_cache.get(sign_in.mesh, (0, {}))
        return machines.get(sign_in.address, Machine(sign_in.address, sign_in.name))

    def matching_sign_ins(self, text: str, sign_ins: Iterable[SignIn]) -> list[SignIn]:
        """The sign-in with the id `text`, and all sign-ins of each machine that has this name or signed in under it.

        A machine chooses its own name, so renaming itself must not protect any of its sign-ins from revocation.
        """
        text = text.lower()
        machines = {each: self.machine_of(each) for each in sign_ins}
        named_ids = set()
        for sign_in, machine in machines.items():
            if text in (sign_in.name.lower(), machine.name.lower()):
                named_ids.add(machine.id)
        return [each for each, machine in machines.items() if each.id == text or machine.id in named_ids]

    def sender(self, scope: Scope) -> Sender | None:
        """The sender of a request from a mesh, else None. Proxied requests get None, because they share an address."""
        mesh = self.listeners.mesh_at(scope)
        client = scope.get("client")
        if mesh is None or client is None or any(name in Headers(scope=scope) for name in _PROXY_HEADERS):
            return None
        return Sender(mesh, client[0])

    async def authenticate(self, token: str, scope: Scope) -> SignIn | None:
        """The sign-in of `token`, if it is valid for this request. Raises `SmegError` without the daemon."""
        sign_in = self.sign_ins.find(token)
        if sign_in is None or self.sender(scope) != Sender(sign_in.mesh, sign_in.address):
            return None
        return sign_in if await self._revalidate(sign_in) else None

    async def revalidate_request(self, scope: Scope) -> bool:
        """Whether a long-running request, such as an event stream, may continue."""
        try:
            return SIGN_IN not in scope or await self._revalidate(scope[SIGN_IN])
        except SmegError:
            return False

    async def _revalidate(self, sign_in: SignIn) -> bool:
        """Whether a sign-in is still valid according to a recent member list. Raises `SmegError`."""
        machines = await self._sync_machines(sign_in.mesh)
        return sign_in.address in machines and sign_in in self.sign_ins.current()

    async def redeem(self, secret: str, scope: Scope) -> tuple[str, SignIn]:
        """Consume a login link. Returns the new session token and its sign-in. Raises `SmegError`."""
        if (sender := self.sender(scope)) is not None:
            self.sign_ins.check_link(secret, sender.mesh)
            # Bypass the cache, because the machine may have joined just now.
            machines = await self._sync_machines(sender.mesh, max_age=0)
            machine = machines.get(sender.address)
            if machine is not None:
                return self.sign_ins.redeem(secret, sender.mesh, sender.address, machine.name)
        message = "a link works only on a member or device of its mesh, and without a proxy"
        raise LocalError("not-from-mesh", message, "open the link there, exactly as `smeg-cli web` has printed it")

    async def _sync_machines(self, mesh: str, max_age: float = MEMBERS_MAX_AGE_SECONDS) -> Mapping[str, Machine]:
        """The machines that may sign in, by address. If the cache is older than `max_age`, this refetches them, and
        revokes the sign-ins of all others, such as disabled devices and members quarantined for an overused token."""
        async with self._fetch_lock:
            if mesh in self._machine_cache:
                fetched_at, machines = self._machine_cache[mesh]
                if time.monotonic() - fetched_at < max_age:
                    return machines

            machines = await self._fetch_machines(mesh)
            self._machine_cache[mesh] = time.monotonic(), machines

            in_mesh = (each for each in self.sign_ins.current() if each.mesh == mesh)
            removed = [each for each in in_mesh if each.address not in machines]
            if removed:
                self.sign_ins.end(removed)
            return machines

    async def _fetch_machines(self, mesh: str) -> Mapping[str, Machine]:
        response = await anyio.to_thread.run_sync(self._daemon.ask, MEMBERS({"mesh": mesh}))
        machines: dict[str, Machine] = {}
        for member in response["members"]:
            if member["state"] != "quarantined":
                machines[member["address"]] = Machine(member["node"], member["name"])
        for device in response["statics"]:  # The released name for devices.
            if not device["disabled"]:
                machines[device["address"]] = Machine(device["address"], device["name"])
        return machines
