"""Finds the settings of one mesh in a configuration that has settings for single meshes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TypeVar

SHORT_ID = 12
"""Characters of a mesh id that `smeg-cli list-meshes` shows. They are enough to name the mesh."""
T = TypeVar("T")


def of_mesh(settings: Mapping[str, T], mesh: str, name: str) -> T | None:
    """The setting for the mesh with this id and name. It may be under the id, the name, or the beginning of the id."""
    if not settings:
        return None
    beginnings = (mesh[:length] for length in range(len(mesh) - 1, SHORT_ID - 1, -1))
    return next((settings[key] for key in (mesh, name, *beginnings) if key in settings), None)


def without_mesh(settings: Iterable[str], meshes: Mapping[str, str]) -> list[str]:
    """The names and ids in `settings` that belong to none of these meshes. `meshes` maps ids to names."""
    return [key for key in settings if not any(of_mesh({key: True}, *mesh) for mesh in meshes.items())]
