"""A daemon with prepared answers, for the tests of the command line."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.helpers.canned_daemon import CannedDaemon, canned_daemon


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "run" / "control.sock"


@pytest.fixture
def daemon(path: Path) -> Iterator[CannedDaemon]:
    with canned_daemon(path) as daemon:
        yield daemon
