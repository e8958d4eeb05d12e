"""Words an alert, as text for people and as fields for programs.

Members choose their own names. So a name is sent only as a DNS label, which cannot be a mention, a link or markup.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Literal

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.util.dns_labels import label, readable

MAX_TEXT_BYTES = 1900
"""Without the last line, which counts the omitted changes. Discord allows 2,000 characters, and ntfy 4,095 bytes."""

State = Literal["offline", "online"]
Kind = Literal["member", "service"]
Subject = NodeKey | str
"""A member, or the name of a service address."""
_SENTENCES: dict[tuple[Kind, State], str] = {
    ("member", "offline"): "{name} in {mesh} is offline",
    ("member", "online"): "{name} in {mesh} is back online",
    ("service", "offline"): "the service {name} in {mesh} has no healthy provider",
    ("service", "online"): "the service {name} in {mesh} has a healthy provider again",
}


class Change(Struct, frozen=True):
    """A member or a service has a new state. The `id` of a service is its address."""

    name: str
    id: str
    state: State
    kind: Kind = "member"


class Alert(Struct, frozen=True):
    """One message. `sender` is this node's name."""

    mesh: str
    sender: str
    changes: tuple[Change, ...]
    is_test: bool = False


def alert_text(alert: Alert) -> str:
    """One line for each change, such as `nas in home is offline (seen from vps)`."""
    mesh = readable(_as_label(alert.mesh))
    sender = readable(_as_label(alert.sender))
    lines = [f"Test: {sender} will report here when a member of {mesh} goes offline."] if alert.is_test else []
    for change in alert.changes:
        name = readable(_as_label(change.name))
        sentence = _SENTENCES[change.kind, change.state].format(name=name, mesh=mesh)
        lines.append(f"{sentence} (seen from {sender})")
    return "\n".join(_shortened(lines))


def alert_fields(alert: Alert) -> dict[str, object]:
    events = [Change(_as_label(change.name), change.id, change.state, change.kind) for change in alert.changes]
    return {"mesh": _as_label(alert.mesh), "sender": _as_label(alert.sender), "events": events}


def _shortened(lines: Sequence[str]) -> Sequence[str]:
    size = 0
    for index, line in enumerate(lines):
        size += len(line.encode()) + len("\n")
        if size > MAX_TEXT_BYTES:
            return [*lines[:index], f"and {len(lines) - index} more"]
    return lines


def _as_label(name: str) -> str:
    try:
        return label(name)
    except ValueError:
        return "-".join(re.findall("[a-z0-9]+", name.lower())) or "unnamed"
