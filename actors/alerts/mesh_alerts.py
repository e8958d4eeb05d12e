"""Holds the alerts of one mesh: it executes the `notify` commands, chooses the webhook, and keeps the file up to date.

The configuration takes precedence over `notify add`. A new webhook replaces the old one only after its test message.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Protocol

from msgspec import Struct

from actors.alerts.mesh_state import MeshState
from actors.alerts.sender import Job, Sender
from smeg import messages as m
from smeg.commands.alerts import TEST_FAILED, AddedWebhook, AddWebhookRequest, WebhookRow
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError, Problem, set_in_configuration_error
from smeg.model.alerts.formats import heartbeat_monitor
from smeg.model.alerts.subscription import DEFAULT_DELAY, SavedAlerts, Subscription, selector
from smeg.model.alerts.webhook import Attempt, webhook_url
from smeg.model.storage.damage import Damage
from smeg.problems.daemon import NOTIFY_FAILED
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

DISK_RETRY_SECONDS = 5.0
_INTERRUPTED = Problem("interrupted", "the alerts were turned off during the test", "see `smeg-cli notify list`")


class Files(Protocol):
    """See `smeg/edges/disk/alerts_file.py`."""

    def load(self, mesh: str) -> tuple[SavedAlerts, Damage | None]: ...

    def save(self, mesh: str, saved: SavedAlerts) -> None: ...

    def expect(self, mesh: str) -> None: ...


class _Test(Struct, frozen=True):
    """A `notify add` that waits for the answer to its test message."""

    request_id: int
    job: Job
    bindings: Mapping[str, NodeKey]


class MeshAlerts:
    """The `Sender` of a mesh's webhook, its saved state, and the test message of a pending `notify add`."""

    def __init__(
        self, mesh: MeshState, configured: Subscription | None, files: Files, start: Callable[[Job], None], now: float
    ) -> None:
        """`start` begins an attempt, whose result is later passed to `finished`."""
        self._mesh = mesh
        self._id = mesh.facts.mesh
        self._configured = configured
        self._files = files
        self._start = start
        self._sender: Sender | None = None
        self._test: _Test | None = None
        self._disk_retry_at = now
        self._save_failure: Problem | None = None
        self._load(now)

    def observe(self, mesh: MeshState, now: float) -> None:
        self._mesh = mesh
        if self._sender is not None:
            self._sender.observe(mesh, now)

    def restart_timers(self, now: float) -> None:
        if self._sender is not None:
            self._sender.restart_timers(now)

    def act(self, schedule: Schedule) -> None:
        if self._sender is not None:
            job = self._sender.next_job(schedule)
            if job is not None:
                self._start(job)
        elif self._damage is not None and schedule.is_due(self._disk_retry_at):
            self._load(schedule.now)

    def save(self, schedule: Schedule) -> None:
        """Write what has changed. Without a webhook, that removes what a former configuration has left."""
        wanted = self._sender.saved if self._sender is not None else SavedAlerts()
        if wanted == self._on_disk:
            self._save_failure = None
        elif self._save_failure is None or schedule.is_due(self._disk_retry_at):
            try:
                self._write(wanted)
            except LocalError as error:
                self._save_failure = error.problem
                self._disk_retry_at = schedule.now + DISK_RETRY_SECONDS
                schedule.wake_at(self._disk_retry_at)

    def problems(self) -> Iterator[Problem]:
        if self._damage is not None:
            yield self._damage.problem
        if self._save_failure is not None:
            yield self._save_failure
        if self._sender is not None:
            yield from self._sender.problems()

    def rows(self) -> list[WebhookRow]:
        return [self._sender.row()] if self._sender is not None else []

    def add(self, request_id: int, arguments: AddWebhookRequest, now: float) -> None:
        """Send the test message. `finished` replies. Raises `LocalError`."""
        self._check_not_configured()
        if self._test is not None:
            raise LocalError("busy", "the test message of another webhook is under way", "try again in a moment")
        subscription = _subscription(arguments)
        bindings = self._mesh.selection.bind_strictly(subscription, self._mesh.liveness.pruned)
        saved = SavedAlerts(subscription, bindings)
        job = Sender(subscription, saved, self._mesh, now).test_job()
        self._test = _Test(request_id, job, bindings)
        self._start(job)

    def turn_off(self, request_id: int) -> list[m.Reply]:
        """Raises `LocalError`."""
        self._check_not_configured()
        has_changed = self._sender is not None or self._damage is not None
        self._write(SavedAlerts())
        self._sender = None
        return [*self.cancel_test(_INTERRUPTED), m.Reply(request_id, {"changed": has_changed})]

    def cancel_test(self, problem: Problem) -> list[m.Reply]:
        test = self._test
        self._test = None
        return [m.Reply(test.request_id, problem=problem)] if test is not None else []

    def finished(self, job: Job, attempt: Attempt, now: float) -> list[m.Reply]:
        """The results of a webhook that was replaced or turned off meanwhile are ignored."""
        if self._test is not None and job is self._test.job:
            return self._test_finished(self._test, attempt, now)
        if self._sender is not None and self._sender.is_waiting_for(job):
            self._sender.finished(job, attempt, now)
        return []

    def _load(self, now: float) -> None:
        self._on_disk, self._damage = self._files.load(self._id)
        if self._on_disk.added is not None:
            self._files.expect(self._id)  # The file may be from a backup or an older release.
        self._disk_retry_at = now + DISK_RETRY_SECONDS
        subscription = self._configured or self._on_disk.added
        self._sender = Sender(subscription, self._on_disk, self._mesh, now) if subscription is not None else None

    def _write(self, saved: SavedAlerts) -> None:
        self._files.save(self._id, saved)
        self._on_disk = saved
        self._damage = None
        self._save_failure = None

    def _check_not_configured(self) -> None:
        if self._configured is not None:
            raise set_in_configuration_error("notify", f"the webhook of {self._mesh.name}")

    def _test_finished(self, test: _Test, attempt: Attempt, now: float) -> list[m.Reply]:
        if not attempt.has_succeeded:
            return self.cancel_test(_test_failure(attempt))
        try:
            result = self._adopt(test, attempt, now)
        except LocalError as error:
            return self.cancel_test(error.problem)
        self._test = None
        return [m.Reply(test.request_id, result)]

    def _adopt(self, test: _Test, attempt: Attempt, now: float) -> AddedWebhook:
        """Raises `LocalError`, and then the former webhook stays."""
        asked = test.job.subscription
        subscription = replace(asked, format=attempt.accepted_format, is_format_detected=asked.format is None)
        before = self._sender.saved if self._sender is not None else SavedAlerts()
        # If the URL is the same, it still awaits the recoveries of the members that were reported to it.
        # What is owed goes to the new webhook in any case.
        sender = Sender(subscription, replace(before, added=subscription, bindings=test.bindings), self._mesh, now)
        sender.finished(test.job, attempt, now)
        self._write(sender.saved)
        self._sender = sender
        has_changed = subscription != before.added or test.bindings != before.bindings
        return AddedWebhook(changed=has_changed, webhook=sender.row())


def _subscription(arguments: AddWebhookRequest) -> Subscription:
    """Raises `LocalError`."""
    try:
        url = webhook_url(arguments["url"])
    except ValueError as error:
        hint = "it is like https://ntfy.example.org/my-topic"
        raise LocalError("bad-argument", f"the URL {error}", hint).about("url") from None
    monitor = heartbeat_monitor(url)
    if monitor and not arguments.get("format"):
        message = f'this looks like a URL of {monitor}, which counts every post as a success, also "nas is offline"'
        hint = "use a webhook that shows messages, or insist with `--as text`"
        raise LocalError("bad-argument", message, hint).about("url")
    return Subscription(
        url,
        format=arguments.get("format"),
        watch=_selectors("watch", arguments.get("watch", ())),
        ignore=_selectors("ignore", arguments.get("ignore", ())),
        after=arguments.get("after") or DEFAULT_DELAY,
        direct=arguments.get("direct", False),
    )


def _selectors(field: str, texts: Iterable[str]) -> tuple[str, ...]:
    try:
        return tuple(dict.fromkeys(map(selector, texts)))
    except ValueError as error:
        message = f"a member to watch or ignore {error}"
        raise LocalError("bad-argument", message, "see `smeg-cli members`").about(field) from None


def _test_failure(attempt: Attempt) -> Problem:
    remedy = NOTIFY_FAILED.hint("blocked") if attempt.is_blocked else "check the URL"
    return Problem(TEST_FAILED, f"the test message failed: {attempt.error}", f"{remedy}; nothing was changed")
