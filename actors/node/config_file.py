"""Reads the configuration of the daemon from its file and its environment, at the start and for every reload."""

import os
from collections.abc import Mapping
from pathlib import Path

from actors.node import node_name
from actors.node.overrides import with_overrides
from smeg.config.configuration import Config
from smeg.config.empty_filters import refuse_empty_filters
from smeg.config.reading import read
from smeg.config.userspace import check_userspace, ineffective_keys
from smeg.config.variables import given_variables, misspelt_variable_warnings
from smeg.edges.disk.restored_name import load_restored_name
from smeg.edges.disk.volumes import state_folder
from smeg.edges.exit_setting import with_configured_exceptions
from smeg.edges.privilege_obstacles import refuse_exposed_files
from smeg.edges.system.config_source import ConfigSource, ConfigText, config_source
from smeg.edges.system.daemon_user import belongs_to_daemon
from smeg.edges.underlay.proxy_password import password_damage
from smeg.errors import LocalError
from smeg.util.replacing import replace

_EXCEPTIONS_VARIABLE = "SMEG_EXIT_EXCEPT"


def read_config(path: Path | None, state_dir: Path | None = None, environ: Mapping[str, str] = os.environ) -> Config:
    """The configuration from the environment, a file and the defaults, without runtime overrides. `state_dir` takes
    precedence. Raises `LocalError` with every mistake."""
    source = config_source(path, state_dir, environ)
    return _parse(source, source.read() if path is not None else ConfigText())


def _parse(source: ConfigSource, found: ConfigText) -> Config:
    """Parse the text, locate the state folder, and use the node name that a restored backup has left there."""
    config = source.parse(found)
    folder = state_folder(config.state_dir)
    name, damage = load_restored_name(folder)
    if name is not None:
        config = source.parse(found, name)
    return replace(config, state_dir=folder).with_damage(damage).with_damage(password_damage(folder))


def _check_exceptions(config: Config, found: ConfigText, environ: Mapping[str, str]) -> None:
    if not config.refused_exceptions:
        return
    if _EXCEPTIONS_VARIABLE in given_variables(environ):
        mistakes = [f"{_EXCEPTIONS_VARIABLE}: {reason}" for reason in config.refused_exceptions.values()]
    else:
        lines = read(found.text).item_lines["exitExcept"]
        refused = config.refused_exceptions.items()
        mistakes = [f"{found.path}:{lines[entry]}: exitExcept: {reason}" for entry, reason in refused]
    hint = "correct `exitExcept`; see `smeg-cli manual exit-nodes`"
    raise LocalError("bad-configuration", "\n".join(mistakes), hint)


class ConfigFile:
    """The file given with `--config`, or else the default file as soon as it exists."""

    def __init__(
        self, named: Path | None, state_dir: Path | None = None, environ: Mapping[str, str] = os.environ
    ) -> None:
        """`state_dir` overrides the value in the file."""
        self.environ = environ
        self.source = config_source(named, state_dir, environ)
        self._text = ConfigText()

    def read(self) -> Config:
        """The file's settings, or the defaults if there is none, with the runtime overrides. Raises `LocalError`."""
        text = self.source.read()
        config = with_overrides(_parse(self.source, text))
        self._text = text
        return config

    def read_overrides(self) -> Config:
        """Like `read`, but with the file as it was when it was last read successfully."""
        return with_overrides(_parse(self.source, self._text))

    def delete_superseded_name(self) -> None:
        """Delete the name saved by `smeg-cli rename`, if the file as last read sets a newer one."""
        node_name.delete_superseded_name(_parse(self.source, self._text))

    def reload(self) -> Config:
        """Like `read` and `delete_superseded_name`. Here a missing file is an error (`no-configuration`), and so are a
        refused user in `exitExcept` and an empty route filter."""
        text = self.source.read()
        config = with_overrides(_parse(self.source, text))
        _check_exceptions(config, text, self.environ)
        refuse_empty_filters(config, text.text, text.path)
        self._text = text
        self.delete_superseded_name()
        if not self._text.path:
            default = self.source.default_files[0]
            hint = f"write one with `smeg-cli config init --output {default}`, then `smeg-cli reload`"
            raise LocalError("no-configuration", f"there is no configuration file: {default} does not exist", hint)
        return config

    def check(self) -> list[str]:
        """Validate the file, and return warnings about valid but doubtful settings. Raises `LocalError`."""
        # Imported late, because a running daemon needs neither module.
        from smeg.config.lint import lint
        from smeg.edges.known_meshes import known_meshes

        found = self.source.read()
        config = self.source.parse(found)
        check_userspace(config)
        refuse_empty_filters(config, found.text, found.path)
        _check_exceptions(with_configured_exceptions(config, daemon_uid=None), found, self.environ)
        if os.geteuid() == 0 and belongs_to_daemon(state_folder(config.state_dir)):
            refuse_exposed_files(config, found.path)
        file_warnings = lint(found.text, found.path, known_meshes(config.control_socket)) if found.path else []
        return misspelt_variable_warnings(self.environ) + file_warnings + ineffective_keys(config)
