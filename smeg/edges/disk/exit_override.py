"""Reads and writes `exit.json`: the runtime override (`smeg-cli exit`) of whether this host uses or is an exit node."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path

import orjson

from smeg.edges.disk.files import PRIVATE_FILE, ensure_private_folder, write_file
from smeg.model.routes.exit_choice import ExitOverride

_FILE = "exit.json"


def read_exit_override(folder: Path) -> ExitOverride:
    """A damaged or unreadable file counts as using an exit node, so that the kill switch fails closed."""
    try:
        return _parse(orjson.loads((folder / _FILE).read_bytes()))
    except (FileNotFoundError, NotADirectoryError):
        return ExitOverride()
    except (OSError, ValueError):
        return ExitOverride(use=True)


def write_exit_override(folder: Path, override: ExitOverride) -> None:
    """Raises `LocalError` (`store-failed`, `folder-exposed`)."""
    ensure_private_folder(folder)
    write_file(folder / _FILE, orjson.dumps(asdict(override)) + b"\n", PRIVATE_FILE)


def _parse(fields: object) -> ExitOverride:
    """Unknown fields are ignored: a later version may have written them. Raises `ValueError`."""
    match fields:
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
            )
    raise ValueError("exit.json lacks a field, or one has the wrong type")
