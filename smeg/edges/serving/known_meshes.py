"""The meshes that this host's node is in, for checking a configuration that names meshes."""

from __future__ import annotations

from pathlib import Path

from smeg.commands.meshes import LIST_MESHES
from smeg.edges.serving.control_client import send
from smeg.errors import SmegError

TIMEOUT = 1.0
"""Seconds for the daemon to answer."""


def known_meshes(socket: Path) -> dict[str, str] | None:
    """The names of the meshes by id. None if no daemon answers on its control socket."""
    try:
        rows = send(socket, LIST_MESHES({}), TIMEOUT)["meshes"]
    except SmegError:
        return None
    return {row["id"]: row["name"] for row in rows}
