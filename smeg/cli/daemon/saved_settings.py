"""Saves and restores the part of a backup that lies outside the state folder, such as the configuration.

The command reads these files itself. If they came from the daemon, a compromised one could plant settings for root.
"""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec import Struct

from smeg.cli.daemon.config_update import config_path, with_name_resolution, write_config
from smeg.client.configuring import default_config, find_config_text, load_config
from smeg.client.portable_settings import Adapter, Origin, describe_origin
from smeg.client.service_backup import SavedServices, restore_services, save_services
from smeg.config.configuration import parse
from smeg.config.merging import Merged, merge
from smeg.documents.addresses import overlay_prefix
from smeg.edges.disk.accepted_names import read_accepted, write_accepted
from smeg.edges.disk.backup import excepted_users_in, meshes_in
from smeg.edges.disk.files import PRIVATE_FILE, store_errors
from smeg.edges.system.daemon_user import USER_NAME, belongs_to_daemon
from smeg.edges.system.user_files import PUBLIC, read_config_text
from smeg.edges.system.writable import can_write
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import derived_network


class SavedSettings(Struct, frozen=True):
    """Stored as MessagePack. Unknown fields are ignored."""

    configuration: str | None = None
    configuration_mode: int = PUBLIC
    accepted: dict[str, str] = {}
    """The domains from `name accept`, each with the id of its mesh."""
    origin: Origin = Origin()
    services: SavedServices = SavedServices()

    def encode(self) -> bytes:
        return msgspec.msgpack.encode(self)


class MergedConfig(NamedTuple):
    path: Path
    existing: str | None
    merged: Merged


def decode_settings(data: bytes) -> SavedSettings:
    """`data` is empty for a backup that has only the state folder. Raises `LocalError`."""
    try:
        return msgspec.msgpack.decode(data, type=SavedSettings) if data else SavedSettings()
    except msgspec.DecodeError as error:
        message = f"the settings in the backup cannot be read: {error}"
        raise LocalError("backup-damaged", message, "use another one") from None


def save_settings(config_file: Path | None, archive: bytes) -> SavedSettings:
    """Only the ids of the excepted users are taken from `archive`. Raises `LocalError`."""
    path, text = find_config_text(config_file)
    _refuse_file_of_daemon(path)
    config = load_config(config_file)
    has_file = path.is_file()
    # A daemon with its own user follows only the list that root keeps.
    accepted_folder = path.parent if belongs_to_daemon(config.state_dir) else config.state_dir
    return SavedSettings(
        configuration=text if has_file else None,
        configuration_mode=path.stat().st_mode & PUBLIC if has_file else PUBLIC,
        accepted=read_accepted(accepted_folder),
        origin=describe_origin(config, excepted_users_in(archive)),
        services=save_services() if os.geteuid() == 0 else SavedServices(),
    )


def _refuse_file_of_daemon(path: Path) -> None:
    if os.geteuid() == 0 and belongs_to_daemon(path):
        message = f"root does not use {path}, because the user {USER_NAME} can change that file"
        raise LocalError("config-exposed", message, "check its contents, and put them into a file of root")


def merge_config(config_file: Path | None, saved: SavedSettings, archive: bytes) -> MergedConfig:
    """Writes nothing. Raises `LocalError`."""
    path = config_file or config_path()
    _refuse_file_of_daemon(path)
    existing = read_config_text(str(path)) if os.path.exists(path) else None
    parse(existing or "", str(path), default_config())
    networks = [network(mesh) for mesh in meshes_in(archive) for network in (overlay_prefix, derived_network)]
    adapter = Adapter(saved.origin, networks)
    text = with_name_resolution(saved.configuration or "")
    return MergedConfig(path, existing, merge(existing, text, adapter.adapt))


def write_merged_config(config: MergedConfig, saved: SavedSettings) -> None:
    """Raises `LocalError`."""
    if config.merged.text != (config.existing or ""):
        # The saved file may have been private because of a password in it.
        write_config(config.path, config.merged.text, saved.configuration_mode)


def restore_other_settings(saved: SavedSettings, config_folder: Path, state_dir: Path) -> Iterator[str]:
    """Yields a sentence for each setting that was not restored."""
    try:
        yield from _restore_accepted(saved.accepted, config_folder, state_dir)
    except LocalError as error:
        yield f"the accepted domains: {error.problem.message}"
    if os.geteuid() == 0:
        yield from restore_services(saved.services)
    elif saved.services != SavedServices():
        yield "only root can restore the settings of smeg-api, smeg-sso and `service allow`"


def _restore_accepted(accepted: dict[str, str], config_folder: Path, state_dir: Path) -> Iterator[str]:
    """Until its first start, it is unknown whether root's daemon gets its own user, and so which list it will read."""
    if not accepted:
        return
    if not belongs_to_daemon(state_dir):
        write_accepted(state_dir, accepted, PRIVATE_FILE)
        if os.geteuid() != 0 or config_folder == state_dir or not can_write(config_folder):
            return

    with store_errors(f"create the folder {config_folder}"):
        config_folder.mkdir(0o755, exist_ok=True)
    present = read_accepted(config_folder)
    write_accepted(config_folder, accepted | present, PUBLIC)
    for domain, mesh in accepted.items():
        if present.get(domain, mesh) != mesh:
            yield f"{domain} stays accepted for another mesh than in the backup"
