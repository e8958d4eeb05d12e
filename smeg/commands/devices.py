"""The commands that add and remove static clients, which are devices without a daemon."""

from typing import Annotated, NotRequired

from smeg.commands.declaration import Command, Http
from smeg.commands.values import Changed, InMesh, Value

MAX_STATIC_LIFETIME = 10 * 365 * 24 * 3600
"""Seconds for which a static client can be valid."""


class OneDevice(InMesh):
    name: Annotated[str, Value("label", example="phone")]


class TimedDevice(OneDevice):
    expires: NotRequired[Annotated[int, Value("duration", 1, MAX_STATIC_LIFETIME, example=2592000)] | None]
    """How long it may connect. Default: a year."""


class AddingDevice(TimedDevice):
    wireguard: str
    """Its public key."""


class AddedDevice(Changed):
    name: str
    address: str
    ipv4: str
    prefix: str
    """The IPv6 network of the mesh."""
    expires: int
    endpoints: list[str]
    """The endpoints of this node."""


ADD_STATIC = Command(
    "add-static", AddingDevice, AddedDevice, "Let a device connect to this node.", by="mesh", effect="makes"
)


class DeviceWishes(OneDevice):
    expires: NotRequired[Annotated[int, Value("duration", 1, MAX_STATIC_LIFETIME, example=2592000)] | None]
    """How long it may connect. Default: until it is removed."""
    exit: NotRequired[bool]
    """Whether all of its traffic goes to the internet by way of its peer."""
    spare: NotRequired[str | None]
    """The name or id of another peer, for a second file."""


class AddingWithDetails(DeviceWishes):
    wireguard: str
    """Its public key."""


ADD_DEVICE = Command(
    "add-device", AddingWithDetails, AddedDevice, "Let a device connect to this node, with names and an IPv4 address.",
    by="mesh", effect="makes",
)  # fmt: skip


class DeletedDevice(Changed):
    name: str


DELETE_STATIC = Command(
    "delete-static", OneDevice, DeletedDevice, "Remove a device that this node has added.",
    by="mesh", effect="changes", http=Http("DELETE /meshes/{mesh}/devices/{name}", "delete_device"),
)  # fmt: skip
