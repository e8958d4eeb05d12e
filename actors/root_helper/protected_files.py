"""Accesses the join token and the accepted external DNS domains, which only the host's owner may change.

A daemon that has dropped root reads these files through its root helper, and cannot write them.
"""

from pathlib import Path

from smeg.commands.names import NEEDS_ROOT
from smeg.config.configuration import Config
from smeg.edges.disk.accepted_names import FILE, read_accepted, write_accepted
from smeg.edges.disk.configured_token import read_token_file
from smeg.edges.disk.files import PRIVATE_FILE
from smeg.edges.system.root_helper import ask, here_or_in_helper
from smeg.edges.system.root_requests import ReadAcceptedNames, ReadToken
from smeg.errors import LocalError
from smeg.model.storage.damage import Damage, Fault
from smeg.util.replacing import replace


def _ask_for_token(path: str) -> str:
    """The helper ignores the daemon's paths, here and below, and uses those of its own configuration."""
    return ask(ReadToken(), str)


def _ask_for_domains(folder: Path) -> dict[str, str]:
    return ask(ReadAcceptedNames(), dict[str, str])


read_configured_token = here_or_in_helper(read_token_file, _ask_for_token)
read_accepted_domains = here_or_in_helper(read_accepted, _ask_for_domains)


def with_accepted_domains(config: Config) -> Config:
    """Add the accepted domains to `config`. A damaged file counts as empty, so that it cannot stop the daemon."""
    config = config.without_damage(FILE)
    try:
        return replace(config, accepted=read_accepted_domains(config.state_dir))
    except LocalError as error:
        return config.with_damage(Damage(FILE, Fault.INVALID, error.problem))


def _refuse_to_save(config: Config, command: str) -> None:
    message = "only root can change the domains that this host accepts"
    raise LocalError(NEEDS_ROOT, message, f"run this on the host: sudo smeg-cli name {command}")


def _save(config: Config, command: str) -> None:
    write_accepted(config.state_dir, config.accepted, PRIVATE_FILE)


save_accepted_domains = here_or_in_helper(_save, _refuse_to_save)
"""Save `config.accepted`. An unprivileged daemon raises `LocalError` instead, with `command` in the hint."""
