"""Writes the settings of `smeg-cli up` into the configuration file of this machine's smeg-node."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from errno import EROFS
from pathlib import Path

from smeg.commands.values import MeshName
from smeg.config.configuration import parse
from smeg.config.writing import with_keys, with_mesh_key
from smeg.edges.disk.keyfiles import ensure_private_folder
from smeg.edges.dns.resolved import is_system_resolver
from smeg.edges.system.daemon_user import trusted_config_files
from smeg.edges.system.sysctls import ipv6_state
from smeg.edges.system.user_files import read_text
from smeg.edges.system.writable import can_write
from smeg.errors import LocalError
from smeg.model.per_mesh_config import of_mesh
from smeg.steps.configuring import default_config
from smeg.steps.polling import poll_for

LOCK_TIMEOUT = 10.0
"""Seconds to wait for another program that changes the file."""
_HEAD = """\
# The configuration of smeg-node, created by `smeg-cli up`. `smeg-cli config init` prints a file that explains every
# setting. Run `smeg-cli reload` to apply a change.
"""
_DNS = """
# Answers for the names of other members, so that `ping web` works: systemd-resolved asks here.
dnsAddress: "::1"
"""
_HOSTS = """
# Keeps the names of other members in /etc/hosts, so that `ping web` works.
hostsFile: /etc/hosts
"""
_NEW_HOSTS = "127.0.0.1 localhost\n::1 localhost\n"


def update_config(values: Mapping[str, str], mesh: MeshName | None = None) -> bool:
    """Make sure that the configuration file has these values, for all meshes or for one. Returns whether it had to be
    changed. Raises `LocalError`.

    A file that would contain no settings is not created, for example if `/etc` is read-only.
    """
    files = trusted_config_files(os.geteuid() == 0)
    path = next(filter(os.path.exists, files), None) or next(filter(can_write, files), files[0])
    if _updated_text(path, values, mesh) is None:
        return False
    if path != files[0] and not os.path.exists(path):
        # This folder is the state folder. smeg-node does not accept it if other users can read it.
        ensure_private_folder(path.parent)
    with _locked_folder_of(path):
        # Another `smeg-cli up` may have changed the file meanwhile.
        if (text := _updated_text(path, values, mesh)) is not None:
            _replace(path, text)
    return text is not None


def _updated_text(path: Path, values: Mapping[str, str], mesh: MeshName | None) -> str | None:
    """None if the file need not be written. Creates the hosts file that the text names. Raises `LocalError`."""
    before = read_text(str(path)) if os.path.exists(path) else None
    text = _HEAD + _name_resolution_setting() if before is None else before
    # If the file has a mistake, this raises an error, and the file stays unchanged.
    current = parse(text, str(path), default_config())
    for name, value in values.items():
        updated = with_keys(text, {name: value}) if mesh is None else _with_mesh_key(path, text, mesh, name, value)
        if (config := parse(updated, str(path), default_config())) != current:
            text, current = updated, config
    # Minimal systems have no hosts file. Under systemd, smeg-node can only change a file that exists.
    if current.hosts_file and not os.path.exists(current.hosts_file):
        _replace(Path(current.hosts_file), _NEW_HOSTS)
    return None if text in (before, _HEAD) else text


def _with_mesh_key(path: Path, text: str, mesh: MeshName, name: str, value: str) -> str:
    """Raises `LocalError`."""
    entries = {entry: entry for entry in parse(text, str(path), default_config()).meshes}
    entry = of_mesh(entries, mesh["id"], mesh["name"]) or mesh["name"]
    updated = with_mesh_key(text, entry, name, value)
    try:
        parse(updated, str(path), default_config())
    except LocalError:
        hint = f"set `{name}: {value}` for {entry} under `meshes:` yourself, then run `smeg-cli reload`"
        raise LocalError("config-unwritable", f"cannot edit `meshes:` in {path} in its YAML style", hint) from None
    return updated


@contextmanager
def _locked_folder_of(path: Path) -> Iterator[None]:
    """The file itself cannot hold the lock, because it is replaced. Raises `LocalError`."""
    with ExitStack() as stack:
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            folder = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
            stack.callback(os.close, folder)
            for _ in poll_for(LOCK_TIMEOUT, 0.01):
                with suppress(BlockingIOError):
                    fcntl.flock(folder, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break
            else:
                raise LocalError("busy", f"another program has locked {path.parent}", "`lslocks` shows which one")
        except OSError as error:
            raise _unwritable(path, error) from error
        yield


def _name_resolution_setting() -> str:
    """The setting with which this machine can resolve the names of members; empty if there is none."""
    if is_system_resolver() and ipv6_state("lo") == "on":
        return _DNS
    return _HOSTS if can_write(Path("/etc/hosts")) else ""


def _replace(path: Path, text: str) -> None:
    """Write a file atomically, and keep its mode. Raises `LocalError`."""
    new = path.with_name(f".{path.name}.new")
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        mode = path.stat().st_mode & 0o777 if path.exists() else 0o644
        new.write_text(text)
        new.chmod(mode)
        new.replace(path)
    except OSError as error:
        raise _unwritable(path, error) from error


def _unwritable(path: Path, error: OSError) -> LocalError:
    is_read_only = error.errno == EROFS
    hint = "this file system is read-only: change the file at its source" if is_read_only else "run this as root"
    return LocalError("config-unwritable", f"cannot write {path}: {error.strerror}", hint)
