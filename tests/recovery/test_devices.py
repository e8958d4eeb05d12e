"""Which devices a peer has after an undo, for random commands of the thief and of others."""

from random import Random

import pytest

from smeg.crdt.undo.devices import DevicePast, devices_after
from smeg.documents.addresses import node_id
from smeg.documents.removes import Undoing
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device
from smeg.model.devices.device_log import DeviceChange, DeviceEvent

THIEF = bytes(range(32))
RECOVERY, UNDO = Undoing(THIEF, 0, is_recovery=True), Undoing(THIEF, 0)
NAMES = "abcde"


def device(name, key, disabled=False):
    return Device(name, key, NEVER, DeviceDetails(key, disabled=disabled))


def run_commands(seed):
    """Returns the peer's past and its devices by name. Only the thief touches a, b and c."""
    random = Random(seed)
    then = {name: device(name, random.randbytes(32), random.random() < 0.3) for name in random.sample(NAMES, 3)}
    now, events, made = dict(then), [], {}
    for at in range(12):
        name = random.choice(NAMES)
        admin = node_id(THIEF) if name in "abc" else random.choice([node_id(THIEF), "", "another"])
        old = now.get(name)
        what = DeviceChange.ADDED if old is None else random.choice(list(DeviceChange)[1:])
        key = random.randbytes(32) if what in (DeviceChange.ADDED, DeviceChange.RENEWED) else old.wireguard
        stays_disabled = what is DeviceChange.RENEWED and old.details.disabled
        now[name] = device(name, key, what is DeviceChange.DISABLED or stays_disabled)
        made.setdefault(key, now[name])
        if what is DeviceChange.REMOVED:
            del now[name]
        events.append(DeviceEvent(what, at, name, key, admin))
    return DevicePast(then, events, made=made), now


def by_name(devices):
    return {each.name: each for each in devices}


@pytest.mark.parametrize("has_journal", [True, False])
def test_a_recovery_leaves_nothing_of_the_thief_and_can_be_repeated(has_journal):
    for seed in range(200):
        past, now = run_commands(seed)
        known = past if has_journal else DevicePast(None, past.later)
        after = by_name(devices_after(RECOVERY, known, now.values(), evicted=()))
        made = (DeviceChange.ADDED, DeviceChange.RENEWED)
        his_keys = {each.wireguard for each in past.later if each.admin == node_id(THIEF) and each.what in made}
        assert not his_keys & {each.wireguard for each in after.values()}, seed
        assert by_name(devices_after(RECOVERY, known, after.values(), evicted=())) == after, seed
        if has_journal:
            assert [after.get(name) for name in "abc"] == [past.then.get(name) for name in "abc"], seed

        for name, last in {each.name: each for each in past.later}.items():
            if last.admin != node_id(THIEF) and name in now and now[name].wireguard not in his_keys:
                assert after[name].wireguard == now[name].wireguard, seed
                assert after[name].details.disabled >= now[name].details.disabled, seed


def test_a_plain_undo_only_brings_back_what_is_gone_and_not_evicted():
    for seed in range(200):
        past, now = run_commands(seed)
        evicted = {each.wireguard for name, each in past.then.items() if name == "a"}
        rekeyed = {each.name for each in past.later if each.what in (DeviceChange.ADDED, DeviceChange.RENEWED)}
        gone = {name: each for name, each in past.then.items() if name in "bc" and name not in {*now, *rekeyed}}
        after = by_name(devices_after(UNDO, past, now.values(), evicted))
        assert {name: each for name, each in after.items() if name in "abc"} == {
            **{name: each for name, each in now.items() if name in "abc"},
            **gone,
        }, seed
