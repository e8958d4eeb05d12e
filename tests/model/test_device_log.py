"""A peer's log of devices is bounded, and keeps its latest events in order."""

from smeg.documents.addresses import node_id
from smeg.documents.annexes import MAX_LABEL_BYTES, seal_annex
from smeg.documents.certificates import MAX_TIME
from smeg.documents.keys import node_key
from smeg.documents.records import MAX_COUNTER
from smeg.model.devices import device_log
from smeg.model.devices.device_log import KEPT_EVENTS, SEGMENT_EVENTS, DeviceChange, DeviceEvent
from tests.helpers.builders import secret


def test_the_ring_keeps_the_latest_events_in_annexes_that_fit():
    seed, bodies, events = secret("peer"), {}, []
    peer = node_key(seed)
    longest = "a" * 63, peer, node_id(peer), "192.168.255.254"
    for number in range(KEPT_EVENTS + 2 * SEGMENT_EVENTS + 1):
        events.append(DeviceEvent(DeviceChange.DISABLED, MAX_TIME - number, *longest))
        label, body = device_log.append(bodies.values(), events[-1])
        bodies[label] = body
    assert device_log.read_events(bodies.values()) == events[-KEPT_EVENTS - 1 :]
    seal_annex(node_id(peer), peer, "a" * MAX_LABEL_BYTES, MAX_COUNTER, max(bodies.values(), key=len), seed)


def test_two_continuations_of_a_log_keep_all_their_events():
    events = [DeviceEvent(DeviceChange.ADDED, at, "phone", bytes(32)) for at in range(2 * SEGMENT_EVENTS)]

    def segments(logged):
        bodies = dict.fromkeys(device_log.LABELS, b"")
        for event in logged:
            bodies.update([device_log.append(bodies.values(), event)])
        return bodies.values()

    merged = device_log.merge(segments([*events[:5], *events[30:]]), segments(events[:30]))
    assert device_log.read_events(merged.values()) == events
