"""Serves the local proxy, the port forwards and the published ports of a node with userspace networking.

Such a node has no kernel interface. Instead, each mesh has a helper: a `smeg-netstack` process that runs WireGuard and
a TCP/IP stack. `STACKS` is the daemon's registry of these helpers, by interface name.
"""

import os
from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path

from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from actors.userspace.edges.gateway import Gateway
from actors.userspace.edges.listeners import Listeners
from actors.userspace.mailbox import Inbox, Outbox
from smeg import messages as m
from smeg.config.configuration import Config
from smeg.documents.endpoints import Endpoint
from smeg.edges.disk.files import PRIVATE_FOLDER
from smeg.edges.netstack.building import outdated_problem
from smeg.edges.netstack.stacks import STACKS
from smeg.edges.system.userspace_mode import second_runtime_dir
from smeg.edges.underlay.http_proxy import proxy_for_programs
from smeg.errors import Problem, suppress_codes
from smeg.problems.interfaces import LISTEN_FAILED, USER_REFUSED
from smeg.problems.kind import DEFAULT_REMEDY
from smeg.util.schedule import Schedule

RETRY_INTERVAL = 1.0
"""Seconds between two attempts to listen."""
_SHOWN_SECONDS = 3600.0
"""How long a refused connection is shown as a problem."""
_MAX_SHOWN = 16
_FIRST_UNPRIVILEGED_PORT = 1024


class UserspaceActor(Actor[Inbox, Outbox]):
    """Owns the listening sockets, and hands their connections to `Gateway`, which connects them to the meshes."""

    kind = ActorKind.USERSPACE

    def __init__(self, runtime: Runtime, config: Config) -> None:
        super().__init__(runtime)
        self._config = config
        published = {each.port: each.local_port for each in config.publish}
        self._gateway = Gateway(
            config.dns_zone, published, proxy_for_programs(config), partial(runtime.log, "warning"), self._report
        )
        self._listeners = Listeners(self._gateway, {os.geteuid(), *config.socks_users})

        self._socket = config.runtime_dir / "proxy.sock"
        self._unopened: dict[int | Path, Endpoint | None] = {self._socket: None, config.socks_port: None}
        """By TCP port or Unix socket that is not open yet: the target of its port forward, or None for the proxy."""
        self._unopened |= {each.local_port: each.to for each in config.local_forward}
        self._open_at: float | None = 0.0
        """When to try to listen next. None once everything is open."""
        self._proxy = ""
        """The TCP endpoint of the proxy. Empty until it is open."""
        self._listen_problems: list[Problem] = []

        self._new_refusals: deque[Problem] = deque(maxlen=_MAX_SHOWN)
        """Refused connections that any thread has reported, and that `act` has yet to move to `_shown_until`."""
        self._shown_until: dict[Problem, float] = {}

    def begin(self, now: float) -> Iterable[Outbox]:
        STACKS.inbound = self._gateway

        # A logout removes a user's default runtime directory. So the proxy's socket goes to one that lasts.
        if folder := second_runtime_dir(self._config.runtime_dir):
            with suppress(OSError):  # The Control actor listens there too, and logs a failure.
                folder.mkdir(PRIVATE_FOLDER, exist_ok=True)
                self._listeners.listen(folder / self._socket.name, None)
                del self._unopened[self._socket]
                self._socket = folder / self._socket.name
        return []

    def _report(self, refusal: Problem) -> None:
        """Any thread may call this."""
        self._new_refusals.append(refusal)
        self.post(m.Tick())

    def _update_refusals(self, schedule: Schedule) -> None:
        while self._new_refusals:
            refusal = self._new_refusals.popleft()
            self._shown_until[refusal] = schedule.now + _SHOWN_SECONDS
        newest = list(self._shown_until.items())[-_MAX_SHOWN:]
        self._shown_until = {refusal: until for refusal, until in newest if not schedule.is_due(until)}

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        if isinstance(message, m.Readable):
            for uid in set(self._listeners.accept()):
                self._report(_user_refused(uid))
            return []

        self._gateway.update(message)
        match message:
            case m.FactsChanged() | m.MeshStopped():
                # The mesh or the member at the other end of an open connection may be gone.
                self._gateway.end_forbidden()
            case m.LivenessChanged() | m.Tick():
                # These change no address and no MTU.
                pass
            case _:
                # The message may bring a new helper, another IPv4 address or other path MTUs.
                self._apply_ipv4()
        return []

    def _apply_ipv4(self) -> None:
        """Give each helper this node's IPv4 address in its mesh, and the destinations with a low path MTU."""
        for interface, addresses, mtus in self._gateway.routes.ipv4():
            helper = STACKS.helpers.get(interface)
            if helper is not None:
                with suppress_codes("device-gone"):  # Its successor is announced by `InterfaceReady`.
                    helper.set_addressing(version=4, addressing=([*addresses], [*mtus]))

    def act(self, schedule: Schedule) -> Iterable[Outbox]:
        """Try to open the sockets that are still missing, and report what is served."""
        self._update_refusals(schedule)
        if not schedule.is_due(self._open_at):
            return []

        self._listen_problems = []
        for at, forward_to in list(self._unopened.items()):
            try:
                self._listeners.listen(at, forward_to)
            except OSError as error:
                self._listen_problems.append(_listen_failed(at, error))
                continue
            del self._unopened[at]
            if at == self._config.socks_port:
                self._proxy = f"127.0.0.1:{at}"
        self._open_at = schedule.now + RETRY_INTERVAL if self._unopened else None
        self.address.watch(self._listeners.descriptors)

        published = tuple(map(str, self._config.publish))
        forwards = tuple(str(each) for each in self._config.local_forward if each.local_port not in self._unopened)
        return [m.UserspaceServed(self._proxy, str(self._socket), published, forwards)]

    def problems(self) -> Iterable[Problem]:
        return [*self._listen_problems, *self._shown_until, *_outdated_helpers()]

    def close(self) -> None:
        self._listeners.close()
        self._gateway.close()


def _listen_failed(at: int | Path, error: OSError) -> Problem:
    where = at if isinstance(at, Path) else f"TCP port {at}"
    message = f"cannot listen on {where}: {os.strerror(error.errno or 0)}"
    is_low_port = isinstance(at, int) and at < _FIRST_UNPRIVILEGED_PORT
    is_privileged = is_low_port and isinstance(error, PermissionError)
    return LISTEN_FAILED.problem(message, "privileged" if is_privileged else DEFAULT_REMEDY)


def _outdated_helpers() -> list[Problem]:
    helpers = list(STACKS.helpers.values())  # Other threads add and remove helpers.
    programs = sorted({helper.program for helper in helpers if helper.is_outdated})
    return [outdated_problem(each) for each in programs]


def _user_refused(uid: int | None) -> Problem:
    if uid is None:
        return USER_REFUSED.problem(
            "a local connection was refused, because the kernel did not name its user", "unknown"
        )
    return USER_REFUSED.problem(f"a connection of the local user {uid} was refused", uid=uid)
