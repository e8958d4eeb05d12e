"""`up` waits for a daemon in the background for as long as it is busy with its start."""

import os
import subprocess
from types import SimpleNamespace

import pytest

from smeg.cli.daemon import process
from smeg.edges.system.other_process import is_busy
from smeg.errors import LocalError
from tests.helpers.nodes import wait_for


@pytest.mark.parametrize(("busy_for", "answers_at", "gives_up_at"), [(99, 120, 0), (0, 120, 30), (999, 999, 300)])
def test_only_idle_time_counts_up_to_a_limit(monkeypatch, capsys, busy_for, answers_at, gives_up_at) -> None:
    daemon = SimpleNamespace(now=0, is_busy=True, log_hint="tail log", startup_failure=lambda: None)

    def seconds(limit):
        for daemon.now in range(int(limit) + 1):
            daemon.is_busy = daemon.now <= busy_for
            yield

    def ask(call):
        if daemon.now < answers_at:
            raise LocalError("timeout" if daemon.now % 2 else "daemon-not-running", "no answer", "")
        return {"gossip": {"port": 51800}}

    monkeypatch.setattr(process, "poll_for", seconds)
    monkeypatch.setattr(process, "time", SimpleNamespace(monotonic=lambda: daemon.now))
    if gives_up_at:
        with pytest.raises(LocalError, match=f"within {gives_up_at} s"):
            process._await_daemon(ask, daemon)
    else:
        process._await_daemon(ask, daemon)
    assert capsys.readouterr().err.count("still starting") == bool(busy_for)


def test_a_process_that_waits_for_input_or_has_ended_is_not_busy() -> None:
    assert is_busy(os.getpid())
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as reader:
        wait_for("it waits", lambda: not is_busy(reader.pid), 1)
    assert not is_busy(reader.pid)
