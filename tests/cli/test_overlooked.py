"""While an upgrade is not confirmed, `status` sets apart the problems that the former version did not look for."""

import json
import sys
from pathlib import Path

import pytest

from smeg.problems.first_checked import NEW_CHECKS, OWN_FAILURES
from tests.cli.commands import STATUS, run
from tests.helpers.canned_daemon import CannedDaemon


def test_no_failure_of_the_daemon_counts_as_a_new_check() -> None:
    assert not set(OWN_FAILURES.split()) & set(NEW_CHECKS.split())


def test_programs_see_an_overlooked_problem_apart_until_the_upgrade_is_confirmed(
    daemon: CannedDaemon, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    versions = tmp_path / "smegmesh.versions"
    (versions / "new").mkdir(parents=True)
    for file in ("new/manifest", "go-back"):
        (versions / file).touch()
    (versions / "previous").symlink_to(versions / "1.3.0-0123456789ab")
    monkeypatch.setattr(sys, "prefix", str(versions / "new"))
    old, new = ({"code": code, "message": f"about {code}", "hint": ""} for code in ("misrouted", "actor-down"))
    daemon.answers["status"] = {**STATUS, "healthy": False, "problems": [old, new]}

    result = run(daemon, "--json", "status")
    status = json.loads(result.stdout)
    assert (status["problems"], status["overlooked"], status["healthy"], result.exit_code) == ([new], [old], False, 3)
    assert "about misrouted" in run(daemon, "status").stdout

    (versions / "go-back").unlink()
    assert json.loads(run(daemon, "--json", "status").stdout)["problems"] == [old, new]
