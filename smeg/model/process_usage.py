"""Describes the memory and CPU time that a process uses, for the metrics."""

from msgspec import Struct


class ProcessUsage(Struct, frozen=True):
    memory: int = 0
    """Resident bytes."""
    cpu: float = 0.0
    """Seconds of CPU time."""
