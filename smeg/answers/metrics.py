"""The measurements for the metrics that no snapshot has. The Control actor takes them when it makes a page."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Process:
    """The resources that the process of the daemon uses, as reported by the operating system."""

    memory: int = 0
    """bytes in RAM."""
    cpu: float = 0.0
    """seconds of processor time."""


@dataclass(frozen=True, slots=True)
class Queue:
    """The inbox of an actor."""

    waiting: int
    dropped: int
