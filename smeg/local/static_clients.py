"""Devices without a daemon, as this node's own part in a mesh needs them: which device a name means, and which of this
node's devices an admin has evicted.

Everything comes from the latest `MembersChanged` and `AnnexesChanged`. This file neither sends nor saves.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from smeg import messages as m
from smeg.core import Message
from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.membership.device_names import find_device
from smeg.model.device_evictions import MAX_EVICTED, evicted
from smeg.model.members import Members
from smeg.model.static_clients import LABEL, StaticClient, static_clients


class OwnDevices:
    """`wall` gives seconds since 1970."""

    def __init__(self, mesh: str, wall: Callable[[], int]) -> None:
        self._mesh = mesh
        self._wall = wall
        self._members = Members()
        self._annexes: Mapping[NodeKey, Mapping[str, Annex]] = {}
        self._dirty = False
        """Whether anything has changed since the last call of `left`."""

    def update(self, message: Message) -> None:
        self._dirty = True
        match message:
            case m.MembersChanged():
                self._members = message.members
            case m.AnnexesChanged():
                self._annexes = message.annexes

    def find(self, text: str) -> StaticClient | None:
        """The device that `text` means; None if there is none. Raises `LocalError` if there are several."""
        known = static_clients(self._mesh, self._members, self._annexes, self._wall())
        address = find_device(known, self._members, text)
        return None if address is None else known[address][1]

    def left(self, clients: tuple[StaticClient, ...]) -> tuple[StaticClient, ...]:
        """The devices of this node that no admin has evicted."""
        if not clients or not self._dirty:
            return clients
        self._dirty = False
        gone = evicted(self._mesh, self._members, self._annexes, self._wall())
        return tuple(client for client in clients if client.wireguard not in gone) if gone else clients

    def evicting(self, before: frozenset[bytes], device: StaticClient) -> frozenset[bytes]:
        """The keys to evict from now on: those from `before` and that of `device`. If these are too many, keys that
        nobody vouches for any more are left out.

        Raises `LocalError`.
        """
        now = before | {device.wireguard}
        if len(now) > MAX_EVICTED:
            vouching = {node: {LABEL: by_label[LABEL]} for node, by_label in self._annexes.items() if LABEL in by_label}
            vouched = static_clients(self._mesh, self._members, vouching, self._wall())
            now &= {client.wireguard for _, client in vouched.values()} | {device.wireguard}
        if len(now) > MAX_EVICTED:
            message = f"{MAX_EVICTED} evicted devices are still connected to a peer"
            raise LocalError("too-many-evicted", message, "evict those peers")
        return now
