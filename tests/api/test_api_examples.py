"""docs/reference/api.md is right: its examples run."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.api.api_service import api_program
from tests.helpers.loopback import daemon_factory
from tests.helpers.nodes import PATIENCE

DOCS = Path(__file__).parents[2] / "docs"
PAGE = (DOCS / "reference/api.md").read_text()


@pytest.mark.slow
@pytest.mark.skipif(shutil.which("curl") is None, reason="curl is not installed")
def test_the_examples_with_curl_do_what_they_say(tmp_path: Path) -> None:
    blocks = re.findall(r"^```sh\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
    script = "set -eu\n" + "".join(blocks)
    assert script.count("\nask ") >= 18
    with daemon_factory() as make:
        daemon = make(tmp_path / "web")
        daemon.start()
        with api_program(tmp_path / "api", daemon.socket) as api:
            script = script.replace("http://localhost:51880", f"http://localhost:{api.port}")
            script = script.replace("/var/lib/smeg-api/token", str(tmp_path / "api" / "api.token"))
            done = subprocess.run(
                ["sh", "-c", script], cwd=tmp_path, capture_output=True, text=True, timeout=90 * PATIENCE, check=False
            )
        assert done.returncode == 0, done.stdout + done.stderr
        row = daemon.members("paris")["web"]
        assert (row["alias"], row["description"], row["services"]) == ("web", "the front end", [])
    assert '"token"' in (tmp_path / "paris.json").read_text()
    assert "event: mesh-works" in done.stdout
