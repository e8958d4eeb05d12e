"""Builds recognisable interface names within the 15 bytes that Linux allows."""

from collections.abc import Collection

from smeg.model.tunnels.interface import MAX_INTERFACE_NAME

PREFIX = "smeg-"


def interface_name(name: str, mesh: str, taken: Collection[str]) -> str:
    """`smeg-NAME` if it fits and is free. Otherwise `smeg-`, a prefix of the name, and a prefix of the mesh's id."""
    room = MAX_INTERFACE_NAME - len(PREFIX)
    if len(name) <= room and PREFIX + name not in taken:
        return PREFIX + name
    for length in range(3, room):
        shortened = f"{PREFIX}{name[: room - length - 1]}-{mesh[:length]}"
        if shortened not in taken:
            return shortened
    return f"{PREFIX}{mesh[:room]}"


def former_interface_name(name: str, mesh: str, taken: Collection[str]) -> str:
    """The name for the old key of a key rotation. It is never `smeg-NAME`, which another mesh may have."""
    return interface_name(name, mesh, {PREFIX + name, *taken})
