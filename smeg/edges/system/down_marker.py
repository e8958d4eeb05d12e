"""Checks the marker file that keeps this machine disconnected, from `smeg-cli down` until `smeg-cli up`.

While the file exists, the system's smeg-node exits right after its start, whoever has started it. The file is next to
the configuration, and not in the private state folder, so that every user can see why no daemon responds.
"""

import os
from pathlib import Path

from smeg.errors import LocalError
from smeg.util.default_paths import config_files, control_socket, default_folders

CONFIG_FILES = config_files(root=True, environ={})
SOCKET = control_socket(default_folders(root=True, environ={})[1])  # The system daemon's, in its default `runtimeDir`.
MARKERS = tuple(file.with_name("down") for file in CONFIG_FILES)
"""The second file is for machines with a read-only `/etc`."""
DOWN = "down"
"""The problem code of `down_error`."""


def is_down() -> bool:
    return any(map(os.path.lexists, MARKERS))


def is_daemon_of_machine(config_file: Path | None, state_dir: Path | None) -> bool:
    """Whether these `--config` and `--state-dir` values are those of the system daemon, which `smeg-cli up` starts."""
    return config_file in (None, *CONFIG_FILES) and state_dir is None


def down_error() -> LocalError:
    message = "this machine is down: it was disconnected from its meshes with the command `down`"
    return LocalError(DOWN, message, "to connect it again, run `smeg-cli up`")
