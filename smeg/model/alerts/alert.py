"""Words an alert, as text for people and as fields for programs.

Members choose their own names. So a name is sent only as a DNS label, which cannot be a mention, a link or markup.
"""

import re
from collections.abc import Sequence
from typing import Literal

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.problems.clock_check import utc_time
from smeg.util.dns_labels import label, readable
from smeg.util.replacing import replace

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
_PAST_SENTENCES: dict[Kind, str] = {
    "member": "{name} in {mesh} was offline",
    "service": "the service {name} in {mesh} had no healthy provider",
}


class Change(Struct, frozen=True):
    """A member or a service has a new state. The `id` of a service is its address."""

    name: str
    id: str
    state: State
    kind: Kind = "member"
    began: int | None = None
    """Only in a late alert: the outage's start, in Unix time."""
    ended: int | None = None
    """Only for an outage that is over. The alert then has both its changes, `offline` and `online`."""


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
        is_told_by_its_outage = change.state == "online" and change.ended is not None
        if not is_told_by_its_outage:
            lines.append(f"{_sentence(change, mesh)} (seen from {sender})")
    return "\n".join(_shortened(lines))


def alert_fields(alert: Alert) -> dict[str, object]:
    events = [replace(change, name=_as_label(change.name)) for change in alert.changes]
    return {"mesh": _as_label(alert.mesh), "sender": _as_label(alert.sender), "events": events}


def _sentence(change: Change, mesh: str) -> str:
    name = readable(_as_label(change.name))
    sentence = _SENTENCES[change.kind, change.state].format(name=name, mesh=mesh)
    if change.began is None:
        return sentence
    if change.ended is None:
        return f"{sentence} since {_time_text(change.began)}"
    past = _PAST_SENTENCES[change.kind].format(name=name, mesh=mesh)
    return f"{past} from {_time_text(change.began)} to {_time_text(change.ended)}"


def _time_text(seconds: int) -> str:
    return f"{utc_time(seconds):%Y-%m-%d %H:%M:%S} UTC"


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
