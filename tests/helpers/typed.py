"""Runs `smeg-cli` commands against a daemon with prepared answers."""

from click.testing import CliRunner, Result

from smeg.cli.main import main
from tests.helpers.canned_daemon import CannedDaemon


def typed(daemon: CannedDaemon, *arguments: str) -> Result:
    return CliRunner().invoke(main, ["--socket", str(daemon.path), *arguments])
