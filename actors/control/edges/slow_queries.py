"""Computes the answers that can take seconds, such as the check of 2,000 rules, beside the Control actor's thread.

They run one at a time, because each busy thread takes a share of the interpreter from the heartbeats.
"""

from collections.abc import Callable
from threading import Lock, Thread

from smeg.errors import LocalError

MAX_QUEUED = 32


class SlowQueries:
    def __init__(self) -> None:
        self._turn = Lock()
        self._threads: list[Thread] = []

    def check_room(self) -> None:
        """Raises `LocalError` if no further query may start."""
        self._threads = [each for each in self._threads if each.is_alive()]
        if len(self._threads) >= MAX_QUEUED:
            raise LocalError("busy", f"too many slow requests are waiting ({MAX_QUEUED})", "try again in a moment")

    def start(self, query: Callable[[], None]) -> None:
        thread = Thread(target=self._run, args=(query,), name="slow query", daemon=True)
        thread.start()
        self._threads.append(thread)

    def _run(self, query: Callable[[], None]) -> None:
        with self._turn:
            query()
