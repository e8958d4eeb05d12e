"""With `wait`, the API reports convergence only once it is stable."""

from itertools import count
from pathlib import Path

from tests.api.api_service import api_service
from tests.helpers.canned_daemon import canned_daemon

CONVERGENCE = "/api/v2/meshes/paris/convergence"


def test_a_wait_that_times_out_reports_no_convergence(tmp_path: Path) -> None:
    digests = map(str, count())
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon, api_service(daemon.path) as api:
        daemon.answers["converge"] = lambda _: {"converged": True, "digest": next(digests)}
        assert api.get(CONVERGENCE)["converged"]
        assert not api.get(f"{CONVERGENCE}?wait=1")["converged"]
