"""Reads and writes `accepted-names`: the external DNS domains that meshes may use here (`smeg-cli name accept`).

Each line has a domain and a mesh id. The file is in the state folder, unless the daemon has a root helper. The helper
trusts nothing that the daemon can write, so the file is then next to the configuration, and only root writes it.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from smeg.documents.addresses import MESH_ID
from smeg.domains import external_domain
from smeg.edges.disk.files import write_file
from smeg.errors import LocalError
from smeg.text_decoding import decode

FILE = "accepted-names"
_HEADER = "# Written by `smeg-cli name accept`: a domain, and the id of the mesh that may give names in it.\n"


def read_accepted(folder: Path) -> dict[str, str]:
    """The id of the mesh for each domain. Raises `LocalError`."""
    path = folder / FILE
    try:
        lines = decode(path.read_bytes()).splitlines() if path.exists() else []
    except OSError as error:
        hint = "check the owner and the mode of this file"
        raise LocalError("config-unreadable", f"cannot read {path}: {error.strerror}", hint) from error
    found = {}
    for number, line in enumerate(lines, 1):
        try:
            if words := line.partition("#")[0].split():
                domain, mesh = words
                found[external_domain(domain)] = _validated_mesh_id(mesh)
        except ValueError:
            message = f"{path}:{number}: expected a domain and the id of a mesh"
            raise LocalError("bad-configuration", message, "correct or remove this line") from None
    return found


def write_accepted(folder: Path, accepted: Mapping[str, str], mode: int) -> None:
    """Raises `LocalError`, and `ValueError` for an invalid mesh id, because root gets these ids from the daemon."""
    lines = (f"{domain} {_validated_mesh_id(mesh)}\n" for domain, mesh in sorted(accepted.items()))
    write_file(folder / FILE, (_HEADER + "".join(lines)).encode(), mode)


def _validated_mesh_id(text: str) -> str:
    if not MESH_ID.fullmatch(text):
        raise ValueError("this is not the id of a mesh")
    return text
