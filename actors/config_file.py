"""Finds and reads the configuration file of the daemon, at the start and for every reload."""

from __future__ import annotations

import os
import socket
from dataclasses import replace
from pathlib import Path

from actors.switches import with_switches
from smeg.config.configuration import Config, defaults, parse
from smeg.config.remarks import remarks
from smeg.decoding import decode
from smeg.edges.disk.restored_name import read_name
from smeg.edges.serving.known_meshes import known_meshes
from smeg.edges.system.hook_run import check_trusted
from smeg.errors import LocalError
from smeg.folders import config_files


def read_config(path: Path | None, state_dir: Path | None = None) -> Config:
    """The configuration from a file, or the defaults without one. `state_dir` overrides the value in the file. Raises
    `LocalError` with every mistake."""
    base = defaults(socket.gethostname(), os.geteuid() == 0, os.environ)
    text = _text(path) if path is not None else ""
    config = parse(text, str(path), base)
    if name := read_name(state_dir or config.state_dir):
        config = parse(text, str(path), replace(base, name=name))
    if state_dir is not None:
        config = replace(config, state_dir=state_dir)
    if path is None:
        return config
    if config.hooks.any:
        check_trusted(path)
    return config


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
        self._default_files = config_files(os.geteuid() == 0, os.environ)

    def read(self) -> Config:
        """The configuration from the file, or the defaults if there is none. Raises `LocalError`."""
        # Once a file was read, it is an error if it is missing. A deleted file must not bring the defaults back.
        if self._file is None:
            self._file = next(filter(os.path.exists, self._default_files), None)
        config = read_config(self._file, self._state_dir)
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
        if self._file is None:
            return []
        return remarks(_text(self._file), str(self._file), known_meshes(config.control_socket))
