"""Targets for a member's messages. Each input is signed with the member's keys, and sent to a simulated node."""

import zlib
from contextlib import suppress
from itertools import count

from nacl.secret import SecretBox

from actors.gossip.edges import frames
from actors.heartbeat.member_states import MemberState, StateUpdate
from actors.mesh.remote.protocol import RemoteRequest
from actors.paths import path_messages
from actors.wireguard_device.diagnosis import steps
from smeg.commands.protocol import Command, encode_reply, encode_request
from smeg.documents import signing
from smeg.documents.annex_readers import READERS
from smeg.documents.keys import SIGNATURE_BYTES, possession_proof, sign, x25519_public
from smeg.documents.verifier import Verifier
from smeg.errors import RemoteError
from smeg.messages import Channel
from smeg.wire import sealed
from smeg.wire.heartbeat import HeartbeatMessage
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.fuzzing.target import Target, choose, choosing
from tests.helpers.odd_annexes import MeshWithLiar

INPUTS_PER_MESH = 100
"""An input may evict its sender, or use up its rates. So the mesh is made anew after so many inputs."""


class _FromMember(Target):
    def __init__(self) -> None:
        self.mesh = MeshWithLiar()
        self._inputs = count(1)

    def next_mesh(self) -> MeshWithLiar:
        if next(self._inputs) % INPUTS_PER_MESH == 0:
            self.mesh.run(5)
            self.mesh.ask_everything()
            self.mesh = MeshWithLiar()
        return self.mesh


class Gossip(_FromMember):
    """An input is the byte of a channel, and a payload."""

    def examples(self):
        key, number = self.mesh.victim.key, (3).to_bytes(8)
        update = StateUpdate(key, 0, 1, MemberState.DEAD).raw
        lists = [], [number], [key], [key, number[4:]], [number, key], [update], [number * 2, number + b"\0\1"]
        for channel in (Channel.MEMBERSHIP, Channel.HEARTBEAT, Channel.JOIN):
            yield from (channel.value + pack(kind, items) for kind in PayloadKind for items in lists)
        yield Channel.HEARTBEAT.value + HeartbeatMessage(1, bytes(8), 0, 0).pack(PayloadKind.BEAT.value)
        yield Channel.DIAL_BACK.value + pack(PayloadKind.DIAL_BACK_REQUEST, [number, key])

    def feed(self, data):
        try:
            message = frames.parse([self.mesh.mesh.encode(), data[:1], data[1:]])
        except RemoteError:
            return False
        # The transport itself takes the packets of tunnels.
        channel = {each.value: each for each in Channel if each is not Channel.TUNNEL}.get(message.channel)
        if channel is not None:
            self.next_mesh().send(channel, message.payload, 0.01)
        return channel is not None


_TEST_STEPS = [
    steps.pack(step)
    for step in (
        steps.Announcement(b"abcd", bytes(32)),
        steps.AnnouncementAck(b"abcd", bytes(16)),
        steps.ReportRequest(b"abcd", bytes(16), True),
        steps.Report(b"abcd", None, True, False, False, 1),
    )
]


class PathMessages(_FromMember):
    """An input has the kind, the number, the endpoints and the body of a message."""

    def examples(self):
        for number, kind in enumerate(path_messages.Kind):
            for body in (b"", bytes(range(32)), *(_TEST_STEPS if kind is path_messages.Kind.TEST else ())):
                items = kind.value, (2**60 + number).to_bytes(8), b"192.0.2.9:51820 [2001:db8::9]:1", body
                yield pack(PayloadKind.PATH_MESSAGE, items)

    def feed(self, data):
        liar, victim = self.mesh.hosts
        try:
            kind, number, endpoints, body = unpack(data)[1]
            fields = path_messages.Kind(kind), liar.key, victim.key, int.from_bytes(number[:8]), (endpoints.decode(),)
        except RemoteError, ValueError:
            return False
        payload = path_messages.write(self.mesh.mesh, path_messages.PathMessage(*fields, body=body), liar.identity)
        with suppress(RemoteError):
            path_messages.read(self.mesh.mesh, payload)
            self.next_mesh().send(Channel.PATHS, payload, 0.05)
            return True
        return False


class Sealed(_FromMember):
    """An input is what a sealed message has inside its encryption: a compressed payload."""

    def __init__(self) -> None:
        super().__init__()
        self._numbers = count(2**60)

    def examples(self):
        liar, victim = self.mesh.hosts
        body = encode_request(Command("member-report", {}))
        request = RemoteRequest(self.mesh.mesh, liar.key, victim.key, bytes(16), body, sealed=True)
        yield zlib.compress(request.signed(b"", liar.identity).payload, level=0)
        yield zlib.compress(pack(PayloadKind.DEVICE_CHALLENGE, (bytes(16), bytes(16))), level=0)
        yield zlib.compress(pack(PayloadKind.DEVICE_RESPONSE, (bytes(16), encode_reply({}))))

    def feed(self, data):
        mesh = self.next_mesh()
        liar, victim = mesh.hosts
        purpose = b"smegmesh/1/sealed\0" + mesh.mesh.encode() + liar.key + victim.key
        key = possession_proof(liar.curve, x25519_public(victim.curve), purpose)
        body = sealed.MARK + SecretBox(key).encrypt(data, bytes(sealed.NONCE_BYTES))
        try:
            sealed.unseal(key, body)
        except RemoteError:
            return False
        message = path_messages.PathMessage(
            path_messages.Kind.TEST, liar.key, victim.key, next(self._numbers), body=body
        )
        mesh.send(Channel.PATHS, path_messages.write(mesh.mesh, message, liar.identity), 0.05)
        return True


class Documents(_FromMember):
    """An input is the JSON of a document."""

    def examples(self):
        mesh = MeshWithLiar()
        mesh.liar.ask("invite", mesh="demo", tags=["ci"], ephemeral=True)
        mesh.liar.ask("put-alias", mesh="demo", alias="web")
        mesh.liar.ask("admin-add", mesh="demo", node=mesh.victim.name)
        mesh.run(2)
        known = mesh.victim.disk.load().meshes[0].documents
        mesh.liar.ask("evict", mesh="demo", node=mesh.victim.name)
        return [raw[SIGNATURE_BYTES:] for raw in (*known, *mesh.liar.disk.load().meshes[0].documents)]

    def feed(self, data):
        try:
            kind = Verifier().read(bytes(SIGNATURE_BYTES) + data).document.kind
        except RemoteError:
            return False
        mesh = self.next_mesh()
        seeds = mesh.liar.identity, mesh.admin_seed
        mesh.send_documents(*(sign(seed, signing.signed_part(kind, data)) + data for seed in seeds))
        return True


class Annexes(_FromMember):
    """An input chooses a label, and has the body."""

    def examples(self):
        return [choosing(self.mesh.examples, label, body) for label, body in self.mesh.examples.items()]

    def feed(self, data):
        label, body = choose(self.mesh.examples, data)
        read = READERS.get(max(filter(label.startswith, READERS), key=len, default=""))
        if read is not None and read(body) == read(b""):
            return False
        self.next_mesh().publish(label, body)
        self.mesh.ask_everything()
        return True
