"""Replaces the WireGuard key of this node when its user asks for it.

The node makes a new key and asks in an annex for a certificate that names it. An admin's daemon signs one (`renewer`).
When `own_certificate` has found it, the node saves it with both keys, and its actors start again from what is on disk.
So it makes no difference whether the daemon is killed in between. For a while the node has an interface for each of the
two keys.

If somebody has stolen the former key, the user can end it early. Then the node asks for a certificate that does not
name it.
"""

from __future__ import annotations

from smeg import messages as m
from smeg.commands.members import ROTATE_KEY, Rotated, RotateKeyRequest
from smeg.core import Message
from smeg.documents.addresses import overlay_address
from smeg.documents.exchange_proofs import prove_keys
from smeg.documents.keys import new_secret, x25519_public
from smeg.documents.records import CertifiedNode
from smeg.errors import LocalError
from smeg.gossip_versions import Since
from smeg.interface.interface_names import interface_name
from smeg.local.changes import Change
from smeg.local.command_handlers import method_handles
from smeg.local.context import Behaviour, MeshContext
from smeg.model.devices.static_clients import still_valid
from smeg.model.membership.key_rotation import LABEL, KeptKey, KeyRequest, PlannedKey
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.replacing import replace
from smeg.schedule import Schedule

DAY = 24 * 3600
CHECK_INTERVAL = 30.0
"""Seconds between two checks whether the former key can be forgotten."""
KEEP_FORMER_KEY = 120
"""Seconds for which the former key stays on disk after its end, because its interface has to be removed first."""


class KeyRotation(Behaviour):
    def __init__(self, context: MeshContext) -> None:
        self._context = context
        self._directory = context.directory
        self._publisher = context.publisher
        self._committer = context.committer
        self._wall = context.wall
        self._listen_port = 0
        self._check_at = 0.0

    def update(self, message: Message, now: float) -> None:
        if isinstance(message, m.InterfaceReady):
            self._listen_port = message.listen_port

    def publish_request(self) -> None:
        """Publish an annex that asks for a certificate with the planned key, or for one without the former key if that
        is to end early. If neither is wanted, withdraw the annex."""
        stored = self._committer.stored
        wanted = stored.planned
        if wanted is None and self._ends_early():
            wanted = PlannedKey(stored.wireguard, 0)
        body = b""
        if wanted is not None:
            proof = prove_keys(stored.id, self._directory.own, wanted.secret, self._context.keys.curve)
            body = KeyRequest(x25519_public(wanted.secret), proof, self._listen_port, wanted.overlap).body()
        self._publisher.annexes.set(LABEL, body)

    def _ends_early(self) -> bool:
        """Whether the user has ended the former key early, but this node's certificate still names it."""
        kept, signed = self._committer.stored.former, self._publisher.certified.former
        return kept is not None and signed is not None and kept.until <= self._wall() < signed.until

    @method_handles(ROTATE_KEY)
    def rotate_key(self, arguments: RotateKeyRequest) -> Change[Rotated]:
        """Plan a new WireGuard key, as the user asks. Raises `LocalError`."""
        stored = self._committer.stored
        if arguments.get("end_old") is True:
            return self._end_former()
        if stored.planned is not None:
            return Change(response={**self._response(stored.planned), "already": True, "changed": False})
        if stored.statics:
            message = f"{len(stored.statics)} devices without smeg-node connect to this node with its current key"
            hint = "remove them first (`smeg-cli device remove`), and give them new configurations afterwards"
            raise LocalError("has-devices", message, hint)
        if devices := still_valid(self._context.backup_devices, self._wall()):
            names = ", ".join(device.name for device in devices[:5])
            message = f"the spare files of devices have the current key of this node: {names}"
            hint = "remove them first: `smeg-cli device remove` on their peer, or `smeg-cli evict` on an admin"
            raise LocalError("has-devices", message, hint)
        if stored.former is not None and stored.former.until > self._wall():
            message = (
                f"the key was replaced recently, and the old one stays valid for {self._time_left(stored.former)} more"
            )
            hint = "wait until then, or end it now with `smeg-cli rotate-key --end-old`"
            raise LocalError("key-changing", message, hint)
        planned = PlannedKey(new_secret(self._context.entropy), arguments.get("overlap", DAY))
        return self._change_keys(replace(stored, planned=planned), self._response(planned))

    def _end_former(self) -> Change[Rotated]:
        """End the former key early, as the user asks. Raises `LocalError`."""
        stored, wall = self._committer.stored, self._wall()
        former, signed = stored.former, self._publisher.certified.former
        if former is None or signed is None or signed.until <= wall:
            message = f"this node has only one key in {stored.name}"
            raise LocalError("no-old-key", message, "`smeg-cli rotate-key` replaces it")
        response: Rotated = {
            "mesh": stored.name,
            "address": str(self._publisher.address),
            "former": str(overlay_address(stored.id, former.public)),
            "signer": self._signer_name(),
            "only_new": [],
            "changed": wall < former.until,
        }
        changed = replace(stored, former=replace(former, until=min(former.until, wall)))
        return self._change_keys(changed, response)

    def _change_keys(self, files: StoredMesh, response: Rotated | None = None) -> Change[Rotated]:
        def saved(now: float) -> list[Message]:
            self.publish_request()
            return []

        return Change(files=files, response=response, on_saved=saved)

    def _signer_name(self) -> str:
        """The name of the node that signs a new certificate for this one when asked. Raises `LocalError`."""
        directory = self._directory
        admin_nodes, all_members = directory.admin_nodes(), directory.all_members()
        key = directory.own if directory.own in admin_nodes else directory.first_admin_up()
        signer = all_members.get(key) if key is not None else None
        if signer is None:
            names = ", ".join(all_members[node].record.name for node in admin_nodes if node in all_members)
            hint = f"start smeg-node on {names}" if names else "make a member an admin: see `smeg-cli admin add --help`"
            raise LocalError("no-admin-up", "an admin has to sign this, and none can be reached", hint)
        if signer.record.protocol < Since.NEW_KEYS:
            hint = "upgrade smeg-node there"
            raise LocalError("old-version", f"{signer.record.name} has to sign this, but runs an older version", hint)
        return signer.record.name

    def _response(self, planned: PlannedKey) -> Rotated:
        stored = self._committer.stored
        old = [
            member.record.name for member in self._directory.members.values() if member.record.protocol < Since.NEW_KEYS
        ]
        return {
            "mesh": stored.name,
            "address": str(overlay_address(stored.id, x25519_public(planned.secret))),
            "former": str(self._publisher.address),
            "overlap": planned.overlap,
            "signer": self._signer_name(),
            "only_new": old,
            "changed": True,
        }

    def _time_left(self, former: KeptKey) -> str:
        seconds = former.until - self._wall()
        return f"{seconds // 3600} h" if seconds >= 2 * 3600 else f"{seconds // 60 + 1} min"

    def switch_key(self, admission: tuple[bytes, ...], certified: CertifiedNode) -> Change[Rotated]:
        """An admin has signed a certificate for the planned key. Save it with both keys, then have the actors of the
        mesh restarted."""
        stored = self._committer.stored
        assert stored.planned is not None
        until = certified.former.until if certified.former is not None else self._wall()
        changed = replace(
            stored,
            admission=admission,
            wireguard=stored.planned.secret,
            interface=interface_name(stored.name, stored.id, {stored.interface}),
            planned=None,
            former=KeptKey(stored.wireguard, stored.interface, self._listen_port, until),
        )
        return Change(files=changed, on_saved=lambda now: [m.MeshRekeyed(stored.id)])

    def act(self, schedule: Schedule) -> list[Message]:
        """Forget the former key some time after its end."""
        stored = self._committer.stored
        if stored.former is not None and not self._committer.is_writing_files and schedule.is_due(self._check_at):
            self._check_at = schedule.now + CHECK_INTERVAL
            if self._wall() >= stored.former.until + KEEP_FORMER_KEY and not self._ends_early():
                self._committer.commit(self._change_keys(replace(stored, former=None)))
        return []
