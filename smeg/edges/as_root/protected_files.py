"""The files of the host's owner that a daemon uses: the token, and the accepted domains. A daemon with a root helper
asks the helper to read them, and can write neither."""

from __future__ import annotations

from contextlib import suppress

from smeg.commands.names import NEEDS_ROOT
from smeg.config.configuration import Config
from smeg.edges.disk.accepted_names import read_accepted, write_accepted
from smeg.edges.disk.configured_token import read_token_file
from smeg.edges.disk.keyfiles import PRIVATE_FILE
from smeg.edges.system.root_helper import ask, here_or_in_helper
from smeg.edges.system.root_requests import ReadAcceptedNames, ReadToken
from smeg.errors import LocalError
from smeg.replacing import replace

read_configured_token = here_or_in_helper(read_token_file, lambda path: ask(ReadToken(), str))
read_accepted_domains = here_or_in_helper(read_accepted, lambda folder: ask(ReadAcceptedNames(), dict[str, str]))


def with_accepted_domains(config: Config) -> Config:
    """A damaged file accepts nothing, and must not stop the daemon. `status` then proposes `name accept`, which shows
    the mistake."""
    with suppress(LocalError):
        return replace(config, accepted=read_accepted_domains(config.state_dir))
    return config


def _leave_to_root(config: Config, command: str) -> None:
    message = "only root can change the domains that this host accepts"
    raise LocalError(NEEDS_ROOT, message, f"run this on the host: sudo smeg-cli name {command}")


save_accepted_domains = here_or_in_helper(
    lambda config, command: write_accepted(config.state_dir, config.accepted, PRIVATE_FILE), _leave_to_root
)
"""Save the accepted domains of a configuration. `command` says how root can make the same change."""
