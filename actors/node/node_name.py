"""Handles `rename`, which overrides the node's configured name at runtime, and keeps that name in the state folder."""

from __future__ import annotations

import socket
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from smeg.answers.queries import Query, precheck
from smeg.answers.shared.mesh_view import MeshView
from smeg.commands.node import RENAME, Renamed, RenameRequest
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.config.configuration import Config, defaults
from smeg.dns_labels import LABEL_RULE, is_label, label
from smeg.documents.addresses import node_id
from smeg.documents.records import Member
from smeg.edges.disk.keyfiles import PRIVATE_FILE, write_file
from smeg.errors import LocalError
from smeg.replacing import replace

_OVERRIDE_FILE = "renamed"
"""A file with the two words of an `_Override`."""


class _Override(NamedTuple):
    name: str
    configured_name: str


@precheck(RENAME)
def _refuse_taken_name(query: Query, arguments: RenameRequest) -> None:
    """Runs in the Control actor, which knows all members, before the command is forwarded."""
    name, own_key = _validated_label(arguments["name"]), query.cache.node
    for view in query.cache.meshes.values():
        if own_key in view.table and view.table[own_key].record.name == name:
            continue
        replicated_state = view.facts
        replicated_state.settings.dns_records.check_is_free(name, view.name)
        if any(device.name == name for _, device in replicated_state.at(query.wall).devices.values()):
            raise LocalError("name-taken", f"in {view.name}, a device is called {name}", "choose another name")
        for key, member in view.table.items():
            if key != own_key and name in (member.record.name, member.record.profile.alias):
                raise _taken_by_member(name, member, view)


def _taken_by_member(name: str, holder: Member, view: MeshView) -> LocalError:
    short_id, hint = node_id(holder.key)[:SHORT_ID_LENGTH], "choose another name"
    if holder.key in view.pruned:
        hint += f"; if that node is gone for good, run `smeg-cli evict {view.name} {short_id}` on an admin"
    owner = f"name of {short_id}" if name == holder.record.name else f"alias of {holder.record.name}, {short_id}"
    return LocalError("name-taken", f"in {view.name}, {name} is the {owner}", hint)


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
    """The name in force, for a `config` as read from its file: the override if it still applies, or else its name."""
    saved = _read_override(config.state_dir)
    return saved.name if saved is not None and _still_applies(saved, configured_name=config.name) else config.name


def delete_superseded_name(config: Config) -> None:
    """Delete an override that `config`, as read from its file, has superseded, so that it cannot come back."""
    if (saved := _read_override(config.state_dir)) is not None and not _still_applies(saved, config.name):
        with suppress(OSError):
            (config.state_dir / _OVERRIDE_FILE).unlink()


def _still_applies(saved: _Override, configured_name: str) -> bool:
    """The later change wins: `rename`, or a new `name` in the configuration. A new host name does not count."""
    name_of_host = defaults(socket.gethostname(), root=True, environ={}).name
    return saved.name != saved.configured_name and configured_name in (saved.configured_name, name_of_host)


def _configured_name(in_force: Config) -> str:
    """The name that this node would have without `rename`."""
    saved = _read_override(in_force.state_dir)
    return saved.configured_name if saved is not None and saved.name == in_force.name else in_force.name


def _read_override(folder: Path) -> _Override | None:
    """None if the file is missing or damaged."""
    with suppress(OSError, ValueError):
        name, configured_name = (folder / _OVERRIDE_FILE).read_text().split()
        return _Override(name, configured_name) if is_label(name) else None
    return None
