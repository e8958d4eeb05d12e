"""Two copies of a peer's devices merge by key, fit into annexes, and respect what 2.0.0 has changed."""

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.addresses import node_id
from smeg.documents.annexes import seal_annex
from smeg.documents.keys import node_key
from smeg.documents.records import MAX_COUNTER
from smeg.model.devices import state_segments
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import MAX_DEVICES_PER_PEER, MAX_LISTED, NEVER, Device
from smeg.model.devices.device_log import DeviceChange, DeviceEvent
from smeg.model.devices.device_states import MAX_REMOVALS, DeviceState, devices_of, merge, publishable, record
from smeg.model.devices.unnumbered_changes import logged_withdrawals, with_saved_changes
from smeg.util.replacing import replace
from tests.helpers.builders import QUICK, secret


def device(name, key, disabled=False):
    return Device(name, bytes([key]) * 32, NEVER, DeviceDetails(bytes([key]) * 32, disabled=disabled))


PHONE, DISABLED, RENEWED = device("phone", 1), device("phone", 1, disabled=True), device("phone", 2)
ADDED = record((), {PHONE.wireguard: PHONE}, at=100)
REMOVED = record(ADDED, {PHONE.wireguard: "phone"}, at=200)
DEVICES = st.builds(device, st.sampled_from(["a", "b" * 63]), st.integers(1, 4), st.booleans())
CHANGES = st.lists(st.tuples(DEVICES, st.booleans(), st.integers(0, 9)), max_size=6)


def history(changes):
    states = ()
    for changed, is_removed, at in changes:
        states = record(states, {changed.wireguard: changed.name if is_removed else changed}, at)
    return states


@QUICK
@given(CHANGES, CHANGES)
def test_merging_is_commutative_and_idempotent_and_leaves_no_namesakes(one, other):
    ours, theirs = history(one), history(other)
    merged = merge([*ours, *theirs])
    assert merged == merge([*theirs, *ours]) == merge([*merged, *ours, *theirs])
    names = [each.name for each in devices_of(merged, ())]
    assert len(set(names)) == len(names)


def test_a_later_change_undoes_a_removal_even_if_the_clock_was_set_back():
    again = record(REMOVED, {PHONE.wireguard: PHONE}, at=50)
    assert devices_of(merge([*again, *REMOVED]), ()) == [PHONE]


def test_the_removal_of_a_name_disables_a_renewal_that_the_peer_had_lost():
    renewed = record(ADDED, {PHONE.wireguard: "phone", RENEWED.wireguard: RENEWED}, at=150)
    assert devices_of(merge([*ADDED, *renewed]), ()) == [RENEWED]
    (left,) = devices_of(merge([*REMOVED, *renewed]), ())
    assert (left.name, left.details.disabled) == ("phone-02020202", True)


def test_the_newest_removals_fit_into_annexes_of_which_a_change_rewrites_few():
    random, seed = Random(1), secret("peer")
    removals = [DeviceState(random.randbytes(32), 2**31 + number, "a" * 63) for number in range(MAX_REMOVALS)]
    states = merge([*ADDED, *removals])
    published = state_segments.encode_annexes(states, {})
    for number in range(3):
        states = record(states, {random.randbytes(32): "phone"}, at=2**32 + number)
        before, published = published, state_segments.encode_annexes(states, published)
        assert len(published.keys() ^ before.keys()) <= 6
    assert len(published) < 110
    assert sorted(state_segments.read_states(published), key=lambda each: each.number) == list(states)
    assert states[:2] == (*ADDED, removals[3])
    label = next(iter(published))
    seal_annex(node_id(node_key(seed)), node_key(seed), label, MAX_COUNTER, bytes(state_segments.SEGMENT_BYTES), seed)


@pytest.mark.parametrize("room", [10, 100])
def test_merged_devices_stay_within_what_members_read(room):
    keys = map(Random(1).randbytes, [32] * 400)
    devices = [Device(f"d{number}", key, NEVER, DeviceDetails(key)) for number, key in enumerate(keys)]
    exported = replace(PHONE, details=None)
    kept = publishable([*devices, exported], fits=lambda listed: len(listed) <= room)
    assert exported in kept
    assert sum(each.is_listed for each in kept) == min(room, MAX_LISTED)
    assert sum(not each.is_listed for each in kept) == MAX_DEVICES_PER_PEER


def log(what, changed, at=300):
    return [DeviceEvent(what, at, changed.name, changed.wireguard)]


@pytest.mark.parametrize(
    ("states", "what", "saved", "without_its_disk"),
    [
        (ADDED, DeviceChange.REMOVED, [], []),
        (ADDED, DeviceChange.DISABLED, [DISABLED], [DISABLED]),
        (ADDED, DeviceChange.RENEWED, [RENEWED], [RENEWED]),
        (REMOVED, DeviceChange.ADDED, [PHONE], []),
    ],
)
def test_a_change_by_the_last_release_outlasts_an_upgrade_and_a_restore(states, what, saved, without_its_disk):
    events = log(what, (*saved, PHONE)[0])
    upgraded = with_saved_changes(states, saved, events)
    assert devices_of(merge([*states, *upgraded], saved), saved) == saved
    assert devices_of(merge([*states, *logged_withdrawals(states, events)], saved), saved) == without_its_disk


def test_an_old_list_that_is_copied_over_the_folder_revives_nothing():
    assert with_saved_changes(REMOVED, [PHONE], log(DeviceChange.ADDED, PHONE, at=100)) == REMOVED
