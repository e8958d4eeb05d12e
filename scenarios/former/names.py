"""Implements functions, methods and properties that the Python API of releases 1 and 2 had. The import hook attaches
each to its old module or class (`smeg/moved.txt`), which is why plain functions here take `self`."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass

from scenarios.runner.results import RunResult
from scenarios.script.reading import ScriptReader
from scenarios.simulated.network import Network, Station
from smeg.cli.sections import SectionedGroup


def as_installed() -> dict[str, str]:
    """A copy of the environment without PYTHONDONTWRITEBYTECODE."""
    return {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}


def in_sections(self: SectionedGroup, names: Iterable[str]) -> list[tuple[str, list[str]]]:
    """Group these commands by their headings in the help. Headings without any of them are omitted."""
    wanted = list(names)
    known = [name for row in self.sections.values() for name in row]
    rest = [name for name in wanted if name not in known]
    last_heading = "Other commands" if known else "Commands"
    headings = {**self.sections, last_heading: rest}
    found = [(heading, [name for name in row if name in wanted]) for heading, row in headings.items()]
    return [(heading, row) for heading, row in found if row]


def wrong(self: ScriptReader, line: int, place: str, what: str, expected: str) -> None:
    self.add_mistake(line, place, what, expected)


def cut(self: Network, source: Iterable[bytes], target: Iterable[bytes]) -> None:
    """Drop all messages from the CURVE keys in `source` to those in `target`, after healing earlier cuts."""
    sending = set(source)
    receiving = set(target)
    senders = [station.name for station in self.stations if station.curve in sending]
    receivers = [station.name for station in self.stations if station.curve in receiving]
    self.heal()
    self.blocked |= {(sender, receiver) for sender in senders for receiver in receivers}


def passes(self: Network, source: Station, target: Station) -> bool:
    """Whether packets between two hosts pass in both directions."""
    return self.connects(source.name, target.name)


@dataclass(frozen=True, slots=True)
class _PayloadCounter:
    """A `Network.recorder` that sums payload sizes by payload kind (the first byte)."""

    sizes: Counter[bytes]

    def __call__(self, sender: str, receiver: str, payload: bytes) -> None:
        self.sizes[payload[:1]] += len(payload)


def _counted_payloads(self: Network) -> Counter[bytes] | None:
    return self.recorder.sizes if isinstance(self.recorder, _PayloadCounter) else None


def _count_payloads(self: Network, sizes: Counter[bytes] | None) -> None:
    self.recorder = None if sizes is None else _PayloadCounter(sizes)


def _volume(self: Network) -> int:
    return sum(station.volume for station in self.stations)


def _seen(self: RunResult) -> object:
    return self.observations.record()


def _story(self: RunResult) -> object:
    return self.series.record()


payloads = property(_counted_payloads, _count_payloads)
volume = property(_volume)
seen = property(_seen)
story = property(_story)
