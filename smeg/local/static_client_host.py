"""Static clients, which are devices without a daemon: adding, removing and evicting them.

The list of this node's devices is saved first. Then it is published in an annex, and the node's own interface gets
tunnels to them. An admin evicts the devices of any peer, by another annex.
"""

from __future__ import annotations

from dataclasses import replace

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import overlay_address, overlay_prefix
from smeg.documents.certificates import TERM, Role
from smeg.documents.keys import wireguard_text
from smeg.errors import LocalError
from smeg.local.authority import Authority
from smeg.local.publishing import Publishing
from smeg.local.saving import Purpose, Saving
from smeg.local.static_clients import OwnDevices
from smeg.model.device_evictions import evictions, read_evictions
from smeg.model.ipv4 import device_address
from smeg.model.static_clients import StaticClient, revised


class StaticClientHost:
    def __init__(self, authority: Authority, publishing: Publishing, saving: Saving) -> None:
        self._authority = authority
        self._publishing = publishing
        self._saving = saving
        self._devices = OwnDevices(authority.mesh, authority.wall)
        self._version = 0

    def update(self, message: Message) -> None:
        self._devices.update(message)

    def find(self, name: str) -> StaticClient | None:
        """The device of any peer with this name or address. Raises `LocalError` if there are several."""
        return self._devices.find(name)

    def announce(self) -> list[Message]:
        """Publish the devices that are on disk, and ask for tunnels to them."""
        stored = self._saving.stored
        self._publishing.advertisements.vouch(stored.statics)
        self._version += 1
        return [m.StaticsServed(stored.id, self._version, stored.statics)]

    def change(self, request: m.Request, now: float) -> list[Message]:
        """Add or remove a device, as the user asks. Raises `LocalError`."""
        stored, record, certified = self._saving.stored, self._publishing.record, self._publishing.writer.certified
        if certified.role is not Role.PEER or not record.wireguard:
            hint = "do this on a peer of the mesh"
            raise LocalError("static-needs-peer", "this node is a client, so devices cannot connect to it", hint)
        if self._saving.is_pending(Purpose.STATIC_CLIENTS):
            raise LocalError("busy", "another change of devices is still being saved", "try again in a moment")
        wall = self._authority.wall()
        # A member may stay after its certificate has ended.
        until = certified.expires if certified.expires > wall else wall + TERM
        after = revised(stored.statics, request.command, request.arguments, wall, until)
        result: dict[str, object] = {"name": request.arguments.get("name")}
        if request.command == "add-static":
            client = after[-1]
            result |= {
                "address": str(overlay_address(stored.id, client.wireguard)),
                "ipv4": str(device_address(stored.id, client.wireguard)),
                "prefix": str(overlay_prefix(stored.id)),
                "expires": client.expires,
                "endpoints": [str(endpoint) for endpoint in record.wireguard],
            }
        return self._save(after, now, m.Reply(request.ticket, result))

    def evict(self, device: StaticClient, request: m.Request, now: float) -> list[Message]:
        """Evict the device of any peer, as an admin. Raises `LocalError`."""
        self._saving.check_no_reply_waits()
        mesh, advertisements = self._authority.mesh, self._publishing.advertisements
        reply = m.Reply(request.ticket, {"evicted": device.name, "tunnels": [wireguard_text(device.wireguard)]})
        before, _ = read_evictions(mesh, advertisements.evictions)
        if device.wireguard in before:
            self._saving.check_written()
            return [reply]
        evicted = self._devices.evicting(before, device)
        admin, seed = self._authority.admin()
        advertisements.evict(evictions(mesh, admin, seed, evicted))
        self._saving.reply_after_annexes(reply, now)
        return []

    def drop_evicted(self, now: float) -> list[Message]:
        """Remove the devices of this node that an admin has evicted."""
        if self._saving.is_pending(Purpose.STATIC_CLIENTS):
            return []
        before = self._saving.stored.statics
        remaining = self._devices.left(before)
        return self._save(remaining, now) if remaining != before else []

    def _save(self, clients: tuple[StaticClient, ...], now: float, reply: m.Reply | None = None) -> list[Message]:
        changed = replace(self._saving.stored, statics=clients)
        return self._saving.save_files(
            Purpose.STATIC_CLIENTS, changed, now, reply=reply, on_saved=lambda _: self.announce()
        )
