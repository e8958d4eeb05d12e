"""Static clients, which are devices without a daemon: adding, removing and evicting them.

The list of this node's static clients is saved first. Then it is published in an annex, and the node's own interface
gets tunnels to them. An admin evicts the static clients of any peer, by another annex.
"""

from __future__ import annotations

from dataclasses import replace

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import overlay_address, overlay_prefix
from smeg.documents.certificates import TERM, Role
from smeg.documents.keys import wireguard_text
from smeg.errors import LocalError
from smeg.local.context import MeshContext
from smeg.local.directory import MemberDirectory
from smeg.local.saving import Purpose
from smeg.membership.device_names import find_device
from smeg.model.device_evictions import LABEL as EVICTED
from smeg.model.device_evictions import MAX_EVICTED, evicted, evictions, read_evictions
from smeg.model.ipv4 import static_client_address
from smeg.model.static_clients import LABEL, StaticClient, body, revised, static_clients


class StaticClientHost:
    def __init__(self, context: MeshContext) -> None:
        self._context = context
        self._saving = context.saving
        self._version = 0
        self._may_be_evicted = False
        """Whether members or annexes have changed since the last `drop_evicted`."""

    def update(self, message: Message, now: float) -> None:
        self._may_be_evicted |= isinstance(message, m.MembersChanged | m.AnnexesChanged)

    def announce(self) -> list[Message]:
        """Publish the static clients that are on disk, and ask for tunnels to them."""
        clients = self._saving.stored.statics
        self._context.publishing.annexes.set(LABEL, body(clients) if clients else b"")
        self._version += 1
        return [m.StaticClientsServed(self._context.mesh, self._version, clients)]

    def change(self, request: m.Request, now: float) -> list[Message]:
        """Add or remove a static client, as the user asks."""
        stored, publishing = self._saving.stored, self._context.publishing
        record, certified = publishing.record, publishing.writer.certified
        if certified.role is not Role.PEER or not record.wireguard:
            hint = "do this on a peer of the mesh"
            raise LocalError("static-needs-peer", "this node is a client, so devices cannot connect to it", hint)
        if self._saving.is_pending(Purpose.STATIC_CLIENTS):
            raise LocalError("busy", "another change of devices is still being saved", "try again in a moment")
        wall = self._context.wall()
        # A member may stay after its certificate has ended.
        until = certified.expires if certified.expires > wall else wall + TERM
        after = revised(stored.statics, request.command, request.arguments, wall, until)
        result: dict[str, object] = {"name": request.arguments.get("name")}
        if request.command == "add-static":
            if not publishing.annexes.fits(LABEL, body(after)):
                message = f"this peer has no room for another device beside its {len(after) - 1}"
                hint = "remove one with `smeg-cli delete-static`, or use another peer"
                raise LocalError("too-many-static", message, hint)
            client = after[-1]
            result |= {
                "address": str(overlay_address(stored.id, client.wireguard)),
                "ipv4": str(static_client_address(stored.id, client.wireguard)),
                "prefix": str(overlay_prefix(stored.id)),
                "expires": client.expires,
                "endpoints": [str(endpoint) for endpoint in record.wireguard],
            }
        return self._save(after, now, m.Reply(request.ticket, result))

    def drop_evicted(self, now: float) -> list[Message]:
        """Remove the static clients of this node that an admin has evicted."""
        context, before = self._context, self._saving.stored.statics
        if not before or not self._may_be_evicted or self._saving.is_pending(Purpose.STATIC_CLIENTS):
            return []
        self._may_be_evicted = False
        gone = evicted(context.mesh, context.directory.members, context.directory.annexes, context.wall())
        remaining = tuple(client for client in before if client.wireguard not in gone)
        return self._save(remaining, now) if remaining != before else []

    def _save(self, clients: tuple[StaticClient, ...], now: float, reply: m.Reply | None = None) -> list[Message]:
        changed = replace(self._saving.stored, statics=clients)
        return self._saving.save_files(
            Purpose.STATIC_CLIENTS, changed, now, reply=reply, on_saved=lambda _: self.announce()
        )


def find_static_client(directory: MemberDirectory, mesh: str, text: str, wall: int) -> StaticClient | None:
    """The static client of any peer with this name or address. Raises `LocalError` if there are several."""
    clients = static_clients(mesh, directory.members, directory.annexes, wall)
    address = find_device(clients, directory.members, text)
    return None if address is None else clients[address][1]


def evict_static_client(context: MeshContext, client: StaticClient, request: m.Request, now: float) -> list[Message]:
    """The request is answered when the annex is on disk."""
    mesh, saving, annexes = context.mesh, context.saving, context.publishing.annexes
    saving.check_no_reply_waits()
    reply = m.Reply(request.ticket, {"evicted": client.name, "tunnels": [wireguard_text(client.wireguard)]})
    before, _ = read_evictions(mesh, annexes.body(EVICTED))
    if client.wireguard in before:
        saving.check_written()
        return [reply]
    keys = keys_to_evict(context.directory, mesh, before, client, context.wall())
    annexes.set(EVICTED, evictions(mesh, *context.authority.admin(), keys))
    saving.reply_after_annexes(reply, now)
    return []


def keys_to_evict(
    directory: MemberDirectory, mesh: str, before: frozenset[bytes], client: StaticClient, wall: int
) -> frozenset[bytes]:
    """The keys from `before` and that of `client`. If these are too many for one annex, keys that no peer vouches for
    any more are left out. Raises `LocalError`."""
    keys = before | {client.wireguard}
    if len(keys) > MAX_EVICTED:
        vouching = {node: {LABEL: annexes[LABEL]} for node, annexes in directory.annexes.items() if LABEL in annexes}
        vouched = static_clients(mesh, directory.members, vouching, wall)
        keys &= {each.wireguard for _, each in vouched.values()} | {client.wireguard}
    if len(keys) > MAX_EVICTED:
        message = f"{MAX_EVICTED} evicted devices are still connected to a peer"
        raise LocalError("too-many-evicted", message, "evict those peers")
    return keys
