"""Stops the actors of a daemon in stages, for a graceful shutdown.

A stage begins when the previous one has finished or timed out. Before its `Stop`, an actor gets `Release`, which makes
it remove its external state, unless that state is left for the next daemon. Failed actors are not restarted.
"""

from actors.node.meshes import Meshes
from actors.node.supervision import Supervisor
from actors.runtime.address import ActorKind
from actors.runtime.wiring import Slot
from smeg import messages as m
from smeg.errors import Problem

STAGES: tuple[tuple[tuple[ActorKind, ...], float], ...] = (
    ((ActorKind.CONTROL, ActorKind.NOTIFY), 2.0),
    ((ActorKind.MESH, ActorKind.HEARTBEAT, ActorKind.PATHS), 2.0),
    ((ActorKind.MEMBERSHIP,), 2.0),
    ((ActorKind.WIREGUARD_DEVICE, ActorKind.RELAY), 8.0),
    (
        (
            ActorKind.ROUTING,
            ActorKind.HOST,
            ActorKind.EXIT_DNS,
            ActorKind.CONTAINER_DNS,
            ActorKind.RULES,
            ActorKind.USERSPACE,
            ActorKind.PROBER,
            ActorKind.PORT_MAPPING,
            ActorKind.DNS,
            ActorKind.METRICS,
            ActorKind.ETC_HOSTS,
        ),
        # Removing the rules from firewalld takes several commands, and each takes seconds on a slow machine.
        20.0,
    ),
    ((ActorKind.GOSSIP,), 3.0),
    ((ActorKind.STORE,), 5.0),
)
"""The order in which actors are stopped, and the seconds that each stage may take. Gossip and the Store come last, so
that the last messages of the others are still sent and saved."""
LEAVE_TIMEOUT_SECONDS = 3.0
"""How long an ephemeral member may take to leave its meshes, before the first stage."""
TUNNEL_OWNERS = frozenset({ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS})
"""A stage with one of these actors gets no `Release` if the tunnels stay for the next daemon."""


class StagedStop:
    def __init__(self, supervisor: Supervisor, meshes: Meshes, leftovers: m.Leftovers, problem: Problem | None) -> None:
        """`leftovers`: what to leave for the next daemon. `problem`: why the daemon exits; None for a signal."""
        self.leftovers = leftovers
        self.problem = problem
        self._supervisor = supervisor
        self._meshes = meshes
        self._stages_left = list(STAGES)
        self._stage_deadline: float | None = None

    def advance(self, now: float) -> bool:
        """Run as many stages as possible without waiting. Returns whether the shutdown is complete."""
        while self._stages_left:
            kinds, timeout = self._stages_left[0]
            if self._stage_deadline is None:
                self._stage_deadline = now + timeout
            self._stop(kinds, self._stage_deadline)
            if not self._supervisor.have_ended(self._slots(kinds)):
                return False
            del self._stages_left[0]
            self._stage_deadline = None
        return True

    def _stop(self, kinds: tuple[ActorKind, ...], deadline: float) -> None:
        """Idempotent, because the supervisor sends nothing to an actor that is already stopping."""
        for kind, mesh in self._slots(kinds):
            if kind is ActorKind.HEARTBEAT:
                is_for_good = self.leftovers is m.Leftovers.NOTHING
                self._supervisor.tell((kind, mesh), m.StoppedForGood() if is_for_good else m.Restarting())
        if self._should_release(kinds):
            self._supervisor.release(self._slots(kinds))
            if ActorKind.WIREGUARD_DEVICE in kinds:
                self._meshes.remove_interfaces(deadline)
        self._supervisor.stop(self._slots(kinds), deadline)

    def _should_release(self, kinds: tuple[ActorKind, ...]) -> bool:
        if self.leftovers is m.Leftovers.TUNNELS:
            return TUNNEL_OWNERS.isdisjoint(kinds)
        return self.leftovers is m.Leftovers.NOTHING

    def _slots(self, kinds: tuple[ActorKind, ...]) -> list[Slot]:
        return [(kind, mesh) for kind, mesh in self._supervisor.slots if kind in kinds]
