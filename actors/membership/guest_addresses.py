"""Tracks which members and devices have the tag `guest`, without looking at all members after each change."""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import IPv6Address

from smeg.documents.keys import NodeKey
from smeg.model.mesh_facts import MeshFacts
from smeg.model.settings.tags import GUEST, tags_of_device


class GuestAddresses:
    def __init__(self, mesh: str) -> None:
        self._facts = MeshFacts.without_documents(mesh)
        self._of_members: dict[NodeKey, IPv6Address] = {}
        self._of_devices: tuple[IPv6Address, ...] = ()

    def update(self, facts: MeshFacts) -> frozenset[IPv6Address]:
        """The overlay addresses of the guests in these facts."""
        before = self._facts
        self._facts = facts
        members = facts.members
        settings = facts.settings
        are_tags_new = settings.tag_documents != before.settings.tag_documents

        changed = members.changed_since(before.members)
        for key in changed.union(members.table) if are_tags_new else changed:
            if key in members and GUEST in settings.tags_of(members[key]):
                self._of_members[key] = members[key].address
            else:
                self._of_members.pop(key, None)

        if not settings.tag_documents:
            self._of_devices = ()
        elif are_tags_new or facts.devices != before.devices:
            self._of_devices = tuple(_guest_devices(facts))
        return frozenset((*self._of_members.values(), *self._of_devices))


def _guest_devices(facts: MeshFacts) -> Iterator[IPv6Address]:
    for address, (peer, device) in facts.devices.items():
        if GUEST in tags_of_device(device.primary_peer or peer, device, facts.settings.merged_states):
            yield address
