"""Polls real daemons for their views: members, liveness, leader, and the digest of their documents.

Each daemon is asked twice a second, all at the same time. Their events show what has changed in between, so that
nothing is missed. If a daemon does not answer, its last view counts until it is too old.
"""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from scenarios.real.control_client import NO_REPLY, Reply
from scenarios.real.reactor import Reactor
from scenarios.real.real_host import RealHost
from scenarios.runner.testbed import DaemonView, Observer
from smeg.errors import Problem

POLL_INTERVAL = 0.5
"""Seconds between two rounds of requests to a daemon."""
STALE_AFTER = 4.0
"""Seconds after which a view is too old."""
REFRESH_AFTER = 5.0
"""Seconds after which members are asked for even if nothing seems to have changed."""
Rows = Mapping[str, Mapping[str, Any]]


@dataclass(slots=True)
class MeshView:
    digest: str = ""
    rows: Rows = field(default_factory=dict)
    """The members by name."""
    changed: bool = True
    """Whether the members have to be asked for."""
    asked_at: float = 0.0

    def silent(self) -> frozenset[str]:
        return frozenset(name for name, row in self.rows.items() if row["state"] in ("pruned", "daemon-down"))

    def leader(self) -> str | None:
        return next((name for name, row in self.rows.items() if row["leader"]), None)


class ViewPoller:
    def __init__(
        self, reactor: Reactor, host: RealHost, observer: Observer, patience: float, queues: bool = False
    ) -> None:
        """`queues`: whether to ask how many messages wait for actors."""
        self._queues = queues
        self.deepest = 0
        """The most messages that were seen waiting for one actor."""
        self._reactor = reactor
        self._host = host
        self._observer = observer
        self._patience = patience
        self.by_mesh: dict[str, MeshView] = {}
        self.at = 0.0
        """When the last complete answer was given, on the monotonic clock."""
        self._since: tuple[str, int] = ("", 0)
        """The run of the daemon whose events are read, and the number of the next event."""
        self._silent: dict[str, set[str]] = {}
        """By mesh: the members that the daemon thinks dead, according to its events."""
        self._round_began_at = 0.0

    def forget(self) -> None:
        """Another daemon starts, so the views of the earlier one do not count."""
        self.by_mesh.clear()
        self.at = 0.0

    @property
    def fresh(self) -> bool:
        return time.monotonic() < self.at + STALE_AFTER * self._patience

    def seen(self, mesh: str) -> DaemonView | None:
        view = self.by_mesh.get(mesh)
        if view is None or not view.digest or not view.rows or not self.fresh:
            return None
        return DaemonView((view.digest, tuple(sorted(view.rows))), view.silent(), view.leader())

    def poll(self) -> None:
        """Ask now, and from now on regularly."""
        self._reactor.call(POLL_INTERVAL, self.poll)
        if self._host.daemon is None or not self._host.daemon.running:
            self.forget()
            return
        self._host.update_peak_memory()
        if self._host.polling.busy:
            return
        self._round_began_at = time.monotonic()
        run, number = self._since
        self._host.polling.ask(self._events, "events", run=run, since=number)
        self._host.polling.ask(self._meshes, "list-meshes")
        if self._queues:
            self._host.polling.ask(self._metrics, "metrics")

    def _events(self, answer: Reply) -> None:
        if isinstance(answer, Problem):
            return
        if answer["run"] != self._since[0]:
            # Another daemon runs now, which does not have the view of the earlier one.
            self._silent.clear()
        self._since = (answer["run"], answer["next"])
        for event in answer["events"]:
            view = self.by_mesh.get(event["mesh"])
            if view is not None:
                view.changed = True
            self._on_event(event["kind"], event["mesh"], event["name"], event["code"])

    def _on_event(self, kind: str, mesh: str, name: str, code: str) -> None:
        silent = self._silent.setdefault(mesh, set())
        match kind:
            case "pruned" | "daemon-down":
                gone = () if name in silent else (name,)
                silent.add(name)
                self._observer.report_liveness(self._host.name, mesh, gone, (), (name,) if kind == "pruned" else ())
            case "back":
                silent.discard(name)
                self._observer.report_liveness(self._host.name, mesh, (), (name,), ())
            case "problem":
                self._observer.noticed(self._host.name, code)

    def _metrics(self, answer: Reply) -> None:
        if not isinstance(answer, Problem):
            depths = re.findall(r"^smegmesh_queue_messages\S* (\d+)", str(answer["text"]), re.MULTILINE)
            self.deepest = max([self.deepest, *map(int, depths)])

    def _meshes(self, answer: Reply) -> None:
        if isinstance(answer, Problem):
            return
        names = [row["name"] for row in answer["meshes"]]
        self.by_mesh = {name: self.by_mesh.get(name, MeshView()) for name in names}
        for name in names:
            self._host.polling.ask(partial(self._digest, name), "converge", mesh=name)
        if not names:
            self.at = self._round_began_at

    def _digest(self, mesh: str, answer: Reply) -> None:
        view = self.by_mesh.get(mesh)
        if view is None:
            return
        if isinstance(answer, Problem):
            if answer.code != NO_REPLY:
                view.digest = ""
            return
        now = time.monotonic()
        if answer["digest"] != view.digest or view.changed or now > view.asked_at + REFRESH_AFTER:
            view.digest, view.changed, view.asked_at = answer["digest"], False, now
            self._host.polling.ask(partial(self._members, mesh), "members", mesh=mesh)
        else:
            self.at = self._round_began_at

    def _members(self, mesh: str, answer: Reply) -> None:
        view = self.by_mesh.get(mesh)
        if view is not None and not isinstance(answer, Problem):
            view.rows = {row["name"]: row for row in answer["members"] if row["state"] != "quarantined"}
            self.at = self._round_began_at
