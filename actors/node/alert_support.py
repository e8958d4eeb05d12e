"""Runs the Alerts actor only on a node that sends alerts, and passes the `notify` commands to it."""

from collections.abc import Iterable

from actors.node.environment import ActorOnDemand
from actors.node.factory import ActorFactory
from actors.node.mailbox import Outbox
from actors.node.supervision import Supervisor
from actors.runtime.address import ActorKind
from smeg import messages as m
from smeg.errors import LocalError, Problem
from smeg.util.replacing import replace

_SLOT = (ActorKind.NOTIFY, "")
_INTERRUPTED = Problem("interrupted", "the actor for alerts has stopped or is restarting", "try again in a moment")


class AlertSupport:
    def __init__(self, factory: ActorFactory, supervisor: Supervisor) -> None:
        self._factory = factory
        self._supervisor = supervisor

    @property
    def is_needed(self) -> bool:
        """Once the actor has started, it stays until the daemon ends."""
        actor = self._factory.environment.optional.get(ActorKind.NOTIFY)
        return isinstance(actor, ActorOnDemand) and (actor.is_in_use or _SLOT in self._supervisor.slots)

    def start(self) -> None:
        """Raises `LocalError`."""
        if ActorKind.NOTIFY not in self._factory.environment.optional:
            raise LocalError("unknown-command", "this daemon sends no alerts")
        if _SLOT not in self._supervisor.slots:
            self._supervisor.start(self._factory.make_daemon_actor(ActorKind.NOTIFY))

    def forward(self, request: m.Request, meshes: Iterable[str]) -> list[Outbox]:
        with_meshes = replace(request, arguments={**request.arguments, "meshes": tuple(meshes)})
        return self._supervisor.forward(_SLOT, with_meshes, _INTERRUPTED)
