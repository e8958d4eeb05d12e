"""Decides when the daemon is ready, which is when systemd starts the services and mounts that are ordered after it.

They need the host's mesh addresses, the routes and the members' names. Each actor that provides one of these reports
`MeshSetUp`. All of it follows from the state folder, so no other member has to be online.
"""

from collections.abc import Callable, Collection
from itertools import product

from actors.runtime.address import ActorKind
from actors.runtime.interface import Runtime
from actors.runtime.wiring import NAME_SERVICES, Slot, short_name
from smeg import messages as m
from smeg.util.schedule import Schedule

READY_TIMEOUT = 10.0
"""Seconds after the start of the meshes at which the daemon reports readiness anyway, so that the boot goes on."""
_PROVIDERS = frozenset({ActorKind.WIREGUARD_DEVICE, ActorKind.HOST, *NAME_SERVICES})


class Readiness:
    def __init__(self, runtime: Runtime, notify: Callable[[], None]) -> None:
        self._runtime = runtime
        self._notify = notify
        self._meshes: frozenset[str] = frozenset()
        self._set_up: set[Slot] = set()
        self._deadline: float | None = None
        """Set from the start of the meshes until the daemon is ready."""

    def begin(self, meshes: Collection[str], now: float) -> None:
        self._meshes = frozenset(meshes)
        self._deadline = now + READY_TIMEOUT

    def note(self, report: m.MeshSetUp) -> None:
        if self._deadline is not None:
            self._set_up.add((ActorKind(report.source), report.mesh))

    def act(self, actors: Collection[Slot], schedule: Schedule) -> None:
        """`actors` are those that run or will be restarted. A mesh that has ended has none, and is not awaited."""
        if self._deadline is None:
            return
        providers = _PROVIDERS.intersection(kind for kind, _ in actors)
        missing = set(product(providers, self._meshes.intersection(mesh for _, mesh in actors))) - self._set_up
        if missing:
            if not schedule.is_due(self._deadline):
                return
            awaited = " ".join(sorted(map(short_name, missing)))
            self._runtime.log("info", "reporting readiness before the host is set up", awaited=awaited)
        self._deadline = None
        self._notify()
