"""Decides what one mesh's webhook is sent next, and when a failed attempt is retried. It does no I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from hashlib import sha256

from msgspec import Struct

from actors.alerts.outages import Outages
from actors.alerts.selection import Selection
from smeg import messages as m
from smeg.commands.alerts import WatchedMember, WatchedService, WebhookRow
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.alerts.alert import Alert, Change, State, Subject
from smeg.model.alerts.formats import formats_to_try
from smeg.model.alerts.subscription import SavedAlerts, Subscription
from smeg.model.alerts.webhook import Attempt
from smeg.model.membership.members import Members
from smeg.model.provider_states import provider_states
from smeg.problems.daemon import NOTIFY_FAILED, NOTIFY_UNMATCHED
from smeg.util.backoff import Backoff
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

FIRST_RETRY_SECONDS = 5.0
LONGEST_RETRY_SECONDS = 300.0
RECONNECT_SECONDS = 90.0
"""The shortest timer after the webhook was unreachable. That may have been this node's own outage, after which a
metered client needs a minute to return."""


class MeshState(Struct, frozen=True):
    """A mesh's members and their liveness, as this node sees them."""

    name: str
    own: NodeKey
    facts: m.FactsChanged
    liveness: m.LivenessChanged
    is_isolated: bool

    @property
    def members(self) -> Members:
        return self.facts.members.with_hidden

    @property
    def is_usable(self) -> bool:
        """Without all documents, members seem to have left. To a node that is no member, all of them seem offline."""
        return self.own in self.members and not self.facts.members.initial_sync.is_awaited

    @property
    def failed(self) -> frozenset[NodeKey]:
        """A metered client leaves pruning to its peers, so without any it has only its own timeouts."""
        if self.is_isolated:
            return self.liveness.pruned | self.liveness.timed_out_peers
        return self.liveness.pruned

    def served(self, absent: frozenset[NodeKey]) -> frozenset[str]:
        """The services that have a healthy provider besides the `absent` members."""
        states = provider_states(self.facts.facts, absent)
        served = set()
        for name, providers in states.items():
            if any(provider.state == "healthy" for provider in providers):
                served.add(name)
        return frozenset(served)

    @property
    def selection(self) -> Selection:
        return Selection(self.members, self.facts.facts.settings, self.own)


class Job(Struct, frozen=True, eq=False):
    """One attempt. Without an `alert`, it only connects."""

    subscription: Subscription
    alert: Alert | None = None
    changes: Mapping[Subject, State] = {}


class Sender:
    """The delivery state of one webhook: what it watches, the attempt in flight, and the backoff after a failure."""

    def __init__(self, subscription: Subscription, saved: SavedAlerts, mesh: MeshState, now: float) -> None:
        self.subscription = subscription
        self._shown_format = formats_to_try(subscription.url, subscription.format)[0]
        self._added = saved.added
        self._bindings = saved.bindings
        self._url_hash = sha256(subscription.url.secret.encode()).hexdigest()
        reported: list[Subject] = [*saved.reported, *saved.reported_services]
        self._outages = Outages(reported if saved.reported_to == self._url_hash else ())
        self._backoff = Backoff(None, FIRST_RETRY_SECONDS, LONGEST_RETRY_SECONDS, 2 * LONGEST_RETRY_SECONDS)
        self._retry_at = now
        self._job: Job | None = None
        self._probed: frozenset[Subject] = frozenset()
        """The subjects whose timers start if the running job connects."""
        self._failure: Attempt | None = None
        self._mesh = mesh
        self._select()
        self.observe(mesh, now)

    @property
    def is_configured(self) -> bool:
        return self.subscription is not self._added

    @property
    def saved(self) -> SavedAlerts:
        members = frozenset(each for each in self._outages.reported if not isinstance(each, str))
        return SavedAlerts(self._added, self._bindings, members, self._url_hash, self._reported_services)

    def observe(self, mesh: MeshState, now: float) -> None:
        has_new_facts = mesh.facts is not self._mesh.facts
        self._mesh = mesh
        if has_new_facts:
            self._select()
        watched = self._watched | self._services | self._services_in_change()
        self._outages.observe(watched, self._failed(), self._alive(), now)

    def restart_timers(self, now: float) -> None:
        """After a gap in this node's knowledge, such as a suspension."""
        self._probed = frozenset()
        self._outages.restart(now)

    def test_job(self) -> Job:
        """The test message names the members and services that are offline already."""
        changes: dict[Subject, State] = dict.fromkeys(self._failed(), "offline")
        return Job(self.subscription, replace(self._alert(changes), is_test=True), changes)

    def next_job(self, schedule: Schedule) -> Job | None:
        """The attempt to start now. There is none until the previous one has `finished`."""
        if self._job is not None:
            return None
        if schedule.now < self._retry_at:
            schedule.wake_at(self._retry_at)
            return None

        changes = self._outages.due(schedule)
        if changes:
            self._job = Job(self.subscription, self._alert(changes), changes)
            self._probed = self._outages.untimed
        elif self._outages.untimed or self._is_unreachable:
            self._job = Job(self.subscription)
            self._probed = self._outages.untimed
        return self._job

    def is_waiting_for(self, job: Job) -> bool:
        return job is self._job

    def finished(self, job: Job, attempt: Attempt, now: float) -> None:
        self._shown_format = attempt.accepted_format or self._shown_format
        self._job = None
        has_reached_webhook = attempt.has_succeeded or attempt.status
        if has_reached_webhook:
            delay = max(self.subscription.after, RECONNECT_SECONDS if self._is_unreachable else 0)
            self._outages.start_timers(self._probed, now + delay)
        else:
            # This node may be the one that is offline, and then its view of the members means nothing.
            self._outages.cancel_timers()

        if not attempt.has_succeeded:
            self._failure = attempt
            self._retry_at = now + max(self._backoff.failed(now), attempt.retry_after)
        elif job.alert is not None:
            self._failure = None
            self._backoff.succeeded()
            self._outages.delivered(job.changes, now)
        elif self._is_unreachable:
            self._failure = None

    def problems(self) -> Iterator[Problem]:
        # Only a post can show that a refusal has ended, so a refusal counts only while there is something to post.
        if self._failure is not None and (self._is_unreachable or self._outages.has_unreported):
            yield NOTIFY_FAILED.problem(f"alerts cannot be sent: {self._failure.error}")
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
            after=subscription.after,
            watch=list(subscription.watch),
            ignore=list(subscription.ignore),
            watched=sorted(watched, key=lambda each: (each["name"], each["node"])),
            services=services,
            configured=self.is_configured,
            error=self._failure.error if self._failure is not None else "",
        )

    @property
    def _is_unreachable(self) -> bool:
        return self._failure is not None and not self._failure.status

    @property
    def _reported_services(self) -> frozenset[str]:
        return frozenset(each for each in self._outages.reported if isinstance(each, str))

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

    def _services_in_change(self) -> set[str]:
        """`name add --replace` signs a record and an entry, which may arrive apart. Between them the service does not
        exist, but its recovery is still owed."""
        settings = self._mesh.facts.facts.settings
        missing = self._reported_services - settings.service_addresses.keys()
        return {name for name in missing if name in settings.dns_records.by_key}

    def _select(self) -> None:
        selection = self._mesh.selection
        if self.is_configured:
            self._bindings = selection.bind_missing(self.subscription, self._bindings)
        self._watched = selection.watched(self.subscription, self._bindings)
        self._services = selection.watched_services(self.subscription, self._bindings)
        self._unmatched = selection.unmatched(self.subscription, self._bindings)

    def _alert(self, states: Mapping[Subject, State]) -> Alert:
        changes = [self._change(subject, state) for subject, state in states.items()]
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
