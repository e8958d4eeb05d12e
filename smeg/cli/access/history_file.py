"""Writes and verifies the file of `smeg-cli history --export`, which has the signed documents of an audit log."""

import time
from pathlib import Path

import orjson

from smeg.commands.admins import History
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.history import history_as_json
from smeg.documents.keys import from_base64
from smeg.documents.verifier import Verifier
from smeg.edges.system.user_files import PRIVATE, new_file
from smeg.errors import LocalError

FILE_TYPE = "history"
"""The value of the field `smegmesh` in an exported file."""


def export_history(history: History, target: Path) -> None:
    with new_file(target, PRIVATE) as write:
        write(orjson.dumps({"smegmesh": FILE_TYPE, "mesh": history["mesh"], "documents": history["documents"]}))


def verify_history(source: Path, mesh: str | None) -> tuple[History, int]:
    """Verify a file's signatures up to the root key. Returns its history and the number of invalid documents."""
    try:
        content = orjson.loads(source.read_bytes())
        if content["smegmesh"] != FILE_TYPE:
            raise ValueError
        mesh_id = str(content["mesh"])
        documents = [from_base64(text) for text in content["documents"]]
    except ValueError, LookupError, TypeError:
        hint = "give one from `smeg-cli history --export FILE`"
        raise LocalError("bad-history", f"{source} is not the history of a mesh", hint) from None
    if mesh is not None and not mesh_id.startswith(mesh):
        raise LocalError("other-mesh", f"{source} is about the mesh {mesh_id}", "with --verify, MESH is an id")

    store = DocumentStore(mesh_id, Verifier())
    now = int(time.time())
    # A document that precedes its signer's certificate is deferred, so verify those in a second pass.
    deferred = store.accept_documents(documents, now).waiting
    still_deferred = store.accept_documents(deferred, now).waiting
    invalid = len(still_deferred) + sum(store.refused.values())
    return history_as_json(store), invalid
