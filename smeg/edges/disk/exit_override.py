"""Reads and writes `exit.json`: the runtime override (`smeg-cli exit`) of whether this host uses or is an exit node.

`smeg/edges/exit_setting.py` decides what applies if the file is lost.
"""

from collections.abc import Mapping
from dataclasses import asdict
from ipaddress import ip_network
from pathlib import Path

import msgspec
import orjson
from msgspec import UNSET, Struct, UnsetType

from smeg.edges.disk.files import ensure_private_folder
from smeg.edges.disk.loader import load, save
from smeg.edges.disk.state_files import EXIT
from smeg.model.routes.exit_choice import USER_PREFIX, ExitExceptions, ExitOverride, ExitPin
from smeg.model.storage.damage import Damage
from smeg.util.replacing import replace


class _Contents(Struct):
    """`ExitOverride` explains the fields. Unknown ones are ignored: a later version may have written them."""

    use: bool | None
    node: str
    or_direct: bool
    offer: bool | None
    local_names: bool = False
    paused_until: int = 0
    turned_off: str = ""
    exceptions: list[str] | UnsetType = UNSET
    pin: ExitPin | UnsetType = UNSET


def load_exit_override(folder: Path, is_expected: bool = False) -> tuple[ExitOverride | None, Damage | None]:
    return load(folder, EXIT, parse_exit_override, is_expected)


def write_exit_override(folder: Path, override: ExitOverride) -> None:
    """Raises `LocalError` (`store-failed`, `folder-exposed`)."""
    ensure_private_folder(folder)
    save(folder, EXIT, parse_exit_override, encode_exit_override(override))


def map_excepted_users(folder: Path, new_ids: Mapping[int, int]) -> None:
    """For a restored backup: on another host, the same ids would let other users bypass the kill switch. A user without
    a new id is dropped. Raises `LocalError`."""
    try:
        override = parse_exit_override((folder / EXIT.name).read_bytes())
    except FileNotFoundError, ValueError:
        return  # The daemon reports a damaged file.
    if override.exceptions.users:
        users = sorted({new_ids[user] for user in override.exceptions.users if user in new_ids})
        exceptions = ExitExceptions(override.exceptions.networks, tuple(users))
        write_exit_override(folder, replace(override, exceptions=exceptions))


def encode_exit_override(override: ExitOverride) -> bytes:
    """One line of JSON."""
    fields = asdict(override)
    fields["exceptions"] = override.exceptions.texts() or UNSET
    fields["pin"] = override.pin if override.pin.name else UNSET
    return msgspec.json.encode(_Contents(**fields)) + b"\n"


def parse_exit_override(data: bytes) -> ExitOverride:
    """Raises `ValueError`."""
    contents = msgspec.convert(orjson.loads(data), _Contents)
    fields = msgspec.structs.asdict(contents)
    fields["exceptions"] = _parse_exceptions(contents.exceptions or [])
    fields["pin"] = contents.pin or ExitPin()
    return ExitOverride(**fields)


def _parse_exceptions(entries: list[str]) -> ExitExceptions:
    """The inverse of `ExitExceptions.texts`. Raises `ValueError`."""
    networks = [ip_network(each) for each in entries if not each.startswith(USER_PREFIX)]
    users = [int(each.removeprefix(USER_PREFIX)) for each in entries if each.startswith(USER_PREFIX)]
    return ExitExceptions(tuple(networks), tuple(users))
