"""Asks the running daemon for its meshes, so that a configuration that names meshes can be validated."""

from pathlib import Path

from smeg.commands.meshes import LIST_MESHES
from smeg.edges.control import send
from smeg.errors import SmegError

TIMEOUT = 1.0
"""In seconds."""


def known_meshes(socket: Path) -> dict[str, str] | None:
    """The mesh names by id. None if no daemon replies on the control socket."""
    try:
        rows = send(socket, LIST_MESHES({}), TIMEOUT)["meshes"]
    except SmegError:
        return None
    return {row["id"]: row["name"] for row in rows}
