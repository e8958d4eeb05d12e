"""Tells webhooks when members go offline or are back, and executes the `notify` commands. See `actors/alerts/`.

Each attempt runs in a thread of its own, so a slow webhook delays no actor. A mesh has at most one attempt and one test
message under way. This module loads `ssl`, so only a sender imports it.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from threading import Thread
from typing import cast

from actors.alerts.edges.client import post, reach
from actors.alerts.edges.connecting import Route
from actors.alerts.mailbox import Inbox, JobFinished, Outbox
from actors.alerts.mesh_alerts import Files, MeshAlerts
from actors.alerts.mesh_state import MeshState
from actors.alerts.sender import Job
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from smeg import messages as m
from smeg.commands.alerts import NOTIFY_ADD, NOTIFY_LIST, AddWebhookRequest, WebhookList
from smeg.config.configuration import Config
from smeg.documents.keys import NodeKey
from smeg.edges.underlay.http_proxy import proxy_for_programs
from smeg.errors import LocalError, Problem
from smeg.model.alerts.formats import deliver
from smeg.model.alerts.webhook import Attempt
from smeg.model.timeouts import MAX_WAKE_UP_DELAY
from smeg.util.schedule import Schedule

LOADING_SECONDS = 5.0
"""How long a command waits for the state of its mesh, which a new actor gets from the others."""
_NOT_READY = Problem("mesh-not-ready", "the members are still being loaded", "try again in a moment")
_STOPPED = Problem("interrupted", "the mesh has stopped during the test", "see `smeg-cli status`")

Perform = Callable[[Job, Callable[[Attempt], None]], None]
"""Starts a job, and returns at once. The callback gets the result, in any thread."""


class NotifyActor(Actor[Inbox, Outbox]):
    """Collects each mesh's members and liveness, and passes them to its `MeshAlerts` once they are complete."""

    kind = ActorKind.NOTIFY

    def __init__(self, runtime: Runtime, own: NodeKey, config: Config, files: Files, perform: Perform) -> None:
        super().__init__(runtime)
        self._own = own
        self._config = config
        self._files = files
        self._perform = perform
        self._names: dict[str, str] = {}
        self._facts: dict[str, m.FactsChanged] = {}
        self._liveness: dict[str, m.LivenessChanged] = {}
        self._is_isolated: dict[str, bool] = {}
        self._alerts: dict[str, MeshAlerts] = {}
        self._ready: set[str] = set()
        """The meshes whose state is known and usable. The alerts of the others are paused."""
        self._waiting: list[tuple[m.Request, float]] = []
        """Commands, each with the time at which it stops waiting for its mesh."""

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        deadline = self.next_deadline()
        if deadline is not None and now - deadline > MAX_WAKE_UP_DELAY:
            # A frozen daemon's overdue timer may fire before `SleptOrMoved` arrives.
            self._restart_timers(now)
        match message:
            case m.MeshStarted(mesh, name):
                self._names[mesh] = name
                self._ready.discard(mesh)
                self._observe(mesh, now)
            case m.FactsChanged(mesh):
                self._facts[mesh] = message
                self._observe(mesh, now)
            case m.LivenessChanged(mesh):
                self._liveness[mesh] = message
                self._observe(mesh, now)
            case m.IsolationChanged(mesh, is_isolated):
                self._is_isolated[mesh] = is_isolated
                self._observe(mesh, now)
            case m.MeshStopped(mesh):
                return self._forget(mesh)
            case m.SleptOrMoved(has_slept=True):
                self._restart_timers(now)
            case m.Request():
                self._waiting.append((message, now + LOADING_SECONDS))
            case JobFinished(mesh, job, attempt) if mesh in self._alerts:
                self._log(message)
                return self._alerts[mesh].finished(job, attempt, now)
        return []

    def act(self, schedule: Schedule) -> Iterable[Outbox]:
        out = self._answer_waiting(schedule)
        for mesh, alerts in self._alerts.items():
            alerts.save(schedule)
            if mesh in self._ready:
                alerts.act(schedule)
        return out

    def problems_by_mesh(self) -> Mapping[str, Iterable[Problem]]:
        return {mesh: alerts.problems() for mesh, alerts in self._alerts.items()}

    def _observe(self, mesh: str, now: float) -> None:
        if mesh not in self._names or mesh not in self._facts or mesh not in self._liveness:
            return
        is_isolated = self._is_isolated.get(mesh, False)
        wall = self.runtime.wall()
        state = MeshState(self._names[mesh], self._own, self._facts[mesh], self._liveness[mesh], is_isolated, wall)
        if not state.is_usable:
            self._ready.discard(mesh)
            return

        if mesh not in self._alerts:
            configured = next(iter(self._config.for_mesh(mesh, state.name).notify), None)
            self._alerts[mesh] = MeshAlerts(state, configured, self._files, partial(self._start, mesh), now)
        self._alerts[mesh].observe(state, now)
        if mesh not in self._ready:
            self._ready.add(mesh)
            self._alerts[mesh].restart_timers(now)

    def _forget(self, mesh: str) -> list[m.Reply]:
        self._names.pop(mesh, None)
        self._facts.pop(mesh, None)
        self._liveness.pop(mesh, None)
        self._is_isolated.pop(mesh, None)
        self._ready.discard(mesh)
        alerts = self._alerts.pop(mesh, None)
        return alerts.cancel_test(_STOPPED) if alerts is not None else []

    def _restart_timers(self, now: float) -> None:
        for alerts in self._alerts.values():
            alerts.restart_timers(now)

    def _start(self, mesh: str, job: Job) -> None:
        self._perform(job, lambda attempt: self.post(JobFinished(mesh, job, attempt)))

    def _log(self, finished: JobFinished) -> None:
        job = finished.job
        if job.alert is not None and finished.attempt.has_succeeded:
            host = job.subscription.url.host
            self.runtime.log("info", "alert sent", mesh=finished.mesh, webhook=host, changes=len(job.reports))

    def _answer_waiting(self, schedule: Schedule) -> list[m.Reply]:
        out = []
        requests = self._waiting
        self._waiting = []
        for request, deadline in requests:
            if self._alerts.keys() >= set(request.arguments["meshes"]):
                out += self._execute(request, schedule.now)
            elif schedule.is_due(deadline):
                out.append(m.Reply(request.request_id, problem=_NOT_READY))
            else:
                self._waiting.append((request, deadline))
        return out

    def _execute(self, request: m.Request, now: float) -> list[m.Reply]:
        """The Node actor has added the argument `meshes`, with the ids of those that the command is about."""
        meshes = [self._alerts[mesh] for mesh in request.arguments["meshes"]]
        if request.command == NOTIFY_LIST.name:
            rows = [row for alerts in meshes for row in alerts.rows()]
            return [m.Reply(request.request_id, WebhookList(webhooks=rows))]
        try:
            if request.command == NOTIFY_ADD.name:
                meshes[0].add(request.request_id, cast(AddWebhookRequest, request.arguments), now)
                return []
            return meshes[0].turn_off(request.request_id)
        except LocalError as error:
            return [m.Reply(request.request_id, problem=error.problem)]


def perform_in_thread(config: Config, job: Job, done: Callable[[Attempt], None]) -> None:
    Thread(target=lambda: done(_attempt(config, job)), name="webhook", daemon=True).start()


def _attempt(config: Config, job: Job) -> Attempt:
    """Never raises, because the sender waits for a result."""
    subscription = job.subscription
    try:
        route = Route(proxy_for_programs(config), subscription.direct)
        if job.alert is None:
            return reach(subscription.url, route)
        post_as = partial(post, subscription.url, alert=job.alert, route=route)
        return deliver(subscription.url, subscription.format, post_as)
    except LocalError as error:
        return Attempt(error.problem.message)
    except Exception as failure:
        # Its text might quote the URL.
        return Attempt(f"smeg-node failed with {type(failure).__name__}")
