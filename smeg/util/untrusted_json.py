"""Parses untrusted JSON, and limits its nesting depth.

A value that is nested a thousand levels deep fits into two kilobytes, and Python overflows its stack when it prints,
compares or copies such a value. So lists and objects below `MAX_DEPTH` levels become null. The input is not rejected,
because unknown fields are ignored, and members of all releases have to accept the same documents.
"""

from typing import Any

import orjson

MAX_DEPTH = 32
"""Levels of lists and objects. No known field comes near this."""


def parse_json(data: bytes) -> Any:
    """Raises `ValueError`."""
    value = orjson.loads(data)
    brackets = data.count(b"[") + data.count(b"{")
    if brackets > MAX_DEPTH:
        _cut_deep_parts(value, brackets)
    return value


def _cut_deep_parts(value: object, brackets: int) -> None:
    """`brackets`: the opening ones in the text, of which each list and each object has one."""
    level: list[Any] = [value] if isinstance(value, list | dict) else []
    for depth in range(1, MAX_DEPTH):
        # Each further level needs one of the remaining brackets. So the cells of a long table are not looked at.
        brackets -= len(level)
        if depth + brackets <= MAX_DEPTH:
            return
        contents = (each.values() if isinstance(each, dict) else each for each in level)
        level = [item for items in contents for item in items if isinstance(item, (list, dict))]
    for container in level:
        for key in _keys_of_containers(container):
            container[key] = None


def _keys_of_containers(container: list[Any] | dict[str, Any]) -> list[Any]:
    """The indexes or names under which a list or an object contains lists and objects."""
    items = container.items() if isinstance(container, dict) else enumerate(container)
    return [key for key, item in items if isinstance(item, (list, dict))]
