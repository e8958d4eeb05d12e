"""The program `smeg-node`."""

from __future__ import annotations

import subprocess
from pathlib import Path

from tests.helpers.loopback import PROGRAMS


def test_clean_up_creates_no_state_folder(tmp_path: Path) -> None:
    state = tmp_path / "state"
    config = tmp_path / "node.yaml"
    config.write_text("backend: dry-run\n")
    argv = [PROGRAMS / "smeg-node", "--config", config, "--state-dir", state, "--clean-up"]
    subprocess.run(argv, check=True, timeout=60)
    assert not state.exists()
