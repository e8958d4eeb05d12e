"""Handles `rename`, which overrides the node's configured name at runtime, and keeps that name in the state folder."""

from __future__ import annotations

import socket
from contextlib import suppress
from pathlib import Path

from smeg.answers.queries import Query, precheck
from smeg.commands.node import RENAME, Renamed, RenameRequest
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.config.configuration import Config, defaults
from smeg.dns_labels import LABEL_RULE, is_label, label
from smeg.documents.addresses import node_id
from smeg.edges.disk.keyfiles import PRIVATE_FILE, write_file
from smeg.errors import LocalError
from smeg.replacing import replace

_OVERRIDE_FILE = "renamed"
"""A file with two words: the name from `rename`, and the configured name that it replaces."""


@precheck(RENAME)
def _refuse_taken_name(query: Query, arguments: RenameRequest) -> None:
    """Runs in the Control actor, which knows all members, before the command is forwarded."""
    name, own_key = _validated_label(arguments["name"]), query.cache.node
    for view in query.cache.meshes.values():
        if own_key in view.table and view.table[own_key].record.name == name:
            continue
        view.facts.settings.dns_records.check_is_free(name, view.name)
        if any(device.name == name for _, device in view.facts.at(query.wall).devices.values()):
            raise LocalError("name-taken", f"in {view.name}, a device is called {name}", "choose another name")
        for key, member in view.table.items():
            if key != own_key and name in (member.record.name, member.record.profile.alias):
                holder = node_id(key)[:SHORT_ID_LENGTH]
                kind = "name of" if name == member.record.name else f"alias of {member.record.name},"
                hint = "choose another name"
                if key in view.pruned:
                    hint += f"; if that node is gone for good, run `smeg-cli evict {view.name} {holder}` on an admin"
                raise LocalError("name-taken", f"in {view.name}, {name} is the {kind} {holder}", hint)


def rename(config: Config, arguments: RenameRequest, wall: int) -> tuple[Config, Renamed]:
    name, configured = _validated_label(arguments["name"]), _configured_name(config)
    replaces = "" if name == configured else configured
    response = Renamed(name=name, former=config.name, replaces=replaces, changed=name != config.name)
    return replace(config, name=name), response


def _validated_label(text: str) -> str:
    try:
        return label(text)
    except ValueError as error:
        raise LocalError("bad-name", f"the name {error}", f"a name is {LABEL_RULE}") from None


def save_name(config: Config, name: str) -> None:
    write_file(config.state_dir / _OVERRIDE_FILE, f"{name} {_configured_name(config)}\n".encode(), PRIVATE_FILE)


def effective_name(config: Config) -> str:
    saved = _read_override(config.state_dir)
    return saved[0] if saved is not None and _still_applies(config, *saved) else config.name


def delete_superseded_name(config: Config) -> None:
    """Delete an override that the configuration has superseded, so that it cannot come back."""
    if (saved := _read_override(config.state_dir)) is not None and not _still_applies(config, *saved):
        with suppress(OSError):
            (config.state_dir / _OVERRIDE_FILE).unlink()


def _still_applies(config: Config, name: str, replaced: str) -> bool:
    """The later change wins: `rename`, or a new `name` in the configuration. A new host name does not count."""
    return name != replaced and config.name in (replaced, defaults(socket.gethostname(), True, {}).name)


def _configured_name(config: Config) -> str:
    """The name that this node would have without `rename`."""
    saved = _read_override(config.state_dir)
    return saved[1] if saved is not None and saved[0] == config.name else config.name


def _read_override(folder: Path) -> tuple[str, str] | None:
    """The new and the replaced name. None if the file is missing or damaged."""
    with suppress(OSError, ValueError):
        name, replaced = (folder / _OVERRIDE_FILE).read_text().split()
        return (name, replaced) if is_label(name) else None
    return None
