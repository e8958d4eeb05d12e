"""Reads and writes `exit.json`: the runtime override (`smeg-cli exit`) of whether this host uses or is an exit node.

`smeg/edges/exit_setting.py` decides what applies if the file is lost.
"""

from collections.abc import Mapping
from dataclasses import asdict
from ipaddress import ip_network
from pathlib import Path

import orjson

from smeg.edges.disk.files import ensure_private_folder
from smeg.edges.disk.loader import load, save
from smeg.edges.disk.state_files import EXIT
from smeg.model.routes.exit_choice import USER_PREFIX, ExitExceptions, ExitOverride
from smeg.model.storage.damage import Damage
from smeg.util.replacing import replace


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
    del fields["exceptions"]
    if override.exceptions:
        fields["exceptions"] = override.exceptions.texts()
    return orjson.dumps(fields) + b"\n"


def parse_exit_override(data: bytes) -> ExitOverride:
    """Unknown fields are ignored: a later version may have written them. Raises `ValueError`."""
    match orjson.loads(data):
        case {
            "use": bool() | None as use,  # None leaves the choice to the configuration.
            "node": str(node),
            "or_direct": bool(or_direct),  # Whether traffic may leave directly while there is no exit node.
            "offer": bool() | None as offer,  # Whether this host is an exit node.
            **optional,
        }:
            until = optional.get("paused_until")
            return ExitOverride(
                use=use,
                node=node,
                or_direct=or_direct,
                offer=offer,
                local_names=optional.get("local_names") is True,  # Whether DNS queries to the LAN bypass the exit node.
                paused_until=until if isinstance(until, int) else 0,
                turned_off=str(optional.get("turned_off", "")),  # The `exitUse` value that `exit off` has suspended.
                exceptions=_parse_exceptions(optional.get("exceptions", [])),
            )
    raise ValueError("it lacks a field, or one has the wrong type")


def _parse_exceptions(entries: object) -> ExitExceptions:
    """The inverse of `ExitExceptions.texts`. Raises `ValueError`."""
    if not isinstance(entries, list) or not all(isinstance(each, str) for each in entries):
        raise ValueError("its exceptions are not a list of strings")
    networks = [ip_network(each) for each in entries if not each.startswith(USER_PREFIX)]
    users = [int(each.removeprefix(USER_PREFIX)) for each in entries if each.startswith(USER_PREFIX)]
    return ExitExceptions(tuple(networks), tuple(users))
