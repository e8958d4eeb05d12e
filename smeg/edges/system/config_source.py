"""Finds and reads the daemon's configuration file, and refuses one through which another user could run commands."""

import os
import shlex
import socket
import stat
from collections.abc import Mapping
from pathlib import Path

from msgspec import Struct

from smeg.config.configuration import Config, defaults, parse
from smeg.config.variables import with_variables
from smeg.edges.system import daemon_user, root_helper
from smeg.edges.system.root_requests import ReadConfiguration
from smeg.edges.system.user_files import MAX_TEXT_BYTES, read_limited, unreadable_config_hint
from smeg.errors import LocalError
from smeg.util.default_paths import config_files
from smeg.util.replacing import replace
from smeg.util.text_decoding import decode


class ConfigText(Struct, frozen=True):
    path: str = ""
    """Empty if there is no file."""
    text: str = ""


class ConfigSource:
    """The file that the user named, or else the default file as soon as it exists. Methods raise `LocalError`."""

    def __init__(self, explicit_file: Path | None, state_dir: Path | None, environ: Mapping[str, str]) -> None:
        """`state_dir` overrides the value in the file."""
        self._file = explicit_file
        self._state_dir = state_dir
        self._environ = environ
        self._is_for_system = self._is_for_system_daemon()
        self.default_files = config_files(self._is_for_system, environ)

    def _is_for_system_daemon(self) -> bool:
        return os.geteuid() == 0

    @property
    def folder(self) -> Path:
        """The folder of the file that was read, or else of the default file."""
        return (self._file or self.default_files[0]).parent

    def read(self) -> ConfigText:
        # Once a file was read, it is an error if it is missing. A deleted file must not bring the defaults back.
        if (path := self._file or next(filter(os.path.exists, self.default_files), None)) is None:
            return ConfigText()
        try:
            if os.geteuid() == 0 and daemon_user.belongs_to_daemon(path):
                message = f"root does not read {path}, because the user {daemon_user.USER_NAME} can change that file"
                hint = f"check its contents, and put them into a file of root at {self.default_files[0]}"
                raise LocalError("config-exposed", message, hint)
            self._file = path
            config_text = ConfigText(str(path), decode(read_limited(path, MAX_TEXT_BYTES)))
        except OSError as error:
            hint = unreadable_config_hint(error, f"create this one with `smeg-cli config init --output {path}`")
            raise LocalError("config-unreadable", f"cannot read {path}: {error.strerror}", hint) from error
        if self._parse_file(config_text).hooks.any:
            check_trusted(path)
        return config_text

    def parse(self, config_text: ConfigText, default_name: str = "") -> Config:
        """Build the configuration. Environment variables override the file, which overrides the defaults."""
        config = with_variables(self._parse_file(config_text, default_name), self._environ)
        return replace(config, state_dir=self._state_dir or config.state_dir)

    def _parse_file(self, config_text: ConfigText, default_name: str = "") -> Config:
        base = defaults(socket.gethostname(), self._is_for_system, self._environ)
        return parse(config_text.text, config_text.path, replace(base, name=default_name or base.name))


def check_trusted(path: Path) -> None:
    """Check that only this user and root can write or replace a file, because the commands in it are run.

    Raises `LocalError` (`hooks-exposed`).
    """
    for each in daemon_user.traversed_paths(path, seen_links=set()):
        status = each.lstat()
        sticky = stat.S_ISDIR(status.st_mode) and status.st_mode & stat.S_ISVTX
        if status.st_uid not in (0, os.geteuid()):
            reason = f"{each} belongs to another user"
            hint = f"chown -h root {shlex.quote(str(each))}"
        elif status.st_mode & (stat.S_IWGRP | stat.S_IWOTH) and not sticky and not stat.S_ISLNK(status.st_mode):
            reason = f"other users can change {each}"
            hint = f"chmod go-w {shlex.quote(str(each))}"
        else:
            continue
        raise LocalError("hooks-exposed", f"the configuration contains commands to run, but {reason}", hint)


class _SourceInHelper(ConfigSource):
    """For a daemon that has dropped root: its root helper reads the file."""

    def _is_for_system_daemon(self) -> bool:
        return True

    def read(self) -> ConfigText:
        return root_helper.ask(ReadConfiguration(), ConfigText)


config_source = root_helper.here_or_in_helper(ConfigSource, _SourceInHelper)
