"""Finds route filters that are an empty list, which reads like "no routes", but permits all.

Checks and reloads refuse them. The daemon starts with them, so that an upgrade cuts off no host, and reports them.
"""

from collections.abc import Iterator

from smeg.config.configuration import Config
from smeg.config.declaration import ROUTE_FILTER, Key
from smeg.config.keys import KEYS, MESHES
from smeg.config.reading import ParsedFile, read
from smeg.config.values import AllRoutes
from smeg.config.variables import MESHES_VARIABLE
from smeg.errors import LocalError, Problem
from smeg.problems.routes import ALL_OR_NONE, EMPTY_ROUTE_FILTER

_FILTER_KEYS = [key for key in KEYS if key.type is ROUTE_FILTER]
_AMBIGUOUS = "is an empty list, which could mean all routes or no routes; expected all or none"


def empty_filter_problems(config: Config) -> list[Problem]:
    paths = (_path(mesh, key) for mesh, key in _empty_filters(config))
    return [EMPTY_ROUTE_FILTER.problem(f"{path} is an empty list, so all routes pass") for path in paths]


def refuse_empty_filters(config: Config, text: str, source: str) -> None:
    """`config` comes from `text`, which is the file `source`, and perhaps from variables. Raises `LocalError`."""
    empty = list(_empty_filters(config))
    if not empty:
        return
    parsed = read(text)
    mistakes = [f"{_origin(mesh, key, parsed, source)}: {_path(mesh, key)}: {_AMBIGUOUS}" for mesh, key in empty]
    raise LocalError("bad-configuration", "\n".join(mistakes), ALL_OR_NONE)


def _empty_filters(config: Config) -> Iterator[tuple[str, Key]]:
    """Each key with its entry under `meshes`, or with "" at the top level."""
    for key in _FILTER_KEYS:
        if _is_empty_list(getattr(config, key.field)):
            yield "", key
        for mesh, values in config.meshes.items():
            if _is_empty_list(values.get(key.field)):
                yield mesh, key


def _is_empty_list(value: object) -> bool:
    return value == () and not isinstance(value, AllRoutes)


def _path(mesh: str, key: Key) -> str:
    return f"{MESHES}.{mesh}.{key.name}" if mesh else key.name


def _origin(mesh: str, key: Key, parsed: ParsedFile, source: str) -> str:
    """`FILE:LINE`, or the variable if the file does not have the empty list."""
    values = parsed.meshes.get(mesh, {}) if mesh else parsed.values
    if not _is_empty_list(values.get(key.field)):
        return MESHES_VARIABLE if mesh else key.variable
    lines = parsed.lines_in_mesh[mesh] if mesh else parsed.lines
    return f"{source}:{lines[key.name]}"
