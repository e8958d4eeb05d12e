"""Exports the Python API for the simulator (`docs/reference/api.md`)."""

from scenarios.simulated.simulation import Host, SimulatedConfig, World

__all__ = ["Host", "SimulatedConfig", "World"]
