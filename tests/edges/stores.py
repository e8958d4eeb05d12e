"""State folders for the tests of the store, and short ways to write and read them."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import blake2b
from pathlib import Path

import pytest

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret
from smeg.documents.tokens import Contact
from smeg.edges.disk.store import Store
from smeg.errors import LocalError
from smeg.messages import Loaded
from smeg.model.storage.stored_mesh import StoredMesh

ID, OTHER = "a2" * 16, "b3" * 16


def seed(number: int) -> Secret:
    return Secret(blake2b(b"seed%d" % number, digest_size=32).digest())


def digest(document: bytes) -> bytes:
    return blake2b(document, digest_size=32).digest()


def mesh(
    id_: str = ID, *, root: Secret | None = None, admin: Secret | None = None, documents: tuple[bytes, ...] = ()
) -> StoredMesh:
    endpoints = Endpoint("2001:db8::1", 51820), Endpoint("198.51.100.7", 1)
    contact = Contact(bytes(range(32)), endpoints, Endpoint("home.example.net", 51820))
    admission = (b"root's child", b"\x00\xff" * 50)
    key = bytes(range(1, 33))
    return StoredMesh(id_, "häuser", key, "smeg0", 51820, seed(1), admission, (contact,), root, admin, documents)


@contextmanager
def opened(folder: Path) -> Iterator[Store]:
    store = Store(folder, os.urandom)
    try:
        yield store
    finally:
        store.close()


def load(folder: Path) -> Loaded:
    with opened(folder) as store:
        return store.load()


def keep(folder: Path, *meshes: StoredMesh) -> None:
    with opened(folder) as store:
        store.load()
        for one in meshes:
            store.save_mesh(one)


def refused(folder: Path) -> LocalError:
    with pytest.raises(LocalError) as caught:
        load(folder)
    return caught.value


def codes(loaded: Loaded) -> list[str]:
    return [problem.code for problem in (*loaded.problems, *loaded.damage.problems)]


def everything(folder: Path) -> dict[str, bytes]:
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}
