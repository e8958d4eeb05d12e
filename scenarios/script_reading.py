"""Exports the Python API for reading scenario scripts (`docs/reference/api.md`)."""

from scenarios.script.reading import parse

__all__ = ["parse"]
