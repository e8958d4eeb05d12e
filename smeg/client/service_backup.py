"""Saves and restores the settings of `smeg-api`, `smeg-sso` and `service allow`. Only root can.

Sign-ins and refresh tokens are left out: a backup would bring back those that were ended since.
"""

import grp
import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec import Struct

from smeg.edges.control_socket.control_group import OPERATORS, VIEWERS
from smeg.edges.disk.files import PRIVATE_FILE, PRIVATE_FOLDER, store_errors, write_file
from smeg.edges.system.accounts import add_to_group, listed_users, make_user
from smeg.edges.system.daemon_user import User, as_user
from smeg.edges.system.service import API, API_TOKEN_FILE, SSO, api_service, make_api_user, sso_service
from smeg.edges.system.systemctl import systemctl, systemctl_output
from smeg.edges.system.user_files import MAX_TEXT_BYTES, read_limited
from smeg.errors import LocalError
from smeg.util.default_paths import SSO_CONFIG_FOLDER, SSO_POLICY, SSO_SETTINGS, SSO_STATE_FOLDER


class SavedServices(Struct, frozen=True):
    api_token: bytes = b""
    sso_settings: bytes = b""
    sso_policy: bytes = b""
    enabled: tuple[str, ...] = ()
    """The services that start at boot."""
    viewers: tuple[str, ...] = ()
    """The users from `service allow`."""
    operators: tuple[str, ...] = ()
    """The users from `service allow --operator`."""


class _TlsFiles(Struct):
    certificate: str | None = None
    key: str | None = None


def save_services() -> SavedServices:
    """Raises `LocalError`."""
    viewers = tuple(listed_users(VIEWERS))
    operators = tuple(listed_users(OPERATORS))
    has_systemd = api_service() is not None
    enabled = (name for name in (API, SSO) if has_systemd and systemctl_output("is-enabled", name) == "enabled")
    sso_settings = _read(SSO_CONFIG_FOLDER / SSO_SETTINGS)
    sso_policy = _read(SSO_CONFIG_FOLDER / SSO_POLICY)
    return SavedServices(_read(API_TOKEN_FILE), sso_settings, sso_policy, tuple(enabled), viewers, operators)


def restore_services(saved: SavedServices) -> Iterator[str]:
    """Overwrites no file. Yields a sentence for each setting that was not restored."""
    for restore in (_restore_viewers, _restore_api, _restore_sso):
        try:
            yield from restore(saved)
        except LocalError as error:
            yield f"{error.problem.message}; {error.problem.hint}"


def _restore_viewers(saved: SavedServices) -> Iterator[str]:
    for user in saved.viewers:
        try:
            add_to_group(user, VIEWERS)
            if user in saved.operators:
                add_to_group(user, OPERATORS)
        except LocalError as error:
            yield f"`service allow`: {error.problem.message}"


def _restore_api(saved: SavedServices) -> Iterator[str]:
    if saved.api_token:
        # systemd gives a new folder to the service's user.
        yield from _add_file(API_TOKEN_FILE, saved.api_token, PRIVATE_FILE, PRIVATE_FOLDER)
    if API in saved.enabled:
        yield from _start(API)


def _restore_sso(saved: SavedServices) -> Iterator[str]:
    settings = SSO_CONFIG_FOLDER / SSO_SETTINGS
    if saved.sso_policy:
        yield from _add_file(SSO_CONFIG_FOLDER / SSO_POLICY, saved.sso_policy, 0o644, 0o750)
    if not saved.sso_settings:
        return
    yield from _add_file(settings, saved.sso_settings, PRIVATE_FILE, 0o750)
    if sso_service() is not None:
        make_user(SSO, str(SSO_STATE_FOLDER))
        with store_errors(f"give {settings} to the group {SSO}"):
            for path, mode in ((SSO_CONFIG_FOLDER, 0o750), (settings, 0o640)):
                os.chown(path, -1, grp.getgrnam(SSO).gr_gid)
                path.chmod(mode)

    try:
        tls = msgspec.json.decode(_read(settings), type=_TlsFiles)
    except msgspec.DecodeError:
        raise LocalError("not-set-up", f"{settings} is damaged", "run `smeg-sso setup`") from None
    if missing := [path for path in (tls.certificate, tls.key) if path and not os.path.exists(path)]:
        yield f"{SSO} was not started, because this host has no {' and no '.join(missing)}"
    elif SSO in saved.enabled:
        yield from _start(SSO)


def _start(name: str) -> Iterator[str]:
    service = api_service() if name == API else sso_service()
    if service is None:
        yield f"{name} was not started, because this host does not use systemd"
        return
    make_api_user()  # Both services reach the daemon through this user's group.
    service.enable_at_boot()
    # smeg-node does not run yet, so do not wait. systemd restarts the service until it works.
    systemctl("start", "--no-block", name)


def _add_file(path: Path, data: bytes, mode: int, folder_mode: int) -> Iterator[str]:
    present = _read(path)
    if not present:
        with store_errors(f"create the folder {path.parent}"):
            path.parent.mkdir(folder_mode, exist_ok=True)
        as_user(_owner(path.parent), lambda: write_file(path, data, mode), object)
    elif present != data:
        yield f"{path} stays, and differs from the one in the backup"


def _read(path: Path) -> bytes:
    """Empty if there is no file. The folder's owner reads it, because that user could link it to a file of root."""

    def read() -> bytes:
        with store_errors(f"read {path}"), suppress(FileNotFoundError):
            return read_limited(path, MAX_TEXT_BYTES)
        return b""

    return as_user(_owner(path.parent), read, bytes) if os.path.isdir(path.parent) else b""


def _owner(folder: Path) -> User:
    with store_errors(f"read {folder}"):
        status = folder.stat()
    return User(status.st_uid, status.st_gid)
