"""Keeps the removed constants, classes, functions and methods of earlier releases.

The import hook attaches them to their former modules and classes, as `smeg/moved.txt` lists. Hence the `self`.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import click

from smeg.answers.status.convergence import check_convergence
from smeg.cli.settings import serialise
from smeg.compat.import_hook import present_names
from smeg.errors import LocalError
from smeg.replacing import replace
from smeg.steps.devices import NewDeviceFields
from smeg.steps.static_devices import new_static_device
from smeg.wire import PayloadKind, chunks

if TYPE_CHECKING:
    from smeg.answers.status_cache import StatusCache
    from smeg.commands.declaration import Ask
    from smeg.documents.keys import NodeKey
    from smeg.model.host_setup.forwarding import ForwardingScope
    from smeg.model.routes.exit_choice import ExitOverride

FROM_URL = bytes.maketrans(b"-_", b"+/")
PRESENT_NAMES = present_names()  # Maps each old name in `moved.txt` to its current name, for old callers.


def after_request(self: ExitOverride, asked: Mapping[str, object]) -> ExitOverride:
    """Apply an `exit` request to the runtime override. Setting `use` ends a pause; turning it on also needs `node` and
    `or_direct` (whether traffic may leave directly while there is no exit node). Raises `LocalError`."""
    match asked:
        case {"use": bool(use), "node": str(node), "or_direct": bool(or_direct)}:
            return replace(self, use=use, node=node, or_direct=or_direct, paused_until=0)
        case {"use": False}:
            return replace(self, use=False, node="", or_direct=False, paused_until=0)
        case {"offer": bool(offer)}:
            return replace(self, offer=offer)
    raise LocalError("bad-argument", "the request does not say what to change about exits", "use `smeg-cli exit`")


@dataclass(frozen=True, slots=True)
class Forwarding:
    """Whether IPv6 packets are forwarded."""

    host: bool
    interface: bool | None
    """For the interface of the mesh; None if there is only the setting for the whole host."""


def forwarding(self: object) -> Forwarding:
    """For the in-memory interface, which carries no traffic: always reports that forwarding is on."""
    return Forwarding(host=True, interface=None)


def turn_on_forwarding(self: object, setting: ForwardingScope) -> None:
    """For the in-memory interface: does nothing."""


def knows(self: StatusCache, mesh: str) -> bool:
    return mesh in self.meshes


def converge(self: StatusCache, text: str) -> Mapping[str, object]:
    """The response to the command `converge`. Raises `LocalError`."""
    return check_convergence(self.find(text), self.node)


def routes(self: StatusCache, text: str | None, wall: int) -> Mapping[str, object]:
    """The response to the command `routes`, for one mesh or for all. Raises `LocalError`."""
    return self.route_reports(wall).routes(self.find(text) if text else None)


def add_static_client(
    ask: Ask, mesh: str, name: str, expires: int | None, dns: Sequence[str]
) -> tuple[NewDeviceFields, str]:
    with new_static_device(ask, mesh, name, expires, dns) as device_and_file:
        return device_and_file


def write_json(content: object) -> None:
    click.echo(serialise(content, "json"), nl=False)


def write_yaml(content: object) -> None:
    click.echo(serialise(content, "yaml"), nl=False)


def is_open_to_own_group(status: os.stat_result) -> bool:
    """Whether a socket has mode 0660, and belongs to a group of this process."""
    return stat.S_IMODE(status.st_mode) == 0o660 and status.st_gid in {os.getegid(), *os.getgroups()}


@dataclass
class News:
    """Raw documents to forward as a rumour, and the nodes that they came from."""

    certificates: dict[bytes, None] = field(default_factory=dict)
    statements: dict[tuple[NodeKey, type, str], bytes] = field(default_factory=dict)
    heard_from: set[NodeKey] = field(default_factory=set)

    def payloads(self) -> Iterator[bytes]:
        return chunks(PayloadKind.DOCUMENTS, [*self.certificates, *self.statements.values()])

    def is_known_to(self, node: NodeKey) -> bool:
        return self.heard_from == {node}
