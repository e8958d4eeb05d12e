"""A build from the sources that is interrupted leaves no work folder."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from smeg.edges import packaging

SCRIPT = Path(packaging.__file__).with_name("from-source.sh")


@pytest.mark.slow
def test_a_second_signal_does_not_end_the_clean_up(tmp_path: Path) -> None:
    """`make` forwards the signal that the whole process group has already received."""
    programs = {
        "python": f'[ "$2" != venv ] || {{ kill -TERM $PPID; exit; }}\n'
        f'case $* in *base_prefix*) ;; *) exec "{sys.executable}" "$@" ;; esac',
        "rm": f'kill -TERM $PPID $$; exec {shutil.which("rm")} "$@"',
    }
    for name, text in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    environment = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    argv = ["sh", SCRIPT, "deb", tmp_path / "build", "python"]
    done = subprocess.run(argv, env=environment, capture_output=True, text=True, check=False, timeout=60)
    assert (done.returncode, "Making an environment" in done.stdout) == (1, True), done.stderr
    assert not list((tmp_path / "build").iterdir())
