"""Packs the states of a peer's devices (`device_states.py`) into annexes, called *segments*. Only that peer reads them.

A segment's label is the hash of its body. A rolled-back peer may use higher counters than the annexes that it has lost,
but it cannot name their labels, so it replaces no change that it has not seen. Its list of devices has no such
protection, and is derived from the states.
"""

from collections.abc import Iterable, Iterator, Mapping
from hashlib import blake2b

import msgspec

from smeg.documents.annex_readers import reads_json
from smeg.model.devices.device_states import DeviceState, States, validated

LABEL_PREFIX = "device-states/"
SEGMENT_BYTES = 5600
"""A body of this size fits into an annex."""


@reads_json(LABEL_PREFIX, tuple[DeviceState, ...], otherwise=(), cached=1024)
def read_body(states: States) -> States:
    """Callers pass the bytes of the annex, which the decorator decodes."""
    return validated(states)


def read_states(bodies: Mapping[str, bytes]) -> list[DeviceState]:
    """The states in a peer's annexes, by label. A key may have several."""
    return [state for label, body in bodies.items() if label.startswith(LABEL_PREFIX) for state in read_body(body)]


def encode_annexes(states: States, published: Mapping[str, bytes]) -> dict[str, bytes]:
    """The segments with exactly these states, by label. A `published` one stays if it is up to date and at least half
    full, so a change rewrites only a few."""
    unpacked = dict.fromkeys(states)
    segments = {}
    for label, body in sorted(published.items()):
        if not label.startswith(LABEL_PREFIX) or len(body) < SEGMENT_BYTES // 2:
            continue
        contents = set(read_body(body))
        if contents and contents <= unpacked.keys():
            segments[label] = body
            for state in contents:
                del unpacked[state]

    for body in _pack(unpacked):
        segments[LABEL_PREFIX + blake2b(body, digest_size=8).hexdigest()] = body
    return segments


def _pack(states: Iterable[DeviceState]) -> Iterator[bytes]:
    segment: list[DeviceState] = []
    size = 1
    for state in states:
        length = len(msgspec.json.encode(state)) + 1  # With its comma or bracket.
        if segment and size + length > SEGMENT_BYTES:
            yield msgspec.json.encode(segment)
            segment, size = [], 1
        segment.append(state)
        size += length
    if segment:
        yield msgspec.json.encode(segment)
