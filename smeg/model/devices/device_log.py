"""Serialises a peer's log of the commands that have changed its devices, from which `history` takes its lines.

The log is a ring buffer of annexes, its *segments*, and is stored nowhere else. A new event rewrites one segment. When
the ring is full, a new segment replaces the oldest. Only the peer signs the log, so it proves no admin's command.
"""

from collections.abc import Iterable
from enum import StrEnum
from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from smeg.documents.annex_readers import reads_json
from smeg.documents.certificates import MAX_TIME
from smeg.documents.keys import KEY_BYTES
from smeg.util.dns_labels import LABEL as DNS_LABEL

LABEL_PREFIX = "device-log/"
KEPT_EVENTS = 500
"""A peer keeps at least this many of its latest events."""
SEGMENT_EVENTS = 20
"""This many fit into an annex, even with the longest names."""
LABELS = tuple(f"{LABEL_PREFIX}{slot}" for slot in range(KEPT_EVENTS // SEGMENT_EVENTS + 1))


class DeviceChange(StrEnum):
    """The values are the `what` of `history`."""

    ADDED = "device-added"
    RENEWED = "device-renewed"
    DISABLED = "device-disabled"
    ENABLED = "device-enabled"
    REMOVED = "device-removed"


class DeviceEvent(Struct, frozen=True, omit_defaults=True):
    what: DeviceChange
    at: Annotated[int, Meta(ge=0, le=MAX_TIME)]
    """When the peer ran the command, in seconds since 1970."""
    name: str
    wireguard: Annotated[bytes, Meta(min_length=KEY_BYTES, max_length=KEY_BYTES)]
    """The key of the device. For a renewal, the new one."""
    admin: str = ""
    """The id of the admin's key that has signed a remote command. Empty for a command on the peer."""
    ipv4: str = ""
    """The address in its file, by which `connections` names a removed device. Empty before 2.1."""


class Segment(Struct, frozen=True):
    number: Annotated[int, Meta(ge=0, lt=2**32)] = 0
    """Counts the peer's segments."""
    events: Annotated[tuple[DeviceEvent, ...], Meta(max_length=SEGMENT_EVENTS)] = ()


_EMPTY = Segment()


@reads_json(LABEL_PREFIX, Segment, otherwise=_EMPTY, cached=1024)
def read_body(segment: Segment) -> Segment:
    """Callers pass the bytes of the annex, which the decorator decodes."""
    return segment if all(DNS_LABEL.fullmatch(event.name) for event in segment.events) else _EMPTY


def progress(body: bytes) -> tuple[int, int]:
    """Of two segments, the one that was written later has the greater value."""
    segment = read_body(body)
    return segment.number, len(segment.events)


def read_events(bodies: Iterable[bytes]) -> list[DeviceEvent]:
    """The events of a peer's segments, the oldest first."""
    return [event for body in sorted(bodies, key=progress) for event in read_body(body).events]


def merge(ours: Iterable[bytes], theirs: Iterable[bytes]) -> dict[str, bytes]:
    """The segments of two copies of a log, each in the order of `LABELS`. After a rollback of the peer, both may have
    continued one segment. The longer version stays, and the other's events are appended."""
    merged = {}
    displaced: list[DeviceEvent] = []
    for label, *versions in zip(LABELS, ours, theirs, strict=True):
        shorter, merged[label] = sorted(versions, key=progress)
        if read_body(shorter).number == read_body(merged[label]).number:
            displaced += read_body(shorter).events

    known = set(read_events(merged.values()))
    for event in displaced:
        if event not in known:
            label, body = append(merged.values(), event)
            merged[label] = body
    return merged


def append(bodies: Iterable[bytes], event: DeviceEvent) -> tuple[str, bytes]:
    """The label and the body of the annex that adds an event to a peer's segments."""
    last = read_body(max(bodies, key=progress, default=b""))
    if len(last.events) < SEGMENT_EVENTS:
        segment = Segment(last.number, (*last.events, event))
    else:
        segment = Segment(last.number + 1, (event,))
    return LABELS[segment.number % len(LABELS)], msgspec.json.encode(segment)
