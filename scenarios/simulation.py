"""Exports the Python API for the simulator (`docs/reference/api.md`)."""

from scenarios.simulated.simulation import Host, World

__all__ = ["Host", "World"]
