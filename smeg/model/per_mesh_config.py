"""Looks up a mesh in the per-mesh sections of the configuration, by id, name or id prefix."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

SHORT_ID = 12
"""Characters of a mesh id that `smeg-cli list-meshes` shows. They are enough to name the mesh."""


def entry_for_mesh[T](settings: Mapping[str, T], mesh: str, name: str) -> T | None:
    """The entry under the id `mesh`, else under `name`, else under the longest prefix of the id."""
    if not settings:
        return None
    id_prefixes = (mesh[:length] for length in range(len(mesh) - 1, SHORT_ID - 1, -1))
    return next((settings[key] for key in (mesh, name, *id_prefixes) if key in settings), None)


class AnswerPolicy(NamedTuple):
    """Whether this node answers the questions of admins: in general, and by section of the configuration."""

    general: bool
    meshes: Mapping[str, bool]

    def allows(self, mesh: str, name: str) -> bool:
        for_mesh = entry_for_mesh(self.meshes, mesh, name)
        return self.general if for_mesh is None else for_mesh


def unmatched_keys(settings: Iterable[str], meshes: Mapping[str, str]) -> list[str]:
    """The section keys in `settings` that belong to none of these meshes. `meshes` maps ids to names."""

    def names_a_mesh(key: str) -> bool:
        return any(entry_for_mesh({key: True}, mesh, name) for mesh, name in meshes.items())

    return [key for key in settings if not names_a_mesh(key)]
