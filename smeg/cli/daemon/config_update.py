"""Writes the local daemon's configuration file for `smeg-cli up` and `restore`, atomically and under a lock."""

import fcntl
import os
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from errno import EROFS
from pathlib import Path

from smeg.client.configuring import default_config
from smeg.client.polling import poll_for
from smeg.commands.values import MeshName
from smeg.config.configuration import Config, parse
from smeg.config.editing import with_keys, with_mesh_key
from smeg.config.reading import read
from smeg.edges.disk.files import ensure_private_folder
from smeg.edges.dns.host_resolver import is_system_resolver
from smeg.edges.system.daemon_user import belongs_to_daemon, trusted_config_files
from smeg.edges.system.sysctls import ipv6_state
from smeg.edges.system.user_files import read_config_text
from smeg.edges.system.writable import can_write
from smeg.errors import LocalError
from smeg.model.per_mesh_config import entry_for_mesh

LOCK_TIMEOUT = 10.0
"""Seconds to wait for another process that is changing the file."""
_HEADER = """\
# The configuration of smeg-node, created by `smeg-cli up`. `smeg-cli config init` prints a file that explains every
# setting. Run `smeg-cli reload` to apply a change.
"""
_DNS_SETTING = """
# Answers for the names of other members, so that `ping web` works: systemd-resolved asks here.
dnsAddress: "::1"
"""
_HOSTS_SETTING = """
# Keeps the names of other members in /etc/hosts, so that `ping web` works.
hostsFile: /etc/hosts
"""
_NEW_HOSTS = "127.0.0.1 localhost\n::1 localhost\n"


def update_config(values: Mapping[str, object], mesh: MeshName | None = None) -> bool:
    """Set these keys in the configuration, globally or for `mesh`. Returns whether it changed. Raises `LocalError`.

    Also creates the configured hosts file if it is missing, because under systemd smeg-node can only change a file that
    exists. A configuration without settings is not created, so a read-only `/etc` is no error then.
    """
    path = config_path()
    text, config = _updated_text(path, values, mesh)
    _create_hosts_file(path, config)
    if text is None:
        return False

    path = _prepare_writing(path)
    with _locked_folder_of(path):
        # Another `smeg-cli up` may have changed the file meanwhile.
        text, _ = _updated_text(path, values, mesh)
        if text is not None:
            _write_atomically(path, text)
    return text is not None


def config_path() -> Path:
    """The configuration file that exists, or else the first one that can be created."""
    files = trusted_config_files(root=os.geteuid() == 0)
    return next(filter(os.path.exists, files), None) or next(filter(can_write, files), files[0])


def write_config(path: Path, text: str, widest_mode: int) -> None:
    """Replace or create a file, and remove any access by others that `widest_mode` lacks. Raises `LocalError`."""
    path = _prepare_writing(path)
    with _locked_folder_of(path):
        _write_atomically(path, text, widest_mode | 0o700)


def with_name_resolution(text: str) -> str:
    """For a file from another machine: if `up` chose systemd-resolved there, add what it would choose here."""
    relies_on_resolved = _DNS_SETTING in text and "hostsFile" not in read(text).lines
    if relies_on_resolved and _name_resolution_setting() == _HOSTS_SETTING:
        return text.replace(_DNS_SETTING, _DNS_SETTING + _HOSTS_SETTING)
    return text


def _create_hosts_file(path: Path, config: Config) -> None:
    is_trusted = not belongs_to_daemon(path)  # The daemon's user must not choose where root writes.
    if is_trusted and config.hosts_file and not os.path.exists(config.hosts_file):
        _write_atomically(Path(config.hosts_file), _NEW_HOSTS)


def _prepare_writing(path: Path) -> Path:
    """Returns the path to write to."""
    if not os.path.exists(path):
        if path in trusted_config_files(root=os.geteuid() == 0)[1:]:
            # The fallback file is in the state folder, which smeg-node refuses if other users can read it.
            ensure_private_folder(path.parent)
        return path
    # The rename would otherwise replace a symlink instead of its target.
    return path if belongs_to_daemon(path) else path.resolve()


def _updated_text(path: Path, values: Mapping[str, object], mesh: MeshName | None) -> tuple[str | None, Config]:
    """The file's new text (None if it need not be written), and the resulting configuration. Raises `LocalError`."""
    before = read_config_text(str(path)) if os.path.exists(path) else None
    has_interfaces = values.get("backend") != "netstack"
    if before is not None:
        text = before
    elif has_interfaces:
        text = _HEADER + _name_resolution_setting()
    else:
        text = _HEADER

    # An invalid file raises here, and stays unchanged.
    current = parse(text, str(path), default_config())
    for name, value in values.items():
        updated = _with_key(path, text, name, value) if mesh is None else _with_mesh_key(path, text, mesh, name, value)
        config = parse(updated, str(path), default_config())
        if config != current:
            text = updated
            current = config

    is_unchanged_or_empty = text in (before, _HEADER)
    if is_unchanged_or_empty:
        return None, current
    return text, current


def _with_key(path: Path, text: str, name: str, value: object) -> str:
    try:
        return with_keys(text, {name: value})
    except ValueError:
        hint = f"set `{name}: {value}` yourself, then run the command without that option"
        raise LocalError("config-unwritable", f"cannot edit {path} in its YAML style", hint) from None


def _with_mesh_key(path: Path, text: str, mesh: MeshName, name: str, value: object) -> str:
    """`text` with one key set in the mesh's entry under `meshes:`. Raises `LocalError` if that would break the YAML."""
    # An existing entry may be keyed by the mesh's id or by its name.
    entries = {entry: entry for entry in parse(text, str(path), default_config()).meshes}
    entry = entry_for_mesh(entries, mesh["id"], mesh["name"]) or mesh["name"]
    try:
        updated = with_mesh_key(text, entry, name, value)
        parse(updated, str(path), default_config())
    except ValueError, LocalError:
        hint = f"set `{name}: {value}` for {entry} under `meshes:` yourself, then run `smeg-cli reload`"
        raise LocalError("config-unwritable", f"cannot edit `meshes:` in {path} in its YAML style", hint) from None
    return updated


@contextmanager
def _locked_folder_of(path: Path) -> Iterator[None]:
    """Hold a `flock` on the folder, because the file itself is replaced by a rename. Raises `LocalError`."""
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
    """The YAML that lets this machine resolve member names: by systemd-resolved, by /etc/hosts, or else nothing."""
    if is_system_resolver() and ipv6_state("lo") == "on":
        return _DNS_SETTING
    return _HOSTS_SETTING if can_write(Path("/etc/hosts")) else ""


def _write_atomically(path: Path, text: str, widest_mode: int = 0o777) -> None:
    """Replace a file by a rename, and keep its mode and, where permitted, its owner and group. Raises `LocalError`."""
    new = path.with_name(f".{path.name}.new")
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        old = path.stat() if path.exists() else None
        mode = (old.st_mode if old is not None else 0o644) & widest_mode
        new.unlink(missing_ok=True)  # A leftover may be a link to another file.
        with open(new, "x", opener=lambda name, flags: os.open(name, flags, mode)) as file:
            if old is not None:
                with suppress(OSError):
                    os.fchown(file.fileno(), -1, old.st_gid)
                    os.fchown(file.fileno(), old.st_uid, -1)  # Unlike the group, only root can set this.
            os.fchmod(file.fileno(), mode)  # The umask may have removed bits.
            file.write(text)
            file.flush()
            os.fsync(file.fileno())
        new.replace(path)
    except OSError as error:
        raise _unwritable(path, error) from error


def _unwritable(path: Path, error: OSError) -> LocalError:
    if error.errno == EROFS:
        hint = "this file system is read-only: change the file at its source"
    elif isinstance(error, PermissionError):
        hint = "run this as root"
    else:
        hint = "check the path, and that its disk has space"
    return LocalError("config-unwritable", f"cannot write {path}: {error.strerror}", hint)
