"""Injects disk faults that a process cannot undo, so tests call these functions with `call_in_child`."""

import atexit
import ctypes
import errno
import os
import platform
import resource
import shutil
import signal
import sqlite3
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import count
from pathlib import Path

from smeg.documents.keys import Secret
from smeg.edges.disk.document_table import DocumentTable
from smeg.edges.disk.keyfiles import write_secret
from smeg.edges.disk.store import Store
from smeg.errors import LocalError
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.util.replacing import replace
from tests.edges.stored_documents import DOCUMENTS, LATER, content

MEMORY = "/dev/shm" if os.path.isdir("/dev/shm") else None
"""The folder for tests that write very often, because an fsync costs nothing there."""


def break_fsync() -> bool:
    """Make every later fsync and fdatasync of this process fail with EIO. Returns False if seccomp is not allowed."""
    numbers = {"x86_64": (74, 75), "aarch64": (82, 83)}[platform.machine()]

    class Instruction(ctypes.Structure):
        _fields_ = [("code", ctypes.c_ushort), ("jt", ctypes.c_ubyte), ("jf", ctypes.c_ubyte), ("k", ctypes.c_uint)]

    class Program(ctypes.Structure):
        _fields_ = [("length", ctypes.c_ushort), ("filter", ctypes.POINTER(Instruction))]

    code = [
        (0x20, 0, 0, 0),
        (0x15, 1, 0, numbers[0]),
        (0x15, 0, 1, numbers[1]),
        (0x06, 0, 0, 0x00050000 | errno.EIO),
        (0x06, 0, 0, 0x7FFF0000),
    ]
    filters = (Instruction * len(code))(*(Instruction(*line) for line in code))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    prctl.argtypes = [ctypes.c_int] + [ctypes.c_ulong] * 4
    program = Program(len(code), filters)
    return not (prctl(38, 1, 0, 0, 0) or prctl(22, 2, ctypes.addressof(program), 0, 0))


def attempt(action, *arguments) -> bool:
    try:
        action(*arguments)
    except LocalError as error:
        if error.problem.code != "store-failed" or not (error.problem.message and error.problem.hint):
            raise
        return False
    return True


def _save_first_mesh(folder: Path) -> None:
    store = Store(folder, os.urandom)
    store.load()
    store.save_mesh(
        StoredMesh("a2" * 16, "home", bytes(32), "smeg0", 1, Secret(bytes(range(32))), (b"x",), documents=(b"before",))
    )
    store.close()


def _fill_disk(ballast: Path) -> None:
    with ballast.open("wb", buffering=0) as file:
        for size in (4096, 1):
            with suppress(OSError):
                while True:
                    file.write(bytes(size))


def _check_saves(folder: Path, take_space: Callable[[], None], free_space: Callable[[], None]) -> None:
    """Saves fail while there is no space, lose nothing, and work again afterwards."""
    store = Store(folder, os.urandom)
    (mesh,) = store.load().meshes
    saved, state = [], partial(store.load_mesh, mesh.id)
    take_space()
    number = 0
    while attempt(store.replace_documents, mesh.id, (), (b"%d " % number * 2000,)):
        saved.append(b"%d " % number * 2000)
        number += 1
        assert number < 1000
    failures = 0
    for _ in range(3):
        failures += not attempt(store.replace_documents, mesh.id, (), (b"big" * 9000,))
        other = replace(mesh, id="c4" * 16, wireguard=Secret(os.urandom(32)), documents=(b"other" * 8000,))
        failures += not attempt(store.save_mesh, other)
        assert not (folder / "meshes" / other.id).exists()
        failures += not attempt(store.save_mesh, replace(other, id=mesh.id, name="changed"))
        assert (state().name, state().wireguard) == (mesh.name, mesh.wireguard)
    assert failures == 9, failures
    assert set(state().documents) == {*mesh.documents, *saved}
    free_space()
    store.replace_documents(mesh.id, (), (b"after",))
    store.save_mesh(replace(mesh, name="after", wireguard=Secret(bytes(range(32)))))
    store.close()
    store = Store(folder, os.urandom)
    loaded = store.load()
    assert loaded.problems == (), loaded.problems
    assert [one.name for one in loaded.meshes] == ["after"]
    assert set(loaded.meshes[0].documents) == {*mesh.documents, *saved, b"after"}
    store.close()


def check_saves_with_a_file_size_limit(folder: Path) -> None:
    def limit(size: int) -> None:
        resource.setrlimit(resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))

    _check_saves(folder, partial(limit, 60_000), partial(limit, resource.RLIM_INFINITY))


def check_saves_on_a_full_disk(disk: Path) -> None:
    _save_first_mesh(disk / "state")
    _check_saves(disk / "state", partial(_fill_disk, disk / "ballast"), (disk / "ballast").unlink)


def check_loading_from_a_full_disk(disk: Path) -> None:
    folder = disk / "state"
    _save_first_mesh(folder)
    store = Store(folder, os.urandom)
    (mesh,) = store.load().meshes
    store.close()
    _fill_disk(disk / "ballast")
    for _ in range(3):
        store = Store(folder, os.urandom)
        loaded = store.load()
        assert loaded.problems == (), loaded.problems
        assert loaded.meshes[0].documents == (b"before",)
        assert not attempt(store.replace_documents, mesh.id, (), (bytes(range(200)) * 200,))
        store.close()


def documents_after_fsync_errors(folder: Path) -> set[bytes] | None:
    """Saves one document, and then fails to save others. None if fsync cannot be broken here."""
    store = Store(folder, os.urandom)
    (mesh,) = store.load().meshes
    store.replace_documents(mesh.id, (), (b"acknowledged",))
    if not break_fsync():
        return None
    for again in range(3):
        assert not attempt(store.replace_documents, mesh.id, (), (b"never %d" % again,))
        assert not attempt(store.save_mesh, replace(mesh, name="never"))
        assert not attempt(store.save_mesh, replace(mesh, id="c4" * 16))
    documents = set(store.load_mesh(mesh.id).documents)
    # As in a crash, the process exits with its database open.
    atexit.register(lambda open_store: os._exit(0), store)
    return documents


def is_secret_written_without_fsync(path: Path) -> bool | None:
    """None if fsync cannot be broken here."""
    return attempt(write_secret, path, Secret(bytes(32))) if break_fsync() else None


def kill_upgrades(folder: Path) -> int:
    """Kills the upgrade of a copy of `folder / "before"` at each moment in turn. Returns the number of moments."""

    def die_at(moment):
        """Each SQL statement is a moment, and so is each audit event, such as opening or renaming a file."""
        passed = count()

        def pass_one(*_):
            if next(passed) == moment:
                os.kill(os.getpid(), signal.SIGKILL)

        def connect(*arguments, **how):
            made = sqlite3.Connection(*arguments, **how)
            made.set_trace_callback(pass_one)
            return made

        sqlite3.connect = connect
        sys.addaudithook(pass_one)

    def upgrade(state, moment):
        child = os.fork()
        if child == 0:
            die_at(moment)
            DocumentTable(state / "state.db", LATER).open()
            os._exit(0)
        return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])

    found = set()
    for moment in range(500):
        state = folder / str(moment)
        shutil.copytree(folder / "before", state)
        ended = upgrade(state, moment)
        assert ended in (0, -signal.SIGKILL), ended
        found.add(tuple(sorted(file.name.split(".")[-1] for file in state.iterdir())))
        table = DocumentTable(state / "state.db", LATER)
        assert table.read() == {"a": DOCUMENTS}, moment
        assert table.take_problems() == ()
        table.close()
        assert content(state / "state.db") == (len(LATER), DOCUMENTS), moment
        copy = DocumentTable(state / "state.db.version-1")
        assert copy.read() == {"a": DOCUMENTS}, moment
        copy.close()
        shutil.rmtree(state)
        if ended == 0:
            break
    else:
        raise AssertionError("it never came to an end")
    assert len(found) > 3, found
    return moment
