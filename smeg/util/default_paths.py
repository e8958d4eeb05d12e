"""Computes the default paths of a node's folders and files, by the XDG Base Directory Specification 0.8."""

from collections.abc import Mapping
from pathlib import Path

from smeg.errors import LocalError

_CONFIG = "node.yaml"
SSO_CONFIG_FOLDER = Path("/etc/smeg-sso")
SSO_STATE_FOLDER = Path("/var/lib/smeg-sso")
SSO_SETTINGS = "service.json"
SSO_POLICY = "policy.yaml"


def default_folders(root: bool, environ: Mapping[str, str]) -> tuple[Path, Path]:
    """The default `stateDir` and `runtimeDir`. Relative XDG paths are invalid and ignored. Raises `LocalError`."""
    if root:
        return Path("/var/lib/smegmesh"), Path("/run/smegmesh")
    state = _xdg_folder(environ, "XDG_STATE_HOME", ".local/state")
    if state is None:
        raise LocalError("no-home", "neither HOME nor XDG_STATE_HOME is set", "set HOME, then try again")
    state_dir = state / "smegmesh"
    runtime = environ.get("XDG_RUNTIME_DIR", "")
    # Not in /tmp, because others can write there.
    runtime_dir = Path(runtime) / "smegmesh" if runtime.startswith("/") else state_dir / "run"
    return state_dir, runtime_dir


def lasting_runtime_dir(environ: Mapping[str, str]) -> Path:
    """A user's `runtimeDir` without `XDG_RUNTIME_DIR`, which cron lacks and a logout removes. Raises `LocalError`."""
    return default_folders(False, {**environ, "XDG_RUNTIME_DIR": ""})[1]


def cache_folder(environ: Mapping[str, str]) -> Path | None:
    cache = _xdg_folder(environ, "XDG_CACHE_HOME", ".cache")
    return cache and cache / "smegmesh"


def default_config_file(root: bool, environ: Mapping[str, str]) -> Path:
    """The path for a new configuration file."""
    user_folder = None if root else _xdg_folder(environ, "XDG_CONFIG_HOME", ".config")
    # A user without a home is a service, and services have their configuration in /etc.
    return (user_folder or Path("/etc")) / "smegmesh" / _CONFIG


def config_files(root: bool, environ: Mapping[str, str]) -> tuple[Path, ...]:
    """The configuration files to try if none is given. The first one that exists is used.

    Root has a second one in the state folder, for containers and image-based systems with a read-only `/etc`.
    """
    primary = default_config_file(root, environ)
    return (primary, default_folders(root, environ)[0] / _CONFIG) if root else (primary,)


def control_socket(runtime_dir: Path) -> Path:
    return runtime_dir / "control.sock"


def _xdg_folder(environ: Mapping[str, str], variable: str, below_home: str) -> Path | None:
    explicit = environ.get(variable, "")
    home = environ.get("HOME", "")
    if explicit.startswith("/"):
        return Path(explicit)
    return Path(home) / below_home if home.startswith("/") else None
