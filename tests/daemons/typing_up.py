"""Runs `smeg-cli` on a host, as a person who sets the host up would."""

import json
from typing import Any

from scenarios.real.hosts import Host
from tests.helpers.nodes import PATIENCE


def cli(host: Host, *argv: str, status: int = 0) -> Any:
    done = host.run(["smeg-cli", "--json", *argv], check=False, timeout=90 * PATIENCE)
    assert done.returncode == status, done.stdout + done.stderr
    return json.loads(done.stdout)
