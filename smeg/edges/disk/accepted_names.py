"""The file `accepted-names`: the domains that `smeg-cli name accept` has let meshes use on this host.

Each line has a domain and the id of a mesh. The file is in the state folder, unless the daemon has a root helper. That
helper believes nothing that the daemon can write. So the file is then beside the configuration, and root writes it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path

from smeg.domains import external_domain
from smeg.edges.disk.keyfiles import write_file
from smeg.errors import LocalError
from smeg.text_decoding import decode

FILE = "accepted-names"
_HEAD = "# Written by `smeg-cli name accept`: a domain, and the id of the mesh that may give names in it.\n"
_MESH_ID = re.compile("[a-z2-7]{32}")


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
                found[external_domain(domain)] = _mesh_id(mesh)
        except ValueError:
            message = f"{path}:{number}: expected a domain and the id of a mesh"
            raise LocalError("bad-configuration", message, "correct or remove this line") from None
    return found


def write_accepted(folder: Path, accepted: Mapping[str, str], mode: int) -> None:
    """Raises `LocalError`, and `ValueError` for a text that is no mesh id: root gets these ids from the daemon."""
    lines = (f"{domain} {_mesh_id(mesh)}\n" for domain, mesh in sorted(accepted.items()))
    write_file(folder / FILE, (_HEAD + "".join(lines)).encode(), mode)


def _mesh_id(text: str) -> str:
    if not _MESH_ID.fullmatch(text):
        raise ValueError("this is not the id of a mesh")
    return text
