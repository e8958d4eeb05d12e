"""Reads and writes `accepted-names`: the external DNS domains that meshes may use here (`smeg-cli name accept`).

Each line has a domain and a mesh id. The file is in the state folder, unless the daemon has a root helper. The helper
trusts nothing that the daemon can write, so the file is then next to the configuration, and only root writes it.
"""

from collections.abc import Callable, Mapping
from pathlib import Path

from smeg.documents.addresses import MESH_ID
from smeg.edges.disk.loader import load, save
from smeg.edges.disk.state_files import ACCEPTED_NAMES
from smeg.errors import suppress_codes
from smeg.problems.daemon import STATE_FILE_DAMAGED, STORE_FAILED
from smeg.util.domains import external_domain
from smeg.util.text_decoding import decode

FILE = ACCEPTED_NAMES.name
_HEADER = "# Written by `smeg-cli name accept`: a domain, and the id of the mesh that may give names in it.\n"


def read_accepted(folder: Path) -> dict[str, str]:
    """The id of the mesh for each domain. Raises `LocalError`, which the root helper can send to the daemon."""
    accepted, damage = load(folder, ACCEPTED_NAMES, _parse)
    if damage is not None:
        raise damage.error()
    return accepted or {}


def empty_if_damaged(read: Callable[[], dict[str, str]]) -> dict[str, str]:
    """`read` calls `read_accepted`, possibly in the root helper. The daemon reports the damage."""
    with suppress_codes(STATE_FILE_DAMAGED.code, STORE_FAILED.code):
        return read()
    return {}


def write_accepted(folder: Path, accepted: Mapping[str, str], mode: int) -> None:
    """Raises `LocalError`, and `ValueError` for an invalid mesh id, because root gets these ids from the daemon."""
    lines = (f"{domain} {_validated_mesh_id(mesh)}\n" for domain, mesh in sorted(accepted.items()))
    save(folder, ACCEPTED_NAMES, _parse, (_HEADER + "".join(lines)).encode(), mode)


def _parse(data: bytes) -> dict[str, str]:
    text = decode(data)
    found = {}
    if _HEADER[:-1].startswith(text):
        raise ValueError("it is empty or truncated")
    for number, line in enumerate(text.splitlines(), 1):
        try:
            if words := line.partition("#")[0].split():
                domain, mesh = words
                found[external_domain(domain)] = _validated_mesh_id(mesh)
        except ValueError:
            raise ValueError(f"line {number} is not a domain and the id of a mesh") from None
    return found


def _validated_mesh_id(text: str) -> str:
    if not MESH_ID.fullmatch(text):
        raise ValueError("this is not the id of a mesh")
    return text
