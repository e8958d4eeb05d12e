"""Membership cores of a few permanent peers, among which jobs come and go for days of virtual time.

The jobs have no cores. They are only their documents, so thousands of them cost little.
"""

from collections import deque
from collections.abc import Iterable
from random import Random

from actors.membership.core import Membership
from actors.membership.state_transfer import StateTransfer
from actors.mesh.record import contents_of
from smeg import messages as m
from smeg.crdt.document_store import DocumentStore
from smeg.documents.keys import NodeKey, x25519_public
from smeg.documents.records import EPHEMERAL_LEASE_SECONDS, OwnRecord
from smeg.documents.signing import document_hash
from smeg.documents.tallies import INVITE_PREFIX_BYTES, uses_by_invite
from smeg.util.replacing import replace
from smeg.wire.payloads import PayloadKind, chunks
from tests.helpers.builders import DAY, VERIFIER, WALL, Invite, MadeMesh, Node, grant

HOUR = 3600
STEP = 600
"""Seconds between two moments at which the cores act, and between their repairs."""


class Peer:
    """A permanent peer with its core and its disk."""

    def __init__(self, fleet: Fleet, node: Node, documents: Iterable[bytes]) -> None:
        self.fleet = fleet
        self.node = node
        self.clock_error = 0
        self.side = 0
        """Messages pass only between peers on the same side."""
        self.disk = {document_hash(raw): raw for raw in documents}
        self.restart()

    def restart(self) -> None:
        node, fleet = self.node, self.fleet
        self.store = DocumentStore(node.mesh, VERIFIER)
        random = Random(fleet.random.random())
        keys = node.key, node.identity, node.curve
        self.core = Membership(node.mesh, *keys, self.store, random, self.wall, STEP, list(self.disk.values()))
        fleet.queue.extend((self, message) for message in self.core.begin(fleet.now))

    def wall(self) -> int:
        return self.fleet.wall + self.clock_error

    def tell(self, message: object) -> None:
        out = [*self.core.handle(message, self.fleet.now), *self.core.settle(self.fleet.now)]
        self.fleet.queue.extend((self, each) for each in out)

    def receive(self, documents: Iterable[bytes]) -> None:
        """These documents come from a node that has no core here."""
        for payload in chunks(PayloadKind.DOCUMENTS, documents):
            self.tell(m.Received(self.node.mesh, m.Channel.MEMBERSHIP, None, b"", payload))

    def sign_if_changed(self, **fields: object) -> None:
        """Publish the next record."""
        record = self.store.replica.records[self.node.key]
        raw = self.node.record(record.counter + 1, replace(contents_of(record), **fields)).raw
        self.tell(m.Publish(self.node.mesh, (raw,)))

    def uses(self, invite: Invite) -> int:
        uses = uses_by_invite(self.store.chain.credentials.values(), self.store.gc.tallies)
        return uses[invite.document.hash[:INVITE_PREFIX_BYTES]]

    def knows(self, node: Node) -> bool:
        return node.key in self.store.replica.records

    def first_state_bytes(self) -> int:
        """The bytes that a newcomer gets from this peer."""
        return sum(
            map(len, StateTransfer(self.node.key, self.store).payloads_for(self.store.roster.members[self.node.key]))
        )


class Fleet:
    def __init__(self, seed: int, peers: int, uses: int = 10_000) -> None:
        self.random = Random(seed)
        self.now = 0.0
        self.mesh = MadeMesh("fleet")
        self.token = self.invite("jobs", uses)
        self.queue: deque[tuple[Peer, object]] = deque()
        self.sent_documents = 0
        """Payloads with documents that have passed between the peers."""
        self.living: dict[NodeKey, tuple[Node, Peer]] = {}
        """The jobs that renew their records, each with the peer that gets them."""
        self.jobs: list[Node] = []
        nodes = [self.mesh.founder(f"peer {number}") for number in range(peers)]
        self.peers = [Peer(self, node, (raw for each in nodes for raw in each.documents())) for node in nodes]
        self.run(STEP)

    @property
    def wall(self) -> int:
        return WALL + int(self.now)

    def invite(self, label: str, uses: int, lasts: int = 200 * DAY) -> Invite:
        return self.mesh.invite(label, uses, self.wall + lasts, replace(grant(), ephemeral=True))

    def start_job(self, at: Peer, by: Node | None = None, token: Invite | None = None) -> Node:
        """A job joins on the side of a peer. It is admitted by that peer, or by another job."""
        label = f"job {len(self.jobs)}"
        job = self.mesh.joined(label, token or self.token, by or at.node, self.wall, self.wall, proven=False)
        self.jobs.append(job)
        self.resume_job(job, at)
        return job

    def resume_job(self, job: Node, at: Peer) -> None:
        self.living[job.key] = job, at
        record = job.record(self.wall - WALL, OwnRecord(job.label, lease_end=self.wall + EPHEMERAL_LEASE_SECONDS))
        at.receive([*job.certificates, record.raw])

    def end_job(self, job: Node, leaves: bool = False) -> None:
        _, peer = self.living.pop(job.key)
        if leaves:
            peer.receive([job.leave(self.wall - WALL + 1).raw])

    def run(self, seconds: float) -> None:
        for _ in range(int(seconds // STEP)):
            self._deliver()
            self.now += STEP
            for job, peer in list(self.living.values()):
                record = peer.store.replica.records.get(job.key)
                if record is None or record.lease_end < self.wall + 18 * HOUR:
                    self.resume_job(job, peer)
            for peer in self.peers:
                near = {other.node.key for other in self.peers if other.side == peer.side}
                near |= {key for key, (_, at) in self.living.items() if at.side == peer.side}
                dead = frozenset(peer.store.roster.members) - near
                hidden = dead - {other.node.key for other in self.peers}
                peer.tell(m.LivenessChanged(self.mesh.id, None, dead, hidden=hidden))
            self._deliver()
            self._compare_digests()

    def _compare_digests(self) -> None:
        """As heartbeats do."""
        for peer in self.peers:
            for other in self.peers:
                if other.side == peer.side and other.store.replica.digest.of() != peer.store.replica.digest.of():
                    peer.tell(m.DigestDiffers(self.mesh.id, other.node.key))
                    self._deliver()

    def _deliver(self) -> None:
        while self.queue:
            peer, message = self.queue.popleft()
            match message:
                case m.DocumentsLearned(_, documents, obsolete):
                    for digest in obsolete:
                        peer.disk.pop(digest, None)
                    peer.disk |= {document_hash(raw): raw for raw in documents}
                case m.RenewRecord(tally=tally) if tally is not None:
                    peer.sign_if_changed(tally=tally)
                case m.SendMember() | m.SendNonMember():
                    self._send(peer, [message.to], message.channel, message.payload)
                case m.Spread():
                    self._send(peer, message.to, message.channel, message.payload)

    def _send(self, sender: Peer, to: Iterable[bytes], channel: m.Channel, payload: bytes) -> None:
        receivers = set(to)
        for peer in self.peers:
            if peer.side == sender.side and receivers & {peer.node.key, x25519_public(peer.node.curve)}:
                self.sent_documents += payload[:1] == PayloadKind.DOCUMENTS.value
                curve = x25519_public(sender.node.curve)
                peer.tell(m.Received(self.mesh.id, channel, sender.node.key, curve, payload))

    def are_equal(self) -> bool:
        return len({peer.store.replica.digest.of() for peer in self.peers}) == 1
