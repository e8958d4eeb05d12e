"""Polls a real daemon for its view of each mesh: members, liveness, leader, and the digest of its documents.

The daemon is polled twice a second, and its event log supplies the changes in between. If it does not reply, its last
view stays valid for `STALE_AFTER` seconds.
"""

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
REFRESH_AFTER = 5.0
"""Seconds after which the member list is fetched even if nothing seems to have changed."""
Rows = Mapping[str, Mapping[str, Any]]


@dataclass(slots=True)
class MeshView:
    digest: str = ""
    rows: Rows = field(default_factory=dict)
    """The members by name."""
    changed: bool = True
    """Whether the member list has to be fetched again."""
    fetched_at: float = 0.0

    def silent(self) -> frozenset[str]:
        """The members that the daemon considers dead or down."""
        return frozenset(name for name, row in self.rows.items() if row["state"] in ("pruned", "daemon-down"))

    def leader(self) -> str | None:
        return next((name for name, row in self.rows.items() if row["leader"]), None)


class ViewPoller:
    def __init__(
        self, reactor: Reactor, host: RealHost, observer: Observer, patience: float, queues: bool = False
    ) -> None:
        """`patience` multiplies `STALE_AFTER`. `queues`: whether to poll the lengths of the actors' inboxes too."""
        self._queues = queues
        self.deepest = 0
        """The longest actor inbox that was observed."""
        self._reactor = reactor
        self._host = host
        self._observer = observer
        self._patience = patience
        self.by_mesh: dict[str, MeshView] = {}
        self.updated_at = 0.0
        """The start of the last completed polling round, on the monotonic clock."""
        self._cursor: tuple[str, int] = ("", 0)
        """The cursor in the event log: the id of the daemon process, and the number of its next event."""
        self._silent: dict[str, set[str]] = {}
        """By mesh: the members that the daemon considers dead, according to its events."""
        self._round_began_at = 0.0

    def forget(self) -> None:
        """Discard the views, because the daemon has exited or is being restarted."""
        self.by_mesh.clear()
        self.updated_at = 0.0

    @property
    def fresh(self) -> bool:
        return time.monotonic() < self.updated_at + STALE_AFTER * self._patience

    def daemon_view(self, mesh: str) -> DaemonView | None:
        view = self.by_mesh.get(mesh)
        if view is None or not view.digest or not view.rows or not self.fresh:
            return None
        return DaemonView((view.digest, tuple(sorted(view.rows))), view.silent(), view.leader())

    def poll(self) -> None:
        """Start a polling round, and schedule the next one."""
        self._reactor.call(POLL_INTERVAL, self.poll)
        if self._host.daemon is None or not self._host.daemon.running:
            self.forget()
            return
        self._host.update_peak_memory()
        if self._host.poll_client.busy:
            return
        self._round_began_at = time.monotonic()
        run, number = self._cursor
        self._host.poll_client.ask(self._on_events, "events", run=run, since=number)
        self._host.poll_client.ask(self._on_meshes, "list-meshes")
        if self._queues:
            self._host.poll_client.ask(self._on_metrics, "metrics")

    def _on_events(self, reply: Reply) -> None:
        if isinstance(reply, Problem):
            return
        known_run, _ = self._cursor
        if reply["run"] != known_run:
            # The daemon has restarted, and has lost its previous view.
            self._silent.clear()
        self._cursor = (reply["run"], reply["next"])
        for event in reply["events"]:
            view = self.by_mesh.get(event["mesh"])
            if view is not None:
                view.changed = True
            self._on_event(event["kind"], event["mesh"], event["name"], event["code"])

    def _on_event(self, kind: str, mesh: str, name: str, code: str) -> None:
        silent = self._silent.setdefault(mesh, set())
        match kind:
            case "pruned" | "daemon-down":
                gone = () if name in silent else (name,)
                pruned = (name,) if kind == "pruned" else ()
                silent.add(name)
                self._observer.report_liveness(self._host.name, mesh, gone, (), pruned)
            case "back":
                back = (name,)
                silent.discard(name)
                self._observer.report_liveness(self._host.name, mesh, (), back, ())
            case "problem":
                self._observer.report_problem(self._host.name, code)

    def _on_metrics(self, reply: Reply) -> None:
        if not isinstance(reply, Problem):
            depths = re.findall(r"^smegmesh_queue_messages\S* (\d+)", str(reply["text"]), re.MULTILINE)
            self.deepest = max([self.deepest, *map(int, depths)])

    def _on_meshes(self, reply: Reply) -> None:
        if isinstance(reply, Problem):
            return
        names = [row["name"] for row in reply["meshes"]]
        self.by_mesh = {name: self.by_mesh.get(name, MeshView()) for name in names}
        for name in names:
            self._host.poll_client.ask(partial(self._on_digest, name), "converge", mesh=name)
        if not names:
            self.updated_at = self._round_began_at

    def _on_digest(self, mesh: str, reply: Reply) -> None:
        view = self.by_mesh.get(mesh)
        if view is None:
            return
        if isinstance(reply, Problem):
            if reply.code != NO_REPLY:
                view.digest = ""
            return
        now = time.monotonic()
        has_changed = reply["digest"] != view.digest or view.changed
        is_old = now > view.fetched_at + REFRESH_AFTER
        if has_changed or is_old:
            view.digest = reply["digest"]
            view.changed = False
            view.fetched_at = now
            self._host.poll_client.ask(partial(self._on_members, mesh), "members", mesh=mesh)
        else:
            self.updated_at = self._round_began_at

    def _on_members(self, mesh: str, reply: Reply) -> None:
        view = self.by_mesh.get(mesh)
        if view is not None and not isinstance(reply, Problem):
            view.rows = {row["name"]: row for row in reply["members"] if row["state"] != "quarantined"}
            self.updated_at = self._round_began_at
