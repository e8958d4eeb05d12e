"""Reads the configuration of the daemon from its file and its environment, at the start and for every reload."""

from __future__ import annotations

import os
import socket
from collections.abc import Mapping
from pathlib import Path

from actors.switches import with_switches
from smeg.config.configuration import Config, defaults, parse
from smeg.config.remarks import remarks
from smeg.config.variables import TOKEN_VARIABLE, misspelt_variables, with_variables
from smeg.decoding import decode
from smeg.edges.disk.restored_name import read_name
from smeg.edges.disk.volumes import state_folder
from smeg.edges.serving.known_meshes import known_meshes
from smeg.edges.system.hook_run import check_trusted
from smeg.errors import LocalError
from smeg.folders import config_files
from smeg.replacing import replace


def read_config(path: Path | None, state_dir: Path | None = None, environ: Mapping[str, str] = os.environ) -> Config:
    """The configuration from the variables, a file and the defaults. `state_dir` overrides them all. Raises
    `LocalError` with every mistake."""
    base = defaults(socket.gethostname(), os.geteuid() == 0, environ)
    text = _text(path) if path is not None else ""
    in_file = parse(text, str(path), base)
    if path is not None and in_file.hooks.any:
        check_trusted(path)
    config = with_variables(in_file, environ)
    folder = state_folder(state_dir or config.state_dir)
    if name := read_name(folder):
        config = with_variables(parse(text, str(path), replace(base, name=name)), environ)
    return replace(config, state_dir=folder)


def _text(path: Path) -> str:
    try:
        return decode(path.read_bytes())
    except OSError as error:
        hint = f"name an existing file, or create this one with `smeg-cli config init --output {path}`"
        raise LocalError("config-unreadable", f"cannot read {path}: {error.strerror}", hint) from error


class ConfigFile:
    """The file that the user named, or else the usual one as soon as it exists."""

    def __init__(self, named: Path | None, state_dir: Path | None = None) -> None:
        """`state_dir` overrides the value in the file."""
        self._file = named
        self._state_dir = state_dir
        self.environ = dict(os.environ)
        """The environment as it was at the start."""
        # The programs that the daemon starts must not inherit the token.
        os.environ.pop(TOKEN_VARIABLE, None)
        self._default_files = config_files(os.geteuid() == 0, os.environ)

    def read(self) -> Config:
        """The configuration from the file, or the defaults if there is none. Raises `LocalError`."""
        # Once a file was read, it is an error if it is missing. A deleted file must not bring the defaults back.
        if self._file is None:
            self._file = next(filter(os.path.exists, self._default_files), None)
        config = read_config(self._file, self._state_dir, self.environ)
        return with_switches(config)

    def read_again(self) -> Config:
        """The configuration from the file. Raises `LocalError`, also if there is still no file (`no-configuration`)."""
        config = self.read()
        if self._file is None:
            default = self._default_files[0]
            hint = f"write one with `smeg-cli config init --output {default}`, then `smeg-cli reload`"
            raise LocalError("no-configuration", f"there is no configuration file: {default} does not exist", hint)
        return config

    def remarks(self, config: Config) -> list[str]:
        """Remarks on settings that are valid, but may be unintended. `config` is the configuration from this file."""
        found = misspelt_variables(self.environ)
        if self._file is not None:
            found += remarks(_text(self._file), str(self._file), known_meshes(config.control_socket))
        return found
