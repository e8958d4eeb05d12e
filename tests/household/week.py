"""One run: each event happens, the household is watched, and `doctor` runs on every machine."""

import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from itertools import chain
from math import inf

from tests.household.events import Event
from tests.household.household import Household
from tests.household.judge import Judge, Wrong
from tests.household.observer import Observer
from tests.soak.story import Story

_PAUSE = 0.2
"""Seconds between two rounds of requests while an event is brought about."""


class Week:
    def __init__(self, household: Household, seed: int, patience: float) -> None:
        self._household, self._seed = household, seed
        self._observer = Observer(household)
        self._judge = Judge(household.situation, patience)
        self._story = Story()
        self._events: list[tuple[str, dict[tuple[str, str, str], Wrong]]] = []
        """The text of each event so far, and its wrong verdicts."""
        self._began = 0.0

    def go_through(self, event: Event) -> None:
        self._events.append((f"event {len(self._events) + 1}, {event.text}", {}))
        self._story.tell(f"{time.strftime('%H:%M:%S', time.gmtime())} UTC: {self._events[-1][0]}")
        self._bring_about(event)
        end = inf
        while time.monotonic() < end or self._judge.is_waiting:
            self._look()
            if end == inf and not self._judge.is_waiting:
                self._story.tell(f"  settled after {time.monotonic() - self._began:.0f} s")
                end = time.monotonic() + event.seconds
        self._run_doctors()

    def _bring_about(self, event: Event) -> None:
        """That can take seconds, in which requests may fail and then work again."""
        has_happened = threading.Event()

        def make_requests() -> None:
            while not has_happened.wait(_PAUSE):
                works = self._observer.requests()
                self._judge.see_requests(time.monotonic(), works)

        with ThreadPoolExecutor(1) as pool:
            requests = pool.submit(make_requests)
            try:
                event.happen()
            finally:
                has_happened.set()
            self._began = time.monotonic()
            requests.result()
        self._judge.event_happened(self._began)

    def _look(self) -> None:
        for wrong in self._judge.see(self._observer.look()):
            self._record(wrong)

    def _run_doctors(self) -> None:
        began = time.monotonic()
        with ThreadPoolExecutor() as pool:
            runs = {name: pool.submit(self._observer.doctor, name) for name in self._household.situation.running}
            while not all(run.done() for run in runs.values()):
                self._look()
        for name, run in runs.items():
            for wrong in self._judge.see_doctor(name, run.result(), began):
                self._record(wrong)

    def _record(self, wrong: Wrong) -> None:
        """Each verdict counts once for an event."""
        _, found = self._events[-1]
        if (key := (wrong.kind, wrong.machine, wrong.subject)) not in found:
            found[key] = wrong
            self._story.tell(f"  WRONG after {time.monotonic() - self._began:.0f} s: {wrong}")

    def wrong_verdicts(self) -> list[str]:
        return [f"seed {self._seed}, {text}: {wrong}" for text, found in self._events for wrong in found.values()]

    def score(self) -> str:
        """An event is right if no machine had a wrong verdict until the next event."""
        right = sum(not found for _, found in self._events)
        kinds = [{wrong.kind for wrong in found.values()} for _, found in self._events]
        by_status = sum(all("doctor" in kind for kind in each) for each in kinds)
        details = "".join(f"; {kind}: {count}" for kind, count in sorted(Counter(chain(*kinds)).items()))
        return f"score: {right} of {len(self._events)} events were right, {by_status} without `doctor`{details}"
