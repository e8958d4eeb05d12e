"""One observer among thirty peers, driven by hand: a test decides which members are silent, and sees which ones the
observer suspects. Nothing here checks anything.
"""

from collections.abc import Iterable

from actors.heartbeat.detection import DetectionConfig
from actors.heartbeat.member_states import MemberState, StateUpdate
from smeg.documents.keys import NodeKey
from smeg.model.membership.rings import RINGS
from smeg.model.timeouts import NEWCOMER_GRACE
from smeg.wire.heartbeat import HeartbeatMessage
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.heartbeat.liveness_bench import OneCore, members, received

TIMEOUT = 3.0
KNOWN = members(30)
OWN = next(key for key in KNOWN if len(KNOWN.rings.subjects(key)) == RINGS and key != KNOWN.rings.peers[0])
SUBJECT = next(
    key
    for key in KNOWN.rings.subjects(OWN)
    if len(KNOWN.rings.observers(key)) == RINGS and OWN in KNOWN.rings.observers(key)[:2]
)
"""`OWN` is one of its primary observers."""
OTHERS = [key for key in KNOWN.rings.observers(SUBJECT) if key != OWN]
"""The seven other observers of `SUBJECT`."""
UNWATCHED = next(key for key in KNOWN if key not in {OWN, *KNOWN.rings.subjects(OWN)})
STEP = 0.25
"""Seconds between two heartbeats of a member."""


class Observer(OneCore):
    """The core of `OWN`, after the grace period of all members. The refresh is too slow to matter."""

    def __init__(self) -> None:
        super().__init__(OWN, KNOWN, DetectionConfig(interval=1000.0))
        self.dead: set[NodeKey] = set()
        self.suspected: list[tuple[float, NodeKey]] = []
        """When each suspicion was sent, and against whom."""
        self.run(NEWCOMER_GRACE)

    def die(self, dead: Iterable[NodeKey]) -> None:
        for key in dead:
            self.dead.add(key)
            self.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(key, 0, 0, MemberState.DEAD).raw]), UNWATCHED)

    def run(self, seconds: float, *silent: NodeKey, lag: float = 0.0) -> None:
        """All live watched members but the silent ones send heartbeats, and answer pings."""
        beat = HeartbeatMessage(0, bytes(8), 0, lag).pack(PayloadKind.BEAT.value)
        for _ in range(round(seconds / STEP)):
            self.emitted.clear()
            self.pass_time(STEP)
            pinged = {to for to, _ in self.sent(PayloadKind.PING)}
            living = [key for key in KNOWN.rings.subjects(OWN, self.dead) if key not in silent]
            pongs = [received(key, pack(PayloadKind.PONG, [])) for key in living if key in pinged]
            self.deliver(*pongs, *(received(key, beat) for key in living))
            against = {NodeKey(unpack(payload)[1][0]) for _, payload in self.sent(PayloadKind.SUSPECT)}
            self.suspected += [(self.now, key) for key in against]

    def suspected_by(self, *observers: NodeKey, state: MemberState = MemberState.DEAD) -> None:
        for observer in observers:
            self.receive(pack(PayloadKind.SUSPECT, [SUBJECT, bytes([state])]), observer)
