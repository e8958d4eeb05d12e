"""A daemon with prepared answers, for the tests of the command line."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cli.complete_answers import CompleteAnswers
from tests.helpers.canned_daemon import CannedDaemon, canned_daemon

_SIDE_QUESTIONS = ("parting", "code-peer", "proxy-socket", "exit-check", "rules-preview", "list-names")
"""Commands ask these on their way. Unless a test prepares another answer, the daemon has nothing to report."""


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "run" / "control.sock"


@pytest.fixture
def daemon(path: Path) -> Iterator[CannedDaemon]:
    with canned_daemon(path) as daemon:
        daemon.answers = CompleteAnswers({name: {} for name in _SIDE_QUESTIONS})
        yield daemon
