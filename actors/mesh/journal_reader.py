"""Fetches the journal from the Store actor for a background task."""

from actors.mesh.changes import RETRY_AFTER
from actors.mesh.mailbox import Outbox, Update
from smeg import messages as m
from smeg.errors import Problem
from smeg.model.storage.journal import Past
from smeg.util.schedule import Schedule


class JournalReader:
    """Asks until the journal has arrived, which `take` then returns once."""

    def __init__(self, mesh: str) -> None:
        self._mesh = mesh
        self._time: int | None = None
        self._ask_at: float | None = None
        self._past: Past | None = None
        self.problems: list[Problem] = []

    def ask(self, time: int) -> None:
        self._time = time
        self._ask_at = 0.0
        self._past = None

    def update(self, message: Update) -> None:
        if not isinstance(message, m.JournalRead) or self._ask_at is None:
            return
        if isinstance(message.past, Problem):
            self.problems = [message.past]
        elif message.past.time == self._time:
            self._past = message.past
            self._ask_at = None
            self.problems = []

    def act(self, schedule: Schedule) -> list[Outbox]:
        if self._time is None or not schedule.is_due(self._ask_at):
            return []
        self._ask_at = schedule.now + RETRY_AFTER
        return [m.ReadJournal(self._mesh, self._time)]

    def take(self) -> Past | None:
        past, self._past = self._past, None
        return past
