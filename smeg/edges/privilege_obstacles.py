"""Finds the reasons why privilege separation would be unsafe or impossible with a configuration."""

import os
import re
import shutil
import stat
import sys
from collections.abc import Iterator
from pathlib import Path

from smeg.config.configuration import Config
from smeg.edges.system.daemon_user import USER_NAME, belongs_to_daemon, own_capabilities
from smeg.edges.wireguard.programs import DEFAULT_NAME, choose_program, query_version
from smeg.errors import LocalError

_ABSOLUTE_PATH = re.compile(r"""(?<![\w./])/[^\s<>'";|&(),]*""")
_HELPER_CAPABILITIES = {"CHOWN": 0, "DAC_OVERRIDE": 1, "SETGID": 6, "SETUID": 7, "SETPCAP": 8}
"""The capabilities that the root helper needs, with their numbers in linux/capability.h."""


def refuse_exposed_files(config: Config, config_file: str) -> None:
    """Raises `LocalError` (`config-exposed`) if the daemon's user could replace a file that root uses."""
    if obstacle := next(exposed_files(config, config_file), ""):
        hint = "use a file of root outside the state folder, or see `smeg-cli manual firewall`"
        raise LocalError("config-exposed", f"{obstacle}, so root cannot trust it", hint)


def exposed_files(config: Config, config_file: str) -> Iterator[str]:
    """A message for each file that root uses, but that the owner of the state folder could replace."""
    files = [("the configuration", config_file), ("hostsFile", config.hosts_file)]
    files += [("runtimeDir", str(config.runtime_dir)), ("tokenFile", config.token_file)]
    for hooks in (config.hooks.general, *config.hooks.meshes.values()):
        for hook, commands in hooks.commands.items():
            # A word may be a whole script for `sh -c`.
            words = " ".join(word for command in commands for word in command.words)
            files += [(f"a file of {hook}", path) for path in _ABSOLUTE_PATH.findall(words)]

    state_folder = os.path.realpath(config.state_dir)
    for description, file in files:
        if not file:
            continue
        paths = Path(os.path.abspath(file)), Path(os.path.realpath(file))
        if any(path.is_relative_to(state_folder) for path in paths):
            yield f"{description} ({file}) is in the state folder"
        elif belongs_to_daemon(Path(file)):
            yield f"{description} ({file}) belongs to the user {USER_NAME}"


def missing_access(config: Config) -> Iterator[str]:
    """A message for each capability that the helper lacks, and each path that the daemon's user could not use."""
    if missing := sorted(_HELPER_CAPABILITIES.keys() - own_capabilities(_HELPER_CAPABILITIES)):
        yield f"the service lacks the capabilities {', '.join(missing)}"

    needed_paths = [config.state_dir.resolve().parent, config.state_dir.absolute().parent]
    needed_paths += [Path(sys.executable).resolve(), Path(__file__).resolve().parent]
    may_use_userspace = config.backend in ("auto", "userspace")
    program = shutil.which(choose_program(config.wireguard_program)) if may_use_userspace else None
    if program:
        needed_paths.append(Path(program).resolve())

    for path in needed_paths:
        for folder in (path, *path.parents):
            if folder.exists() and not folder.stat().st_mode & stat.S_IXOTH:
                yield f"{folder} is closed to other users"

    if program and config.wireguard_program != DEFAULT_NAME and query_version(program) is None:
        yield f"wireguardProgram ({program}) is not wireguard-go"
