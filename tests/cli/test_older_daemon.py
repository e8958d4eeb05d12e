"""A command that fails because the running daemon is from before an upgrade says so."""

import json

import pytest

from smeg import __version__
from smeg.errors import Problem
from tests.cli.commands import run
from tests.helpers.canned_daemon import Answer, CannedDaemon

LACKS_FIELD: Answer = {}
LACKS_COMMAND = Problem("unknown-command", "smeg-node does not know the command 'metrics'")


@pytest.mark.parametrize("answer", [LACKS_FIELD, LACKS_COMMAND])
def test_an_older_daemon_has_to_be_restarted(daemon: CannedDaemon, answer: Answer) -> None:
    daemon.answers = {"status": {"version": "1.9.0"}, "metrics": answer}
    result = run(daemon, "metrics")
    assert result.exit_code == 1
    error, hint = result.stderr.splitlines()
    assert error == f"error: smeg-node still runs 1.9.0, which is older than smeg-cli {__version__}"
    assert "smeg-cli service restart`" in hint


def test_a_script_gets_the_code_for_a_restart(daemon: CannedDaemon) -> None:
    daemon.answers = {"status": {"version": "1.9.0"}, "metrics": LACKS_COMMAND}
    assert json.loads(run(daemon, "metrics", "--json").stdout)["error"]["code"] == "restart-needed"


@pytest.mark.parametrize("status", [{"version": __version__}, {"version": "10.0.0"}, {}, Problem("timeout", "late")])
def test_a_daemon_that_is_not_known_to_be_older_hides_no_bug(daemon: CannedDaemon, status: Answer) -> None:
    daemon.answers = {"status": status, "metrics": LACKS_FIELD}
    assert run(daemon, "metrics").stderr.startswith("error: smeg-cli has a bug: KeyError")


def test_an_ordinary_refusal_of_an_older_daemon_stays(daemon: CannedDaemon) -> None:
    daemon.answers = {"status": {"version": "1.9.0"}, "metrics": Problem("no-permission", "not for you")}
    assert run(daemon, "metrics").stderr.startswith("error: not for you")
