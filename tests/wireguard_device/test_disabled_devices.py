"""A disabled device has allowed IPs only while the host confines it."""

from actors.wireguard_device.disabled_devices import DisabledDevices
from smeg import messages as m

PHONE, TABLET = b"p" * 32, b"t" * 32


def answer(devices: DisabledDevices, request: m.ConfinementWanted, has_failed: bool = False) -> None:
    devices.note_answer(m.ConfinementChecked("mesh", request, has_failed))


def state(devices: DisabledDevices, key: bytes = PHONE) -> str:
    if devices.confined([key]):
        return "dns"
    return "session" if devices.waiting([key]) else "no tunnel"


def test_a_device_keeps_only_its_session_until_it_is_confined_and_nothing_if_that_fails() -> None:
    devices = DisabledDevices("mesh")
    answer(devices, devices.request([], now=0))
    request = devices.request([PHONE], now=1)
    assert state(devices) == "session"
    for has_failed, expected in ((False, "dns"), (True, "no tunnel"), (False, "dns")):
        answer(devices, request, has_failed)
        assert state(devices) == expected


def test_without_an_answer_only_an_adopted_session_stays() -> None:
    devices = DisabledDevices("mesh")
    devices.adopt([TABLET])
    devices.request([PHONE, TABLET], now=0)
    assert (state(devices), state(devices, TABLET)) == ("no tunnel", "session")


def test_a_confinement_that_was_lifted_since_does_not_count() -> None:
    devices = DisabledDevices("mesh")
    first = devices.request([PHONE], now=0)
    answer(devices, first)
    devices.request([], now=1)
    devices.request([PHONE], now=2)
    answer(devices, first)
    assert state(devices) == "session"


def test_a_second_device_does_not_interrupt_the_first() -> None:
    devices = DisabledDevices("mesh")
    answer(devices, devices.request([PHONE], now=0))
    devices.request([PHONE, TABLET], now=1)
    assert (state(devices), state(devices, TABLET)) == ("dns", "session")
