"""Keeps the functions of 1.6.0 that read the state folder. Their successors also return the damage that they find."""

from __future__ import annotations

from pathlib import Path

from smeg.edges.disk.ended_meshes import load_ended_meshes
from smeg.edges.disk.exit_override import load_exit_override
from smeg.edges.disk.mesh_folder import MeshFolder
from smeg.edges.disk.restored_name import load_restored_name
from smeg.edges.disk.shares_file import load_shares
from smeg.edges.disk.short_names_file import load_bindings
from smeg.errors import LocalError, Problem
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.routes.local_shares import LocalShares
from smeg.model.storage.damage import Fault
from smeg.model.storage.stored_mesh import EndedMesh, StoredMesh


def read_ended_meshes(folder: Path) -> tuple[EndedMesh, ...]:
    return load_ended_meshes(folder)[0]


def read_exit_override(folder: Path) -> ExitOverride:
    """A damaged file counts as using an exit node, so that the kill switch fails closed."""
    override, damage = load_exit_override(folder)
    if damage is not None:
        return ExitOverride(use=True)
    return override or ExitOverride()


def read_restored_name(folder: Path) -> str:
    return load_restored_name(folder)[0] or ""


def read_shares_file(folder: Path) -> LocalShares:
    return load_shares(folder)[0]


def read_bindings(path: Path) -> dict[str, str]:
    """Raises `LocalError` (`store-failed`) if the file is damaged."""
    bindings, damage = load_bindings(path)
    if damage is not None:
        raise LocalError("store-failed", damage.problem.message, damage.problem.hint)
    return bindings


def read_mesh(self: MeshFolder, problems: list[Problem]) -> StoredMesh:
    """Raises `ValueError` if the mesh is damaged, or `LocalError` if it must not be used. Adds lesser damage to
    `problems`. The first parameter is `self` because `smeg/moved.txt` installs this as a method of `MeshFolder`."""
    stored, found = self.load()
    if stored is None:
        cause = found[0]
        if cause.fault is Fault.REFUSED:
            raise cause.error()
        raise ValueError(cause.problem.message)
    problems.extend(damage.problem for damage in found)
    return stored
