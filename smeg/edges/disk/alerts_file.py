"""Reads and writes a mesh's `notify.json`: the webhook from `notify add`, and what was reported to it.

The file is in the mesh's folder, so it ends with the membership. No error quotes it, because the URL is a password.
A marker is written after an added webhook and removed before it, so a marker without the file proves a loss.
"""

import os
from contextlib import suppress
from pathlib import Path
from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from smeg.commands.argument_limits import LONGEST_ALERT_DELAY, SHORTEST_ALERT_DELAY
from smeg.documents.keys import NodeKey
from smeg.edges.disk import loader
from smeg.edges.disk.files import PRIVATE_FILE, remove_file, write_file
from smeg.edges.disk.state_files import ALERTS, ALERTS_ADDED, MESHES
from smeg.errors import LocalError
from smeg.model.alerts.formats import formats_to_try
from smeg.model.alerts.subscription import Outage, SavedAlerts, Subscription
from smeg.model.alerts.webhook import BodyFormat, webhook_url
from smeg.model.storage.damage import Damage


class _Webhook(Struct):
    url: str
    format: BodyFormat
    watch: tuple[str, ...]
    ignore: tuple[str, ...]
    after: Annotated[int, Meta(ge=SHORTEST_ALERT_DELAY, le=LONGEST_ALERT_DELAY)]
    direct: bool = True
    """A file without it is from a release whose alerts always bypassed the kill switch."""
    detected: bool | None = None
    """Whether nobody has chosen `format`. Older releases did not store that."""


class _Contents(Struct):
    """Unknown fields are ignored."""

    webhook: _Webhook | None
    bindings: dict[str, NodeKey]
    reported: list[NodeKey]
    reported_to: str
    reported_services: list[str] = []
    owed_members: list[tuple[NodeKey, Outage]] = []
    owed_services: dict[str, Outage] = {}


class AlertsFiles:
    def __init__(self, state_dir: Path) -> None:
        self._meshes = state_dir / MESHES

    def load(self, mesh: str) -> tuple[SavedAlerts, Damage | None]:
        """Empty without a usable file."""
        saved, damage = loader.load(self._meshes / mesh, ALERTS, _parse, is_expected=self._is_expected(mesh))
        return saved or SavedAlerts(), damage

    def save(self, mesh: str, saved: SavedAlerts) -> None:
        """An empty value removes the file. Raises `LocalError`."""
        if saved.added is None and self._is_expected(mesh):
            remove_file(self._marker(mesh))
        if saved == SavedAlerts():
            loader.remove(self._meshes / mesh, ALERTS, _parse)
        else:
            loader.save(self._meshes / mesh, ALERTS, _parse, _encode(saved))
        if saved.added is not None:
            self.expect(mesh)

    def expect(self, mesh: str) -> None:
        """From now on, a missing file counts as damaged."""
        if not self._is_expected(mesh):
            # Alerts work without the marker, and the next start or save tries again.
            with suppress(LocalError):
                write_file(self._marker(mesh), b"", PRIVATE_FILE)

    def _is_expected(self, mesh: str) -> bool:
        return os.path.lexists(self._marker(mesh))

    def _marker(self, mesh: str) -> Path:
        return self._meshes / mesh / ALERTS_ADDED.name


def _encode(saved: SavedAlerts) -> bytes:
    webhook = None
    added = saved.added
    if added is not None:
        body_format = formats_to_try(added.url, added.format)[0]
        webhook = _Webhook(
            added.url.secret,
            body_format,
            added.watch,
            added.ignore,
            added.after,
            added.direct,
            added.has_automatic_format,
        )
    services = sorted(saved.reported_services)
    contents = _Contents(webhook, dict(saved.bindings), sorted(saved.reported), saved.reported_to, services)
    for subject, outage in saved.owed.items():
        if isinstance(subject, str):
            contents.owed_services[subject] = outage
        else:
            contents.owed_members.append((subject, outage))
    return msgspec.json.encode(contents) + b"\n"


def _parse(data: bytes) -> SavedAlerts:
    try:
        contents = msgspec.json.decode(data, type=_Contents)
    except msgspec.DecodeError, RecursionError:
        raise ValueError("it does not have the settings of `notify`") from None
    added = _subscription(contents.webhook) if contents.webhook is not None else None
    services = frozenset(contents.reported_services)
    owed: dict[NodeKey | str, Outage] = dict([*contents.owed_members, *contents.owed_services.items()])
    return SavedAlerts(added, contents.bindings, frozenset(contents.reported), contents.reported_to, services, owed)


def _subscription(webhook: _Webhook) -> Subscription:
    try:
        url = webhook_url(webhook.url)
    except ValueError as error:
        raise ValueError(f"its URL {error}") from None
    detected = webhook.detected
    if detected is None:
        detected = webhook.format == formats_to_try(url, None)[0]
    return Subscription(url, webhook.format, webhook.watch, webhook.ignore, webhook.after, webhook.direct, detected)
