"""ML-KEM in a process of its own gives the same results as in this one. Key agreements succeed even if that process
fails."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from smeg.edges.system.ml_kem_process import MlKemProcess
from smeg.errors import LocalError
from smeg.paths.key_agreement import Ends, accept, complete, offer
from smeg.paths.ml_kem import PUBLIC_BYTES

ENDS = Ends("home", (b"1" * 32, b"a" * 32), (b"2" * 32, b"b" * 32))


@pytest.fixture
def ml_kem() -> Iterator[MlKemProcess]:
    made = MlKemProcess()
    yield made
    made.close()


def agrees(ml_kem: MlKemProcess) -> bool:
    """Whether both ends of an agreement get the same key if only one of them uses the process. Each end is tried."""
    kept, public = offer(os.urandom, ml_kem)
    ciphertext, key = accept(public, ENDS)
    if complete(kept, ciphertext, ENDS, ml_kem) != key:
        return False
    kept, public = offer(os.urandom)
    ciphertext, key = accept(public, ENDS, ml_kem)
    return complete(kept, ciphertext, ENDS) == key


def children() -> set[int]:
    return {int(pid) for task in Path("/proc/self/task").iterdir() for pid in (task / "children").read_text().split()}


def test_the_caller_of_the_process_needs_no_openssl() -> None:
    script = f"""
import os, sys
from {MlKemProcess.__module__} import MlKemProcess
from smeg.paths.key_agreement import Ends, accept, complete, offer
ends, ml_kem = Ends("home", (b"1", b"a"), (b"2", b"b")), MlKemProcess()
kept, public = offer(os.urandom, ml_kem)
ciphertext, key = accept(public, ends, ml_kem)
assert complete(kept, ciphertext, ends, ml_kem) == key
assert "cryptography" not in sys.modules
"""
    subprocess.run([sys.executable, "-c", script], check=True, timeout=60)


def test_when_the_process_has_ended_there_is_another(ml_kem: MlKemProcess) -> None:
    before = children()
    assert agrees(ml_kem)
    (pid,) = children() - before
    os.kill(pid, signal.SIGKILL)
    assert agrees(ml_kem)
    assert children() - before - {pid}


def test_without_another_process_this_one_does_it(ml_kem: MlKemProcess, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "executable", "/nowhere/python")
    assert agrees(ml_kem)


def test_a_process_that_fails_at_once_harms_nothing(ml_kem: MlKemProcess, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "executable", "/bin/false")
    assert agrees(ml_kem)


def test_an_invalid_public_key_is_refused_and_the_next_valid_one_is_accepted(ml_kem: MlKemProcess) -> None:
    with pytest.raises(ValueError, match="no answer"):
        ml_kem(b"\xff" * PUBLIC_BYTES)
    assert agrees(ml_kem)


def test_where_cryptography_is_too_old_it_is_said(
    ml_kem: MlKemProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for module in ("backends/openssl/backend", "primitives/asymmetric/__init__"):
        file = tmp_path / "cryptography" / "hazmat" / f"{module}.py"
        file.parent.mkdir(parents=True)
        file.write_text("backend = None\n")
    (tmp_path / "cryptography" / "__init__.py").touch()
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    with pytest.raises(LocalError, match="no ML-KEM"):
        offer(os.urandom, ml_kem)
