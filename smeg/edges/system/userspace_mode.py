"""Tells whether an ordinary user has a daemon with userspace networking."""

import os
import re
from contextlib import suppress
from pathlib import Path

from smeg.errors import suppress_codes
from smeg.util.default_paths import default_config_file, default_folders, lasting_runtime_dir

HELPER = "smeg-netstack"


def has_own_daemon() -> bool:
    """Every command asks this, so the file is not parsed as YAML."""
    if os.geteuid() == 0:
        return False
    if backend := os.environ.get("SMEG_BACKEND"):
        return backend == "netstack"
    with suppress(OSError):
        text = default_config_file(False, os.environ).read_bytes().replace(b"\0", b"")
        return re.search(rb"(?m)^[^#\n]*backend\W+netstack", text) is not None
    return False


def second_runtime_dir(runtime_dir: Path) -> Path | None:
    """Where a user's daemon listens too, if its `runtimeDir` is the default one, and ends with the login session."""
    with suppress_codes("no-home"):
        lasting = lasting_runtime_dir(os.environ)
        if os.geteuid() != 0 and lasting != runtime_dir == default_folders(False, os.environ)[1]:
            return lasting
    return None
