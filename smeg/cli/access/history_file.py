"""Writes and verifies the file of `smeg-cli history --export`, which has the signed documents of an audit log."""

import time
from pathlib import Path
from typing import Literal

import msgspec
import orjson
from msgspec import Struct

from smeg.commands.admins import History
from smeg.commands.protocol import MAX_REPLY
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.history import history_as_json
from smeg.documents.keys import from_base64
from smeg.documents.verifier import Verifier
from smeg.edges.system.user_files import PRIVATE, new_file, read_limited
from smeg.errors import LocalError

_MAX_BYTES = 2 * MAX_REPLY
"""An export comes from one reply of the daemon. A JSON tool may have indented it since."""
_HINT = "give one from `smeg-cli history --export FILE`"


class _Contents(Struct):
    smegmesh: Literal["history"]
    """The type of the file."""
    mesh: str
    documents: list[str]


def export_history(history: History, target: Path) -> None:
    with new_file(target, PRIVATE) as write:
        write(msgspec.json.encode(_Contents("history", history["mesh"], history["documents"])))


def verify_history(source: Path, mesh: str | None) -> tuple[History, int]:
    """Verify a file's signatures up to the root key. Returns its history and the number of invalid documents."""
    try:
        contents = msgspec.convert(orjson.loads(read_limited(source, _MAX_BYTES, _check_header)), _Contents)
        documents = [from_base64(text) for text in contents.documents]
    except OSError as error:
        raise LocalError("bad-history", f"cannot read {source}: {error.strerror}", _HINT) from None
    except ValueError:
        raise LocalError("bad-history", f"{source} is not the history of a mesh", _HINT) from None
    if mesh is not None and not contents.mesh.startswith(mesh):
        raise LocalError("other-mesh", f"{source} is about the mesh {contents.mesh}", "with --verify, MESH is an id")

    store = DocumentStore(contents.mesh, Verifier())
    now = int(time.time())
    # A document that precedes its signer's certificate is deferred, so verify those in a second pass.
    deferred = store.accept_documents(documents, now).waiting
    still_deferred = store.accept_documents(deferred, now).waiting
    invalid = len(still_deferred) + sum(store.refused.values())
    return history_as_json(store), invalid


def _check_header(beginning: bytes) -> None:
    if not beginning.lstrip().startswith(b"{"):
        raise ValueError("it is no JSON object")
