"""Adds devices to a simulated peer, and reads how others see them."""

from typing import Any

from scenarios.simulated.simulation import Host, World
from smeg.documents.keys import wireguard_text
from smeg.model.devices.device_states import differences, record
from smeg.util.replacing import replace

KEY = wireguard_text(b"p" * 32)


def seen(world: World, field: str) -> list[Any]:
    """A field of each device, as all hosts show it after a while."""
    world.run(5.0)
    first, *others = ([row[field] for row in host.dashboard.members("demo")["statics"]] for host in world.hosts)
    assert all(each == first for each in others)
    return first


def save_devices(host: Host, devices: tuple[Any, ...]) -> None:
    """Replace the devices on the disk of a stopped host, without the checks of a command."""
    (stored,) = host.disk.load().meshes
    states = record(stored.device_states, differences(stored.devices, devices), at=0)
    host.disk.save_mesh(replace(stored, devices=devices, device_states=states))


def add(host: Host, **more: object) -> Any:
    return host.ask("add-device", mesh="demo", name="phone", wireguard=KEY, **more)
