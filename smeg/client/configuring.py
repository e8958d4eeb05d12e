"""Finds, loads and checks the configuration file. "The predecessor" is smegd, whose files are translated."""

import os
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import NotRequired, TypedDict

from smeg.config.configuration import Config, defaults, parse
from smeg.config.empty_filters import refuse_empty_filters
from smeg.config.keys import KEYS
from smeg.config.lint import lint
from smeg.config.predecessor import is_predecessor_file, translate
from smeg.config.userspace import ineffective_keys
from smeg.config.variables import with_variables
from smeg.config.writing import value_text
from smeg.edges.disk.volumes import state_folder
from smeg.edges.system.daemon_user import trusted_config_files
from smeg.edges.system.user_files import read_config_text
from smeg.edges.system.userspace_mode import has_own_daemon
from smeg.errors import LocalError
from smeg.util.dns_labels import readable
from smeg.util.replacing import replace


class TranslatedRow(TypedDict):  # A key of smegd, with its equivalent (`now`) and the reason.
    line: int
    key: str
    value: str
    now: str
    why: str


class CheckedConfiguration(TypedDict):
    predecessor: bool
    set: NotRequired[dict[str, str]]
    """The settings that differ from the defaults."""
    notes: list[str]
    keys: list[TranslatedRow]
    """For a file of the predecessor: what became of each key."""
    configuration: NotRequired[str]
    """For a file of the predecessor: the new file."""


def check_config_text(text: str, name: str, meshes: Mapping[str, str] | None = None) -> CheckedConfiguration:
    """Validate a configuration, and return its non-default settings. A file of smegd is
    translated instead. `meshes` maps the ids of this node's meshes to their names, if known. Raises `LocalError`."""
    try:
        config = parse(text, name, default_config())
        refuse_empty_filters(config, text, name)
        notes = lint(text, name, meshes)
        if not os.environ.get("SMEG_BACKEND"):
            notes = notes + ineffective_keys(config)
        return {"predecessor": False, "set": _changed_settings(config), "notes": notes, "keys": []}
    except LocalError:
        if not is_predecessor_file(text):
            raise

    translation = translate(text)
    keys = [TranslatedRow(line=k.line, key=k.key, value=k.value, now=k.now, why=k.why) for k in translation.keys]
    return {"predecessor": True, "notes": [], "keys": keys, "configuration": translation.text}


def default_config_file(own_only: bool = False) -> Path:
    """The configuration file of this user's smeg-node, or root's if only that exists."""
    own = trusted_config_files(os.geteuid() == 0)
    of_root = () if own_only or has_own_daemon() else trusted_config_files(root=True)
    return next(filter(os.path.exists, (*own, *of_root)), own[0])


def load_config(file: Path | None) -> Config:
    """Load a file, by default the standard one if it exists, and apply the environment. Raises `LocalError`."""
    return config_from_text(*find_config_text(file))


def config_from_text(path: Path, text: str) -> Config:
    """Like `load_config`, for a file that has, or will have, this text."""
    config = with_variables(parse(text, str(path), default_config()), os.environ)
    return replace(config, state_dir=state_folder(config.state_dir))


def find_config_text(file: Path | None) -> tuple[Path, str]:
    """A file, by default the standard one, and its text. That is empty if there is no standard file. Raises
    `LocalError`."""
    path = file or default_config_file()
    is_default_missing = file is None and not os.path.exists(path)
    return path, "" if is_default_missing else read_config_text(str(path))


def config_or_defaults() -> Config:
    """The standard configuration, or the defaults if it is invalid or this user cannot read it."""
    try:
        return load_config(None)
    except LocalError:
        return default_config()


def default_config() -> Config:
    return defaults(socket.gethostname(), os.geteuid() == 0, os.environ)


def _changed_settings(parsed: Config) -> dict[str, str]:
    base = default_config()
    keys = [key for key in KEYS if getattr(parsed, key.field) != getattr(base, key.field)]
    changed = {key.name: readable(value_text(getattr(parsed, key.field))) for key in keys}
    if parsed.notify:
        changed["notify"] = f"(a webhook at {parsed.notify[0].url.host})"  # The rest of its URL is a password.
    if parsed.meshes:
        names = ", ".join(value_text(readable(mesh)) for mesh in parsed.meshes)
        changed["meshes"] = f"[{names}]"
    return changed
