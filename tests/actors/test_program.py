"""The program `smeg-node`."""

import signal
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from smeg.edges.disk.lock import StateLock
from tests.helpers.loopback import PROGRAMS

pytestmark = pytest.mark.slow


def test_clean_up_creates_no_state_folder(tmp_path: Path) -> None:
    state = tmp_path / "state"
    config = tmp_path / "node.yaml"
    config.write_text("backend: dry-run\n")
    argv = [PROGRAMS / "smeg-node", "--config", config, "--state-dir", state, "--clean-up"]
    subprocess.run(argv, check=True, timeout=60)
    assert not state.exists()


UNTIL_THE_IMPORT = """
import os, sys
from pathlib import Path
from actors.program import main
from smeg.edges.disk.lock import is_locked
def stop_at_import(event, arguments):
    if event == "import" and arguments[0] == "smeg.messages":
        print(is_locked(Path(sys.argv[-1])), flush=True)
        os._exit(0)
sys.addaudithook(stop_at_import)
main()
"""


def test_a_daemon_holds_the_lock_while_it_loads_its_code(tmp_path: Path) -> None:
    """On a busy machine that takes longer than the last daemon's interfaces stay."""
    config = tmp_path / "node.yaml"
    config.write_text("backend: dry-run\n")
    argv = [sys.executable, "-c", UNTIL_THE_IMPORT, "--config", config, "--state-dir", tmp_path]
    assert subprocess.run(argv, capture_output=True, text=True, timeout=60).stdout == "True\n"


def test_clean_up_loads_no_actor_if_a_daemon_holds_the_lock(tmp_path: Path) -> None:
    config = tmp_path / "node.yaml"
    config.write_text("backend: dry-run\n")
    argv = [sys.executable, "-c", UNTIL_THE_IMPORT, "--clean-up", "--config", config, "--state-dir", tmp_path]
    with closing(StateLock(tmp_path)):
        ended = subprocess.run(argv, capture_output=True, text=True, timeout=60)
    assert (ended.returncode, ended.stdout) == (1, "")
    assert "already uses" in ended.stderr


TWO_SIGNALS = """
import signal
from actors.daemon import _install_signal_handlers, _MainQueue
_install_signal_handlers(_MainQueue())
signal.raise_signal(signal.SIGINT)
signal.raise_signal(signal.SIGTERM)
"""


def test_a_second_signal_kills_the_daemon_even_if_it_differs_from_the_first() -> None:
    assert subprocess.run([sys.executable, "-c", TWO_SIGNALS], check=False, timeout=60).returncode == -signal.SIGTERM
