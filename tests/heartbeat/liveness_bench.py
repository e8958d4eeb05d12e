"""Test benches for the cores of liveness: a single core that a test feeds by hand, and a simulated network of cores.

The network delays and loses messages. Time is virtual and randomness comes from a seed, so every run repeats exactly.
Nothing here checks anything.
"""

import struct
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import cache
from hashlib import blake2b
from heapq import heappop, heappush
from itertools import count
from random import Random

from actors.heartbeat.core import UPDATE_EVERY, Heartbeat
from actors.heartbeat.detection import DetectionConfig
from actors.heartbeat.roll_call import RollCall
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.membership.members import Members, Ranks
from smeg.wire.payloads import PayloadKind, pack
from tests.helpers.builders import MadeMesh, NodeStore, grant

MESH = MadeMesh("heartbeat")
HB = 5.0
FAST = DetectionConfig(HB)
"""With heartbeats."""
SLOW = DetectionConfig(HB, fast=False)
"""Without heartbeats: the refresh alone finds dead members."""


@cache
def members(peers: int, clients: int = 0) -> Members:
    store = NodeStore(MESH.id)
    for number in range(peers):
        store.take(MESH.founder(f"peer {number}").documents())
    for number in range(clients):
        store.take(MESH.founder(f"client {number}", given=grant(Role.CLIENT)).documents())
    return Members.of(store.members)


EVERYBODY = members(6, 1)
PEERS = [key for key, member in EVERYBODY.items() if member.role is Role.PEER]
CLIENT = next(key for key, member in EVERYBODY.items() if member.role is Role.CLIENT)
FIRST, SECOND, THIRD, *_, LAST = PEERS


def only(*keys: NodeKey) -> Members:
    return Members.of({key: EVERYBODY[key] for key in keys})


def all_but(*silent: NodeKey) -> list[NodeKey]:
    return [key for key in EVERYBODY if key not in silent]


def changed(known: Mapping[NodeKey, Member], expired: Iterable[NodeKey] = ()) -> m.MembersChanged:
    """`expired`: the known members whose certificates have expired."""
    everybody = known if isinstance(known, Members) else Members.of(known)
    members = everybody.change(dict.fromkeys(expired))
    return m.MembersChanged(MESH.id, members, expired=frozenset(expired))


def tag_of(keys: Iterable[NodeKey]) -> bytes:
    return blake2b(b"".join(sorted(keys)), digest_size=8).digest()


def refresh(epoch: int, answers: Mapping[int, Iterable[NodeKey]], keys: Iterable[NodeKey] = EVERYBODY) -> bytes:
    """A refresh message from a node whose member list is `keys`. `answers`: the members that answered each epoch."""
    ranked = sorted(keys)
    size = (len(ranked) + 7) // 8
    items = [struct.pack(">Q", epoch) + tag_of(ranked)]
    for answered, who in answers.items():
        bits = sum(1 << ranked.index(key) for key in who)
        items.append(struct.pack(">QB", answered, 0) + bits.to_bytes(size, "little"))
    return pack(PayloadKind.REFRESH, items)


def ranks(size: int) -> Ranks:
    return Ranks.of(tuple(NodeKey(number.to_bytes(2, "big") * 16) for number in range(size)))


def refresh_of(known: Ranks, answered: Iterable[int] = (), epoch: int = 7, own: NodeKey | None = None) -> RollCall:
    """The refresh of a node that has heard the answers of these ranks."""
    made = RollCall(own or NodeKey(b"nobody".ljust(32)), HB)
    made.set_members(known, known)
    made.enter(epoch, 0.0)
    for rank in answered:
        made.add_answer(known.keys[rank], epoch)
    return made


class OneCore:
    """The core of the node `own`, and the messages that it has sent."""

    def __init__(
        self,
        own: NodeKey,
        known: Mapping[NodeKey, Member] = EVERYBODY,
        detection: DetectionConfig = SLOW,
        seed: int = 1,
    ) -> None:
        self.core = Heartbeat(MESH.id, own, detection, Random(seed))
        self.now = 100.0
        self.emitted: list[object] = []
        self.liveness: m.LivenessChanged | None = None
        self.catch_up: m.CatchUp | None = None
        """The question that the Gossip actor has not answered yet."""
        self.is_gossip_late = False
        self._take(self.core.begin(self.now))
        self.deliver(changed(known))

    def _take(self, out: Iterable[object]) -> None:
        for message in out:
            self.emitted.append(message)
            if isinstance(message, m.LivenessChanged):
                self.liveness = message
            elif isinstance(message, m.CatchUp):
                self.catch_up = message

    def deliver(self, *messages: object) -> None:
        """Deliver these messages together, as an actor does with everything in its inbox."""
        for message in messages:
            self._take(self.core.handle(message, self.now))
        self._take(self.core.settle(self.now))
        if self.catch_up is not None and not self.is_gossip_late:
            self.answer_catch_up()

    def answer_catch_up(self, heard: Mapping[NodeKey, float] = {}) -> None:
        asked, self.catch_up = self.catch_up, None
        self.deliver(m.CaughtUp(MESH.id, asked.asked_at, heard))

    def receive(self, payload: bytes, sender: NodeKey = FIRST) -> None:
        self.deliver(received(sender, payload))

    def pass_time(self, seconds: float) -> None:
        """Wake the core at each of its deadlines, as an actor does."""
        end, rings = self.now + seconds, 0
        while (due := self.core.next_deadline()) is not None and due <= end:
            rings += 1
            assert rings < 10_000, "a deadline stays in the past"
            self.now = max(self.now, due)
            self.deliver(m.Tick())
        self.now = end

    @property
    def pruned(self) -> frozenset[NodeKey]:
        return self._view().pruned

    @property
    def down(self) -> frozenset[NodeKey]:
        return self._view().down

    @property
    def timed_out_peers(self) -> frozenset[NodeKey]:
        return self._view().timed_out_peers

    @property
    def leader(self) -> NodeKey | None:
        return self._view().leader

    def _view(self) -> m.LivenessChanged:
        """The node's current view of the members. If a change is not worked out yet, time passes until it is."""
        due = self.core.next_deadline()
        if due is not None and due <= self.now + UPDATE_EVERY:
            self.pass_time(UPDATE_EVERY)
        assert self.liveness is not None
        return self.liveness

    @property
    def epochs(self) -> list[int]:
        return [message.epoch for message in self.emitted if isinstance(message, m.EpochSeen)]

    def sent(self, kind: PayloadKind | None = None) -> list[tuple[NodeKey, bytes]]:
        """Pairs of receiver and payload."""
        return [(to, payload) for to, payload in sent(self.emitted) if kind is None or payload[:1] == kind.value]

    def sent_to(self) -> set[NodeKey]:
        return {to for to, _ in self.sent()}


def received(sender: NodeKey, payload: bytes) -> m.Received:
    return m.Received(MESH.id, m.Channel.HEARTBEAT, sender, b"", payload)


def sent(messages: Iterable[object]) -> Iterator[tuple[NodeKey, bytes]]:
    for message in messages:
        if isinstance(message, m.SendMember):
            yield message.to, message.payload
        elif isinstance(message, m.Spread):
            for to in message.to:
                yield to, message.payload


def run_epochs(node: OneCore, epochs: Iterable[int], *silent: NodeKey) -> None:
    """These epochs arrive, one interval apart, and all members but the silent ones answer each."""
    for epoch in epochs:
        node.receive(refresh(epoch, {epoch: all_but(*silent)}))
        node.pass_time(HB)


class Bench:
    """Many cores in a simulated network. The latency is lognormal with this median in seconds. `loss` is the share of
    messages that are dropped."""

    def __init__(
        self,
        known: Members,
        detection: DetectionConfig | None = None,
        seed: int = 1,
        loss: float = 0.0,
        latency: float = 0.04,
        late: Collection[NodeKey] = (),
    ) -> None:
        """`late`: members whose daemons do not run until `start` is called."""
        self.known = known
        self.now = 0.0
        self.random = Random(seed)
        self.loss = loss
        self.latency = latency
        self.dead: set[NodeKey] = set()
        self.hosts: set[NodeKey] = set()
        """Clients whose hosts answer through their tunnels, even while their daemons are dead."""
        self.thought_dead: dict[tuple[NodeKey, NodeKey], float] = {}
        """Pairs of observer and subject, and when the observer first thought the subject dead."""
        self.sent: dict[bytes, int] = {}
        """The number of messages sent, by their kind."""
        self.sent_by: Counter[tuple[NodeKey, bytes]] = Counter()
        """The number of messages sent, by their sender and kind."""
        self.sent_to: Counter[NodeKey] = Counter()
        """The number of messages sent to each member, whether they arrive or not."""
        self.delivered: list[tuple[float, NodeKey, bytes]] = []
        """Time, receiver and payload of every delivered message except heartbeats."""
        self._make: Callable[[NodeKey], Heartbeat] = lambda key: Heartbeat(
            MESH.id, key, detection or DetectionConfig(), Random(self.random.random())
        )
        self._cut: Callable[[NodeKey, NodeKey], bool] = lambda one, other: False
        self.lost: dict[tuple[NodeKey, NodeKey], tuple[PayloadKind, ...]] = {}
        """The kinds that never arrive, by sender and receiver."""
        self._asleep: dict[NodeKey, float] = {}
        self._dialled: set[tuple[NodeKey, NodeKey]] = set()
        """Pairs of members of which the first has sent the second a message. A client can be reached only by members
        that it has contacted."""
        self._events: list[tuple[float, int, NodeKey, object]] = []
        self._numbers = count()
        self._armed: dict[NodeKey, float | None] = {}
        self._watched: dict[NodeKey, tuple[NodeKey, ...]] = {}
        self.cores: dict[NodeKey, Heartbeat] = {}
        self.views: dict[NodeKey, m.LivenessChanged] = {}
        for key in known:
            if key not in late:
                self.start(key)

    # Actions of a test.

    def start(self, key: NodeKey, known: Members | None = None) -> None:
        """Start or restart a daemon. It remembers nothing but the members."""
        self.dead.discard(key)
        self._armed.pop(key, None)
        core = self.cores[key] = self._make(key)
        self._take(key, core.begin(self.now))
        self.deliver(key, changed(self.known if known is None else known))

    def kill(self, *keys: NodeKey) -> None:
        """The whole host dies: nothing answers any more."""
        self.dead.update(keys)

    def refuse(self, key: NodeKey, after: float = 0.1) -> None:
        """The daemon dies, and its host refuses connections from all members that watch it."""
        self.dead.add(key)
        for observer, watched in self._watched.items():
            if key in watched and observer not in self.dead:
                self._at(self.now + after, observer, m.LinkRefused(MESH.id, key))

    def unplug(self, key: NodeKey) -> None:
        """The host of a dead daemon falls silent too, and the members that watch it notice."""
        for observer, watched in self._watched.items():
            if key in watched and observer not in self.dead:
                self._at(self.now + 0.1, observer, m.LinkSilent(MESH.id, key))

    def partition(self, side: Iterable[NodeKey]) -> None:
        """Drop all messages between these members and the others."""
        those = set(side)
        self._cut = lambda one, other: (one in those) != (other in those)

    def sever(self, one: NodeKey, other: NodeKey) -> None:
        """Drop all messages between these two members."""
        self._cut = lambda sender, receiver: {sender, receiver} == {one, other}

    def cut_off(self, *keys: NodeKey) -> None:
        """Drop all messages to and from these members."""
        self._cut = lambda one, other: one in keys or other in keys

    def heal(self) -> None:
        self._cut = lambda one, other: False

    def stop(self, key: NodeKey, seconds: float) -> None:
        """The process of this node stands still. Messages that arrive meanwhile wait."""
        self._asleep[key] = self.now + seconds

    def deliver(self, key: NodeKey, message: object) -> None:
        core = self.cores[key]
        self._take(key, core.handle(message, self.now))
        self._take(key, core.settle(self.now))
        due = core.next_deadline()
        armed = self._armed.get(key)
        if due is not None and (armed is None or due < armed or armed <= self.now):
            self._armed[key] = max(due, self.now)
            self._at(max(due, self.now), key, m.Tick())

    def run(self, seconds: float, until: Callable[[], bool] | None = None) -> bool:
        """Let time pass. Returns whether `until` became true, which is checked every tenth of a second."""
        end, look = self.now + seconds, self.now
        while self._events and self._events[0][0] <= end:
            at = self._events[0][0]
            if until is not None and at >= look:
                if until():
                    return True
                look = at + 0.1
            at, _, key, message = heappop(self._events)
            self.now = max(self.now, at)
            if key in self.dead:
                continue
            if self._asleep.get(key, 0.0) > self.now:
                self._at(self._asleep[key], key, message)
                continue
            if isinstance(message, m.Tick) and (self._armed.get(key) or at) > at:
                continue
            if isinstance(message, m.Received) and message.payload[:1] != PayloadKind.BEAT.value:
                self.delivered.append((self.now, key, message.payload))
            if isinstance(message, m.Tick):
                self._armed[key] = None
            self.deliver(key, message)
        self.now = end
        return until is not None and until()

    # Observations of a test.

    @property
    def living(self) -> list[NodeKey]:
        return [key for key in self.cores if key not in self.dead]

    def silent(self, observer: NodeKey) -> frozenset[NodeKey]:
        return self.views[observer].offline

    def agree(self, *silent: NodeKey) -> bool:
        """Whether all live members think exactly these members dead."""
        return all(self.silent(key) == frozenset(silent) for key in self.living)

    def false_deaths(self) -> set[NodeKey]:
        """The live members that somebody has ever thought dead."""
        return {subject for _, subject in self.thought_dead if subject not in self.dead}

    # The network.

    def _at(self, when: float, key: NodeKey, message: object) -> None:
        heappush(self._events, (when, next(self._numbers), key, message))

    def _take(self, key: NodeKey, out: Iterable[object]) -> None:
        messages = list(out)
        for message in messages:
            if isinstance(message, m.LivenessChanged):
                self.views[key] = message
                for subject in message.offline:
                    self.thought_dead.setdefault((key, subject), self.now)
            elif isinstance(message, m.CatchUp):
                self._at(self.now, key, m.CaughtUp(MESH.id, message.asked_at, {}))
            elif isinstance(message, m.MonitoredMembers):
                self._watched[key] = message.members
            elif isinstance(message, m.HostProbeNeeded) and message.member in self.hosts:
                self._at(self.now + 0.2, key, m.HostProbeAnswered(MESH.id, message.member))
        for to, payload in sent(messages):
            self.sent[payload[:1]] = self.sent.get(payload[:1], 0) + 1
            self.sent_to[to] += 1
            self.sent_by[key, payload[:1]] += 1
            self._dialled.add((key, to))
            if payload[:1] in self.lost.get((key, to), ()):
                continue
            if to not in self.cores or self._cut(key, to) or self.random.random() < self.loss:
                continue
            if (to, key) not in self._dialled and not self.known.rings.is_peer(to):
                continue
            self._at(self.now + self.latency * self.random.lognormvariate(0, 0.5), to, received(key, payload))
