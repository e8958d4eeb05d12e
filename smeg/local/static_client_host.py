"""Static clients, which are devices without a daemon: adding, removing and evicting them.

The list of this node's static clients is saved first. Then it is published in an annex, and the node's own interface
gets tunnels to them. An admin evicts the static clients of any peer, by another annex.
"""

from __future__ import annotations

from smeg import messages as m
from smeg.commands.declaration import R
from smeg.commands.devices import (
    ADD_DEVICE,
    ADD_STATIC,
    DELETE_STATIC,
    AddedDevice,
    AddingDevice,
    AddingWithDetails,
    DeletedDevice,
    OneDevice,
)
from smeg.commands.members import Evicted
from smeg.core import Message
from smeg.dns_labels import label_or_text
from smeg.documents.addresses import node_id, overlay_address, overlay_prefix
from smeg.documents.certificates import TERM, Role
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.errors import LocalError
from smeg.local.carrying_out import carries_out
from smeg.local.context import Behaviour, MeshContext
from smeg.local.device_files import with_file
from smeg.local.device_identity import change_tags, with_address
from smeg.local.directory import MemberDirectory
from smeg.local.saving import Change
from smeg.local.served_devices import ServedDevices
from smeg.local.spares import spare_answer, with_proof, with_spare
from smeg.model.device_details import DeviceDetails
from smeg.model.device_evictions import LABEL as EVICTED
from smeg.model.device_evictions import MAX_EVICTED, evicted, evictions, read_evictions
from smeg.model.device_numbers import address_in_file
from smeg.model.ipv4 import static_client_address
from smeg.model.static_clients import (
    LABEL,
    LIFETIME,
    NEVER,
    StaticClient,
    bodies,
    body,
    spare_of,
    static_clients,
    with_client,
    without_client,
)
from smeg.replacing import replace
from smeg.schedule import Schedule

_PEERS_SHOWN = 8


class StaticClientHost(Behaviour):
    def __init__(self, context: MeshContext, served: ServedDevices) -> None:
        self._context = context
        self._served = served
        self._saving = context.saving
        self._may_be_evicted = False
        """Whether members or annexes have changed since the last `act`."""
        self._labels: frozenset[str] = frozenset()
        """The labels of the annexes that `announce` has set."""

    def update(self, message: Message, now: float) -> None:
        if isinstance(message, m.MembersChanged | m.AnnexesChanged):
            self._may_be_evicted = True

    def announce(self) -> list[Message]:
        """Publish the static clients that are on disk, and ask for tunnels to them."""
        clients = self._saving.stored.statics
        wanted = bodies(clients)
        for label in sorted(self._labels | wanted.keys()):
            self._context.publishing.annexes.set(label, wanted.get(label, b""))
        self._labels = frozenset(wanted)
        return [self._served.serve(clients)]

    @carries_out(ADD_STATIC)
    def add(self, arguments: AddingDevice) -> Change[AddedDevice]:
        publishing, wall = self._context.publishing, self._context.wall()
        # A member may stay after its certificate has ended.
        until = publishing.certified.expires if publishing.certified.expires > wall else wall + TERM
        return self._added(self._with_client(arguments, min(wall + (arguments.get("expires") or LIFETIME), until)))

    @carries_out(ADD_DEVICE)
    def add_device(self, arguments: AddingWithDetails) -> Change[AddedDevice]:
        lifetime = arguments.get("expires")
        *others, added = self._with_client(arguments, self._context.wall() + lifetime if lifetime else NEVER)
        details = DeviceDetails(added.wireguard, exit=arguments.get("exit", False))
        details = with_proof(self._context, details, arguments.get("proof"))
        details = with_spare(self._context, details, arguments.get("spare"))
        details = with_file(self._context, details, arguments)
        added = replace(added, details=with_address(self._context, details))
        documents, _ = change_tags(self._context, self._context.directory.own, added, arguments.get("tags", ()))
        change = self._added((*others, added), documents)
        if change.answer is not None:
            change.answer["remarks"] = arguments.get("remarks", [])
        return change

    def _with_client(self, arguments: AddingDevice | AddingWithDetails, expires: int) -> tuple[StaticClient, ...]:
        """The static clients of this node with one more, which comes last. Raises `LocalError`."""
        self._check_is_peer()
        name, wall = label_or_text(arguments["name"]), self._context.wall()
        clients = with_client(self._saving.stored.statics, name, arguments["wireguard"], wall, expires)
        if not self._context.publishing.annexes.fits(LABEL, body(clients)):
            message = f"this peer has no room for another device beside its {len(clients) - 1}"
            hint = "remove one with `smeg-cli device remove`, or use another peer"
            raise LocalError("too-many-static", message, hint)
        return clients

    def _added(self, clients: tuple[StaticClient, ...], documents: tuple[bytes, ...] = ()) -> Change[AddedDevice]:
        mesh, publishing, added = self._context.mesh, self._context.publishing, clients[-1]
        answer: AddedDevice = {
            "name": added.name,
            "address": str(overlay_address(mesh, added.wireguard)),
            "ipv4": str(address_in_file(added) or static_client_address(mesh, added.wireguard)),
            "prefix": str(overlay_prefix(mesh)),
            "expires": added.expires,
            "endpoints": [str(endpoint) for endpoint in publishing.record.wireguard],
            "remarks": [],
            "changed": True,
        }
        if (spare := spare_of(added, self._context.directory.members)) is not None:
            answer["spare"] = spare_answer(self._context.directory.members[spare])
        return replace(self._change_to(clients, answer), documents=documents)

    @carries_out(DELETE_STATIC)
    def delete(self, arguments: OneDevice) -> Change[DeletedDevice]:
        self._check_is_peer()
        clients = without_client(self._saving.stored.statics, label_or_text(arguments["name"]))
        return self._change_to(clients, DeletedDevice(name=arguments["name"], changed=True))

    def _check_is_peer(self) -> None:
        publishing = self._context.publishing
        if publishing.certified.role is not Role.PEER or not publishing.record.wireguard:
            members = self._context.directory.members.values()
            peers = sorted(member.record.name for member in members if member.role is Role.PEER)
            hint = f"run this on a peer: {', '.join(peers[:_PEERS_SHOWN]) or 'the mesh has none at the moment'}"
            raise LocalError("static-needs-peer", "this node is a client, so devices cannot connect to it", hint)

    def act(self, schedule: Schedule) -> list[Message]:
        """Remove the static clients of this node that an admin has evicted."""
        context, before = self._context, self._saving.stored.statics
        if before and self._may_be_evicted and not self._saving.is_writing_files:
            self._may_be_evicted = False
            gone = evicted(context.mesh, context.directory.members, context.directory.annexes, context.wall())
            remaining = tuple(client for client in before if client.wireguard not in gone)
            if remaining != before:
                self._saving.commit(self._change_to(remaining))
        return []

    def _change_to(self, clients: tuple[StaticClient, ...], answer: R | None = None) -> Change[R]:
        files = replace(self._saving.stored, statics=clients)
        return Change(files=files, answer=answer, on_saved=lambda now: self.announce())


def evict_static_client(context: MeshContext, peer: NodeKey, client: StaticClient) -> Change[Evicted]:
    mesh, annexes = context.mesh, context.publishing.annexes
    answer: Evicted = {
        "evicted": client.name,
        "peer": node_id(peer),
        "tunnels": [wireguard_text(client.wireguard)],
        "guests": [],
        "ended_tokens": [],
        "changed": True,
    }
    before, _ = read_evictions(mesh, annexes.body(EVICTED))
    if client.wireguard in before:
        context.saving.check_written()
        return Change(answer={**answer, "changed": False})
    keys = keys_to_evict(context.directory, mesh, before, client, context.wall())
    annexes.set(EVICTED, evictions(mesh, *context.authority.admin(), keys))
    return Change(answer=answer, waits_for_annexes=True)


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
