"""Fills a peer with devices much faster than `device add` does."""

from random import Random

from smeg.model.addressing.ipv4 import derived_network
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device
from smeg.model.devices.numbers import choose_address
from smeg.util.replacing import replace

LISTED = 62
"""So many of these devices fill the list."""


def with_many_devices(stored, peer, count, **details):
    """The stored mesh of this peer with `count` devices."""
    devices, random = [], Random(peer)
    for number in range(count):
        key, is_listed = random.randbytes(32), number < LISTED
        ipv4 = choose_address(stored.id, derived_network(stored.id), peer, (), devices, number, is_listed)
        made = DeviceDetails(key, str(ipv4), added=1, **details)
        devices.append(Device(f"{number:x}", key, NEVER, made, is_listed=is_listed))
    return replace(stored, devices=tuple(devices))
