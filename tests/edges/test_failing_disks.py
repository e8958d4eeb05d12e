"""Documents that the store has acknowledged are still there after a kill, on a full disk, and after a failed fsync."""

import os
import random
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from smeg.documents.keys import Secret
from smeg.util.replacing import replace
from tests.edges import disk_faults
from tests.edges.stores import keep, load, mesh, seed
from tests.helpers.child_calls import ROOT, call_in_child

pytestmark = pytest.mark.slow

WRITER = """
import os, signal, sys
from dataclasses import replace
from pathlib import Path
from smeg.documents.keys import Secret
from smeg.documents.signing import document_hash
from smeg.edges.disk.store import Store

def write_for_ever(folder, count):
    store = Store(folder, os.urandom)
    mesh = store.load().meshes[0]
    while True:
        count += 1
        store.replace_documents(mesh.id, (document_hash(b"counter %d" % (count - 1)),), (b"counter %d" % count,))
        os.write(1, b"counter %d\\n" % count)
        store.replace_documents(mesh.id, (), (b"document %d" % count,))
        os.write(1, b"document %d\\n" % count)
        if count % 3 == 0:
            key = Secret(count.to_bytes(32, "big"))
            store.save_mesh(replace(mesh, name=str(count), wireguard=key, documents=(b"mesh %d" % count,)))
            os.write(1, b"mesh %d\\n" % count)
        if count % 5 == 0:
            other = replace(mesh, id="c4" * 16, name=str(count), documents=(b"other %d" % count,), admin_seed=None)
            store.save_mesh(other)
            os.write(1, b"other %d\\n" % count)
            store.forget_mesh(other.id)
            os.write(1, b"forgotten %d\\n" % count)

# Each writer is forked, so that modules are imported once. One line of input starts it, and the next kills it.
while first_count := sys.stdin.readline():
    writer = os.fork()
    if writer == 0:
        try:
            write_for_ever(Path(sys.argv[1]), int(first_count))
        finally:
            os.write(1, b"failed\\n")
            os._exit(1)
    sys.stdin.readline()
    os.kill(writer, signal.SIGKILL)
    os.waitpid(writer, 0)
    print("killed", flush=True)
"""


@pytest.fixture
def writers(tmp_path: Path) -> Iterator[subprocess.Popen[str]]:
    command = [sys.executable, "-c", WRITER, str(tmp_path / "state")]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield process


def write_and_kill(writers: subprocess.Popen[str], first_count: int, writes: int) -> list[str]:
    """Start a writer, and kill it after at least so many writes. Returns a line for each acknowledged write."""
    print(first_count, file=writers.stdin, flush=True)
    lines = []
    for line in writers.stdout:
        assert line != "failed\n"
        if line == "killed\n":
            return lines
        lines.append(line)
        if len(lines) == writes:
            print("kill", file=writers.stdin, flush=True)
    pytest.fail("the process that starts the writers has ended")


def test_kill_minus_nine_at_random_points_loses_nothing_that_was_acknowledged(
    tmp_path: Path, writers: subprocess.Popen[str]
) -> None:
    state = tmp_path / "state"
    keep(state, replace(mesh(admin=seed(3), documents=(b"counter 0",)), name="0"))
    first = load(state)
    chance = random.Random(36)
    acknowledged = {"counter": 0, "document": 0, "mesh": 0, "other": 0, "forgotten": 0}
    documents: set[bytes] = set()
    for _ in range(8):
        for line in write_and_kill(writers, acknowledged["counter"], chance.randint(1, 40)):
            what, number = line.split()
            acknowledged[what] = int(number)
            if what in ("document", "mesh"):
                documents.add(f"{what} {number}".encode())
        loaded = load(state)
        assert loaded.problems == ()
        assert (loaded.identity, loaded.curve) == (first.identity, first.curve)
        kept = loaded.meshes[0]
        counters = [int(text.split()[1]) for text in kept.documents if text.startswith(b"counter ")]
        assert len(counters) == 1
        assert acknowledged["counter"] <= counters[0] <= acknowledged["counter"] + 1
        assert documents <= set(kept.documents)
        assert int(kept.name) >= acknowledged["mesh"]
        renamed = int(kept.name)
        assert kept.wireguard == (Secret(renamed.to_bytes(32, "big")) if renamed else seed(1))
        assert kept.admin_seed == seed(3)
        for other in loaded.meshes[1:]:
            # A mesh that was being forgotten may still be there, but then it is whole. It is never there after its end
            # was acknowledged.
            assert int(other.name) >= acknowledged["other"]
            assert f"other {other.name}".encode() in other.documents
            assert all(int(text.split()[1]) > acknowledged["forgotten"] for text in other.documents)
        acknowledged["counter"] = counters[0]
        assert not list(state.rglob("*.tmp"))
        assert not list(state.rglob("*.next"))
    assert acknowledged["mesh"] > 0
    assert acknowledged["forgotten"] > 0


def test_a_file_size_limit_fails_the_save_and_lifting_it_fixes_everything(tmp_path: Path) -> None:
    keep(tmp_path / "state", mesh(documents=(b"before",)))
    call_in_child(disk_faults.check_saves_with_a_file_size_limit, tmp_path / "state")


def on_small_disk(check: Callable[[Path], None], folder: Path) -> None:
    """Call `check` in a child process that has a file system of 400 KiB of its own at `folder`."""
    apart = ["unshare", "--mount", *([] if os.geteuid() == 0 else ["--map-root-user"])]
    try:
        subprocess.run([*apart, "true"], check=True, capture_output=True)
    except OSError, subprocess.CalledProcessError:
        pytest.skip("no mount namespace may be made here")
    mount = 'mount -t tmpfs -o size=400k,mode=700 none "$0" && exec "$@"'
    call_in_child(check, folder, wrapper=[*apart, "sh", "-c", mount, str(folder)])


def test_a_full_disk_fails_the_save_and_space_fixes_everything(tmp_path: Path) -> None:
    on_small_disk(disk_faults.check_saves_on_a_full_disk, tmp_path)


def test_a_full_disk_does_not_keep_the_daemon_from_loading(tmp_path: Path) -> None:
    on_small_disk(disk_faults.check_loading_from_a_full_disk, tmp_path)


def test_an_fsync_error_means_not_saved_and_costs_nothing_saved_before(tmp_path: Path) -> None:
    keep(tmp_path / "state", mesh(documents=(b"before",)))
    documents = call_in_child(disk_faults.documents_after_fsync_errors, tmp_path / "state")
    if documents is None:
        pytest.skip("this kernel lets nobody break fsync")
    assert documents == {b"before", b"acknowledged"}
    loaded = load(tmp_path / "state")
    assert loaded.problems == ()
    assert [one.name for one in loaded.meshes] == ["häuser"]
    assert set(loaded.meshes[0].documents) >= {b"before", b"acknowledged"}
