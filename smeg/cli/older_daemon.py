"""Explains the failure of a command by a daemon that still runs the version from before an upgrade.

Such a daemon lacks commands, and fields in its answers. Its version is asked only after a failure, so a command that
works, such as `status` or `service restart`, is neither refused nor slowed.
"""

from smeg import __version__
from smeg.cli.settings import CliSettings
from smeg.commands.node import STATUS
from smeg.errors import Problem, SmegError
from smeg.util.program_versions import is_older_version

_HINT = "run `smeg-cli service restart`; then check the result of this command, which may have taken effect"


def older_daemon_problem(settings: CliSettings) -> Problem | None:
    """None unless the daemon that this command has asked says that it is older."""
    if not settings.has_asked:
        return None
    try:
        version = settings.ask(STATUS({})).get("version", "")
    except SmegError:
        return None
    if not is_older_version(version):
        return None
    message = f"smeg-node still runs {version}, which is older than smeg-cli {__version__}"
    return Problem("restart-needed", message, _HINT)
