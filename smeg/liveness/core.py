"""The core of the Heartbeat actor. It passes messages and time to the parts that find out which members are alive.

- The refresh: `leader` decides when an epoch starts, and `epochs` spreads the answers. A member that misses three
  epochs in a row is pruned.
- The failure detector: `beat_schedule` sends heartbeats, `probes` pings the members whose heartbeats are missing, and
  `failure_detector` declares a member dead when enough of its observers suspect it.

Both write their results into `member_states`. `reports` passes these on to the other actors, together with the
ephemeral members that `hiding` hides.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from random import Random

from immutables import Map

from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.errors import Problem, RemoteError
from smeg.liveness.anti_entropy import EMPTY_ROOT, AntiEntropy
from smeg.liveness.beat import Beat
from smeg.liveness.beat_schedule import BeatSchedule
from smeg.liveness.detection import Detection
from smeg.liveness.dissemination import Dissemination
from smeg.liveness.epochs import Epochs
from smeg.liveness.failure_detector import FailureDetector
from smeg.liveness.hiding import Hiding
from smeg.liveness.isolation import SILENT_AFTER, Isolation
from smeg.liveness.leader import Leadership
from smeg.liveness.local_health import LocalHealth
from smeg.liveness.member_states import MemberStates
from smeg.liveness.probes import Probes
from smeg.liveness.recipients import Recipients
from smeg.liveness.refresh import SILENT_EPOCHS, Refresh
from smeg.liveness.reports import LivenessReports
from smeg.model.rings import NOBODY
from smeg.schedule import Schedule, Scheduled
from smeg.wire import PayloadKind, pack, unpack

__all__ = ["EMPTY_ROOT", "Heartbeat"]

UPDATE_EVERY = 0.05
"""Seconds between two updates of the recipients. When many members die at once, their deaths arrive one by one."""
UPDATE_PAUSE_PER_MEMBER = 0.0003
"""Further seconds between two such updates, for each watched member: see `Probes.pause`."""
STALL = 1.4
"""Seconds that a timer may be late. If it is later, this node has stalled: it was stopped, suspended or overloaded."""


class Heartbeat(Scheduled):
    """`dead_for`: see `Hiding`."""

    def __init__(
        self, mesh: str, own: NodeKey, detection: Detection, random: Random, dead_for: Mapping[bytes, float] = Map()
    ) -> None:
        self._own = own
        self._fast = detection.fast
        self._random = random
        self._states = states = MemberStates(detection.restart_grace)
        self._refresh = refresh = Refresh(own, detection.interval)
        self._probes = probes = Probes(own, detection.suspect_after, states)
        self._local_health = LocalHealth()
        self._isolation = isolation = Isolation(random)
        self._recipients = recipients = Recipients(mesh, own, states, isolation, probes)
        self._leadership = Leadership(own, refresh, states, isolation, recipients, random, detection.fast)
        self._hiding = Hiding(own, detection.hide_after, dead_for, refresh, states, recipients, random)
        self._epochs = Epochs(own, refresh, states, self._leadership, recipients, random)
        self._dissemination = Dissemination(own, refresh, states, recipients, self._epochs)
        self._detector = FailureDetector(own, states, probes, recipients, self._dissemination)
        self._beats = BeatSchedule(recipients)
        self._anti_entropy = AntiEntropy(states, probes, recipients, self._dissemination)
        self._reports = LivenessReports(mesh, states)
        self._inputs: tuple[object, ...] = ()
        """The members and their states at the last update of the recipients."""
        self._updated_at = -UPDATE_EVERY

    def begin(self, now: float) -> list[Message]:
        self._leadership.begin(now)
        self._epochs.begin(now)
        self._beats.begin(now, self._random.random())
        return []

    def handle(self, message: Message, now: float) -> list[Message]:
        match message:
            case m.Received() if message.sender is not None:
                try:
                    out = self._receive(message.sender, message.payload, now)
                    return out + self._hiding.ask(message.sender, now) + self._reports.member_heard(now)
                except RemoteError:
                    return []
            case m.BeatsReceived(mesh, payload, senders):
                each = (m.Received(mesh, m.Channel.HEARTBEAT, sender, b"", payload) for sender in senders)
                return [sent for received in each for sent in self.handle(received, now)]
            case m.MembersChanged():
                self._set_members(message, now)
                return [] if message.arrival.is_awaited else self._hiding.documents_complete(now)
            case m.LinesMeasured():
                self._probes.slack.learn(message.members, message.least)
            case m.DigestChanged():
                self._anti_entropy.set_root(message.root, now)
            case m.HostProbeAnswered():
                self._probes.host_answered(message.member, now)
            case m.LinkRefused() if self._fast:
                return self._detector.connection_refused(message.member, now)
            case m.LinkSilent() if self._fast:
                return self._detector.host_unreachable(message.member, now)
            case m.Restarting() if self._fast:
                return self._detector.announce_restart()
        return []

    def settle(self, now: float) -> Iterable[Message]:
        self._excuse_own_stall(now)
        return super().settle(now)

    def problems(self) -> Iterable[Problem]:
        problem = self._dissemination.alarm.problem
        return () if problem is None else (problem,)

    # Messages from other members.

    def _receive(self, sender: NodeKey, payload: bytes, now: float) -> list[Message]:
        """Raises `RemoteError`."""
        if payload[:1] == PayloadKind.BEAT.value:
            return self._receive_beat(sender, Beat.unpack(payload), now) if self._fast else []
        kind, items = unpack(payload)
        match kind:
            case PayloadKind.REFRESH:
                return self._epochs.receive(sender, items, now)
            case PayloadKind.STATE_UPDATES:
                return self._dissemination.receive(sender, items, now)
            case PayloadKind.LONG_DEAD:
                return self._hiding.receive(sender, items, now)
            case PayloadKind.SUSPECT if self._fast:
                return self._detector.receive_suspicion(sender, items, now)
            case PayloadKind.MISSED:
                self._detector.receive_missed(sender, items, now)
                return []
            case PayloadKind.PING:
                self._isolation.add_contact(sender)
                return [self._recipients.send(sender, pack(PayloadKind.PONG, []))]
            case PayloadKind.PONG:
                self._local_health.pong_received(now)
                self._detector.receive_pong(sender, now)
                self._isolation.add_contact(sender)
                return []
        raise RemoteError("malformed", f"{kind.name} is not a message about liveness")

    def _receive_beat(self, sender: NodeKey, beat: Beat, now: float) -> list[Message]:
        self._refresh.check(beat.epoch)
        out = self._epochs.enter_if_new(beat.epoch, now)
        if sender in self._states.offline:
            out += self._dissemination.ask_to_refute(sender, now)
        self._detector.receive_beat(sender, beat.stall, now)
        out += self._anti_entropy.compare(sender, beat, now)
        is_metered = self._recipients.is_metered_client(sender)
        if is_metered and beat.states != self._states.digest:
            # A metered client gets no answers to epochs otherwise, and so would not learn that a member is back.
            out.append(self._epochs.send_history(sender))
        if is_metered or self._recipients.is_lost_client(sender):
            # These clients get no regular heartbeats from this node. The reply brings them the current epoch.
            out.append(self._recipients.send(sender, self._own_beat(now)))
        return out

    # Members.

    def _set_members(self, message: m.MembersChanged, now: float) -> None:
        before, members = self._recipients.members, message.with_hidden
        ranks = members.ranks
        old, new = before.get(self._own), members.get(self._own)
        if old is not None and new is not None and old.record.gossip != new.record.gossip:
            self._probes.grant_grace_to_clients(before, now)
        self._recipients.set_members(members)
        # Answers to epochs refer to a list on which all members agree, and older releases keep the forgotten.
        forgotten = () if members.all_support_forgetting else message.forgotten
        self._states.set_forgotten(forgotten)
        self._refresh.set_members(ranks.change([*message.expired, *forgotten], ()), ranks)
        if ranks is before.ranks:
            return
        moves = ranks.since(before.ranks)
        for key in [before.ranks.keys[rank] for rank in moves.gone]:
            self._states.forget(key)
            self._dissemination.forget(key)
            self._isolation.forget(key)
            self._recipients.forget(key)
        if before:
            self._probes.grant_grace([ranks.keys[rank] for rank in moves.come], now)
        else:
            self._probes.grant_grace_to_all(now, self._recipients.is_peer)
        self._leadership.members_changed(now)

    def _update_recipients(self, schedule: Schedule) -> list[Message]:
        """If the members or their states have changed, work out the recipients again and report the change."""
        now = schedule.now
        members = self._recipients.members
        silent_peers = NOBODY if self._recipients.is_peer else self._probes.timed_out
        inputs = (members.ranks, members.rings, members.metered, silent_peers, self._states.version)
        if inputs == self._inputs:
            return self._report_liveness(silent_peers, now) if self._hiding.is_update_due(schedule) else []
        only_states_changed = inputs[:-1] == self._inputs[:-1]
        pause = self._probes.pause(UPDATE_PAUSE_PER_MEMBER) + (UPDATE_EVERY if only_states_changed else 0.0)
        if not schedule.is_due(self._updated_at + pause):
            return []
        self._inputs = inputs
        self._updated_at = now
        detection_times = self._reports.detection_times(self._probes.watched, now)
        neighbours, observers = self._recipients.neighbours, self._recipients.observers
        self._detector.update(now)
        self._recipients.update()
        if self._recipients.is_metered and self._recipients.observers != observers:
            self._beats.next_at = now
        self._anti_entropy.update()
        self._dissemination.update(now)
        self._leadership.update(now)
        new_neighbours = [key for key in self._recipients.neighbours if key not in neighbours] if neighbours else []
        return [
            *self._dissemination.send_recent(new_neighbours, now),
            *([m.Watched(self._recipients.mesh, self._detector.connections)] if self._fast else []),
            *self._report_liveness(silent_peers, now),
            *detection_times,
        ]

    def _report_liveness(self, silent_peers: frozenset[NodeKey], now: float) -> list[Message]:
        self._hiding.update(now)
        return self._reports.liveness(self._leadership.leader, silent_peers, self._hiding.hidden)

    # Time.

    def _excuse_own_stall(self, now: float) -> None:
        """If this node has stalled, do not count that time as silence of others. Their messages wait to be read."""
        late = now - self._deadline if self._deadline is not None else 0.0
        if late > min(STALL, SILENT_EPOCHS * self._refresh.interval):
            self._refresh.stalled(late)
            self._leadership.stalled(late, now)
        if late > STALL:
            self._detector.stalled(now)
            self._beats.stalled(late, now)

    def _is_cut_off(self, now: float) -> bool:
        """Whether the silence of others may be the fault of this peer's own link."""
        return self._recipients.is_peer and not self._local_health.works(now)

    def act(self, schedule: Schedule) -> list[Message]:
        """Do everything that is due."""
        out: list[Message] = []
        if self._fast:
            out += self._send_beats(schedule)
            out += self._detector.act(schedule, self._is_cut_off(schedule.now))
            out += self._search_for_contacts(schedule)
        out += self._epochs.act(schedule, self._hiding.hidden)
        out += self._hiding.dial(schedule)
        self._states.expire(schedule)
        out += self._dissemination.act(schedule)
        probes = self._probes
        are_silent = not self._recipients.is_peer and 0 < len(probes.watched) == len(probes.timed_out)
        out += self._reports.silence(are_silent, schedule)
        return out + self._update_recipients(schedule)

    def _own_beat(self, now: float) -> bytes:
        beat = Beat(self._refresh.epoch, self._anti_entropy.root, self._states.digest, self._beats.longest_stall(now))
        return beat.pack(PayloadKind.BEAT.value)

    def _send_beats(self, schedule: Schedule) -> list[Message]:
        now = schedule.now
        self._beats.follow(self._refresh.epoch, now)
        if not self._beats.is_due(schedule):
            second_half = self._beats.second_half(schedule)
            return self._recipients.send_all(second_half, self._own_beat(now)) if second_half else []
        first_half = self._beats.first_half((self._anti_entropy.root, self._states.digest), now)
        is_member = self._own in self._recipients.members
        out = self._recipients.send_all(first_half, self._own_beat(now)) if is_member else []
        self._isolation.update(self._probes.silent_share(now, SILENT_AFTER), now)
        return out + self._anti_entropy.report(now)

    def _search_for_contacts(self, schedule: Schedule) -> list[Message]:
        pinged = self._isolation.to_ping(self._recipients.members.rings.peers, schedule, self._hiding.hidden)
        others = [key for key in pinged if key != self._own]
        return self._recipients.send_all(others, pack(PayloadKind.PING, [])) if others else []
