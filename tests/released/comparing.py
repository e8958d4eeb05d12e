"""Compares what today's commands answer with what those of a release have answered."""

from collections.abc import Mapping
from typing import Any

MOMENTARY = frozenset({
    "notes", "path_age", "reason", "relay", "silent", "tried", "round_trip_ms", "loss", "packet_size",
    "preshared_key_age", "preshared_key_reason",
})  # fmt: skip
"""Fields that an answer has only at some moments, such as while packets flow. The test of the API's schema has them."""


def lacking_in_answers(today: Mapping[str, Any], release: Mapping[str, Any]) -> list[str]:
    """The exit statuses that have changed, and the fields that are gone or have another type. Both arguments are
    results of `network.answers`."""
    found = []
    for command, before in release.items():
        # Exit status 3 means that something is wrong at the moment. That can happen on a busy machine, also
        # while the release is recorded.
        allowed = {"3", *("0" if end == "3" else end for end in before["ends"])}
        found += [f"{command}: ends with {end}" for end in today[command]["ends"] - allowed]
        fields = today[command]["fields"]
        for field, types in before["fields"].items():
            inside, _, name = field.rpartition(".")
            # The fields of list items cannot be compared if the list is empty or missing.
            if "dict" not in fields.get(inside, ()) or name.endswith("[]"):
                continue
            if field not in fields:
                found += [] if name in MOMENTARY else [f"{command}: {field} is missing"]
            elif (now := fields[field] - {"NoneType"}) and (was := set(types) - {"NoneType"}) and not now & was:
                found.append(f"{command}: {field} has the type {now}")
    return found


def holds(today: Any, before: Any) -> bool:
    """Whether `today` has all that `before` has. Objects may have more fields."""
    if isinstance(before, dict):
        return isinstance(today, dict) and all(name in today and holds(today[name], before[name]) for name in before)
    if isinstance(before, list):
        return len(today) == len(before) and all(map(holds, today, before, strict=True))
    return bool(today == before)
