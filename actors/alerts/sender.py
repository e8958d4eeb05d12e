"""Decides what one mesh's webhook is sent next, and when a failed attempt is retried. It does no I/O."""

from collections.abc import Iterator, Mapping
from hashlib import sha256

from msgspec import Struct

from actors.alerts.mesh_state import MeshState
from actors.alerts.outages import Observation, Outages, Report
from smeg.commands.alerts import WatchedMember, WatchedService, WebhookRow
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.alerts.alert import Alert, Change, State, Subject
from smeg.model.alerts.formats import formats_to_try
from smeg.model.alerts.subscription import SavedAlerts, Subscription
from smeg.model.alerts.webhook import Attempt
from smeg.problems.daemon import NOTIFY_FAILED, NOTIFY_UNMATCHED
from smeg.problems.kind import DEFAULT_REMEDY
from smeg.util.backoff import Backoff
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

FIRST_RETRY_SECONDS = 5.0
LONGEST_RETRY_SECONDS = 300.0
"""It limits `Retry-After` too, which some servers give in milliseconds."""


class Job(Struct, frozen=True, eq=False):
    """One attempt. Without an `alert`, it only connects."""

    subscription: Subscription
    alert: Alert | None = None
    reports: Mapping[Subject, Report] = {}


class Sender:
    """The delivery state of one webhook: what it watches, the attempt in flight, and the backoff after a failure."""

    def __init__(self, subscription: Subscription, saved: SavedAlerts, mesh: MeshState, now: float) -> None:
        self.subscription = subscription
        self._shown_format = formats_to_try(subscription.url, subscription.format)[0]
        self._added = saved.added
        self._bindings = saved.bindings
        self._url_hash = sha256(subscription.url.secret.encode()).hexdigest()
        reported: list[Subject] = [*saved.reported, *saved.reported_services]
        is_same_webhook = saved.reported_to == self._url_hash
        self._outages = Outages(subscription.after, reported if is_same_webhook else (), saved.owed)
        self._backoff = Backoff(None, FIRST_RETRY_SECONDS, LONGEST_RETRY_SECONDS, 2 * LONGEST_RETRY_SECONDS)
        self._retry_at = now
        self._job: Job | None = None
        self._no_answer: Attempt | None = None
        """The last attempt, if it failed without an HTTP status."""
        self._refusal: Attempt | None = None
        """The last one that failed with a status. Only a post can show that a refusal has ended."""
        self._mesh = mesh
        self._select()
        self.observe(mesh, now)

    @property
    def is_configured(self) -> bool:
        return self.subscription is not self._added

    @property
    def saved(self) -> SavedAlerts:
        members = frozenset(each for each in self._outages.reported if not isinstance(each, str))
        services = frozenset(each for each in self._outages.reported if isinstance(each, str))
        return SavedAlerts(self._added, self._bindings, members, self._url_hash, services, dict(self._outages.owed))

    def observe(self, mesh: MeshState, now: float) -> None:
        has_new_facts = mesh.facts is not self._mesh.facts
        self._mesh = mesh
        if has_new_facts:
            self._select()
        watched = self._watched | self._services
        seen = Observation(mesh.wall, watched, self._failed(), self._alive(), on_hold=self._services_in_change())
        self._outages.observe(seen, now)

    def restart_timers(self, now: float) -> None:
        """After a gap in this node's knowledge, such as a suspension."""
        self._outages.restart(now)

    def test_job(self) -> Job:
        """The test message names the members and services that are offline already."""
        reports = dict.fromkeys(self._failed(), Report("offline"))
        return Job(self.subscription, replace(self._alert(reports), is_test=True), reports)

    def next_job(self, schedule: Schedule) -> Job | None:
        """The attempt to start now. There is none until the previous one has `finished`."""
        if self._mesh.hears_most_members:
            if schedule.is_due(self._outages.next_count()):
                self._outages.count(schedule.now)
        elif self._is_unreachable:
            self._outages.pause()
        if self._job is not None:
            return None
        self._job = self._choose_job(schedule)
        return self._job

    def is_waiting_for(self, job: Job) -> bool:
        return job is self._job

    def finished(self, job: Job, attempt: Attempt, now: float) -> None:
        self._shown_format = attempt.accepted_format or self._shown_format
        self._job = None
        if attempt.proves_online:
            self._outages.count(now)
        elif not self._mesh.hears_most_members:
            self._outages.pause()

        self._no_answer = None
        if attempt.has_succeeded:
            if job.alert is not None:
                self._refusal = None
                self._backoff.succeeded()
                self._outages.delivered(job.reports, now)
            return
        if attempt.status:
            self._refusal = attempt
        else:
            self._no_answer = attempt
        # A connection for the timers may fail during the wait, and must not postpone the retry.
        if now >= self._retry_at:
            wait = max(self._backoff.failed(now), attempt.retry_after)
            self._retry_at = now + min(wait, LONGEST_RETRY_SECONDS)

    def problems(self) -> Iterator[Problem]:
        if self._error:
            is_blocked = self._no_answer is not None and self._no_answer.is_blocked
            remedy = "blocked" if is_blocked else DEFAULT_REMEDY
            yield NOTIFY_FAILED.problem(f"alerts cannot be sent: {self._error}", remedy)
        if self._unmatched:
            yield NOTIFY_UNMATCHED.problem(
                f"alerts are set up for {', '.join(self._unmatched)}, which no member matches"
            )

    def row(self) -> WebhookRow:
        mesh = self._mesh
        subscription = self.subscription
        watched = map(self._watched_member, self._watched)
        failed = self._failed()
        services = [
            WatchedService(name=name, offline=name in failed, reported=name in self._outages.reported)
            for name in sorted(self._services)
        ]
        return WebhookRow(
            mesh={"name": mesh.name, "id": mesh.facts.mesh},
            sender={"node": node_id(mesh.own), "name": self._name_of(mesh.own)},
            host=subscription.url.host,
            format=self._shown_format,
            automatic_format=subscription.has_automatic_format,
            after=subscription.after,
            direct=subscription.direct,
            watch=list(subscription.watch),
            ignore=list(subscription.ignore),
            watched=sorted(watched, key=lambda each: (each["name"], each["node"])),
            services=services,
            configured=self.is_configured,
            error=self._error,
        )

    @property
    def _error(self) -> str:
        failure = self._no_answer or self._refusal
        return failure.error if failure is not None else ""

    @property
    def _is_unreachable(self) -> bool:
        return self._no_answer is not None and not self._no_answer.proves_online

    def _choose_job(self, schedule: Schedule) -> Job | None:
        # Without the members, only a connection shows that this node is online. It is no request, so it needs no
        # backoff while the host answers.
        needs_proof = not self._mesh.hears_most_members and not self._is_unreachable
        if needs_proof and schedule.is_due(self._outages.next_count()):
            return Job(self.subscription)
        if schedule.now < self._retry_at:
            schedule.wake_at(self._retry_at)
            return None

        reports = self._outages.due(schedule)
        if reports:
            return Job(self.subscription, self._alert(reports), reports)
        return Job(self.subscription) if self._no_answer is not None else None

    def _failed(self) -> frozenset[Subject]:
        mesh = self._mesh
        return (self._watched & mesh.failed) | (self._services - mesh.served(absent=mesh.failed))

    def _alive(self) -> frozenset[Subject]:
        mesh = self._mesh
        if mesh.is_isolated:
            # A client that reaches no peer never prunes other clients, so it can vouch only for itself.
            return self._services & mesh.served(absent=frozenset(mesh.members) - {mesh.own})
        offline = mesh.liveness.offline
        return (self._watched - offline) | (self._services & mesh.served(absent=offline))

    def _services_in_change(self) -> frozenset[str]:
        """`name add --replace` signs a record and an entry, which may arrive apart. Between them the service does not
        exist, but its outage goes on."""
        settings = self._mesh.facts.facts.settings
        remembered = (each for each in self._outages.subjects if isinstance(each, str))
        missing = (name for name in remembered if name not in settings.service_addresses)
        return frozenset(name for name in missing if name in settings.dns_records.by_key)

    def _select(self) -> None:
        selection = self._mesh.selection
        if self.is_configured:
            self._bindings = selection.bind_missing(self.subscription, self._bindings)
        self._watched = selection.watched(self.subscription, self._bindings)
        self._services = selection.watched_services(self.subscription, self._bindings)
        self._unmatched = selection.unmatched(self.subscription, self._bindings)

    def _alert(self, reports: Mapping[Subject, Report]) -> Alert:
        changes = []
        for subject, report in reports.items():
            change = self._change(subject, report.state)
            if report.outage is not None:
                change = replace(change, began=report.outage.began, ended=report.outage.ended)
            if change.ended is not None:
                # A program that acts on `offline` has to learn of a missed outage too.
                changes.append(replace(change, state="offline"))
            changes.append(change)
        # Outages come first, and among them services, because a long message is cut.
        changes.sort(key=lambda change: (change.state != "offline", change.kind != "service", change.name, change.id))
        return Alert(self._mesh.name, self._name_of(self._mesh.own), tuple(changes))

    def _change(self, subject: Subject, state: State) -> Change:
        if isinstance(subject, str):
            service = self._mesh.facts.facts.settings.service_addresses[subject]
            return Change(subject, str(service.address), state, "service")
        return Change(self._name_of(subject), node_id(subject), state)

    def _watched_member(self, key: NodeKey) -> WatchedMember:
        is_offline = key in self._mesh.failed
        is_reported = key in self._outages.reported
        return WatchedMember(node=node_id(key), name=self._name_of(key), offline=is_offline, reported=is_reported)

    def _name_of(self, key: NodeKey) -> str:
        return self._mesh.members[key].record.name
