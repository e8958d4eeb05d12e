"""Exports the Python API for reading scenario scripts (`docs/reference/api.md`)."""

from scenarios.script.reading import (
    MAX_EVENTS,
    MAX_EXPECTED,
    MAX_GROUPS,
    MAX_LIST,
    MAX_MESHES,
    MAX_TEXT,
    NODES,
    SUGGESTIONS,
    ScriptReader,
    parse,
    read,
)

__all__ = [
    "MAX_EVENTS",
    "MAX_EXPECTED",
    "MAX_GROUPS",
    "MAX_LIST",
    "MAX_MESHES",
    "MAX_TEXT",
    "NODES",
    "SUGGESTIONS",
    "ScriptReader",
    "parse",
    "read",
]
