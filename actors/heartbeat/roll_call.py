"""Stores and encodes the answers to the roll call, a mesh-wide liveness check, and finds who has not answered.

Each round of the roll call is an *epoch*. Its answers are a bitmap over a sorted list of member keys, in which a
member's index is its *rank*. A hash (`tag`) identifies the list. Bitmaps are merged with OR, so answers may arrive in
any order and over any path. The list includes members whose certificates have expired: otherwise nodes with different
clocks would have different lists, and could not read each other's answers. `epochs.py` sends the bitmaps in `REFRESH`
payloads, which are encoded here because a bitmap has a meaning only together with its list.
"""

import struct
from collections.abc import Iterable, Iterator

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.errors import RemoteError
from smeg.model.membership.members import Ranks
from smeg.util.rate_limits import TokenBucket
from smeg.wire.payloads import PayloadKind, expect, pack

SILENT_EPOCHS = 3
"""A member that misses so many epochs in a row is pruned."""
ANSWER_WINDOW = 2.0
"""Seconds after an epoch was seen in which its answers may still come; at most two intervals."""
KEPT_EPOCHS = 6
KEPT_LISTS = 4
"""The number of member lists whose bitmaps can still be read, because other nodes may be a few changes behind."""
BATCH_TIME = 0.25
"""Seconds for which answers are collected before they are forwarded; at most an eighth of an interval."""
FAN_OUT = 2
"""Peers to which each batch of answers is forwarded."""
MAX_EPOCH = 2**62
MAX_JUMP = 2**32
"""Epochs that one message may skip. No honest node skips so many, and a malicious one cannot use up the numbers."""
EPOCH_BURST = 4
EPOCHS_PER_INTERVAL = 2
"""The burst and the rate of the token bucket for epochs that others start. An honest leader starts one per interval."""
MAX_BACKLOG = 64
"""Epochs that may be entered at once after this process was paused."""
MAX_FIRST_EPOCH = 2**40
"""The highest number that is accepted for the first epoch that a node learns of."""
TAG_BYTES = 8
_EPOCH = struct.Struct(">Q")
_HEAD = struct.Struct(">QB")
_BITMAP, _PRESENT, _ABSENT = 0, 1, 2
"""Forms of a set of ranks: a bitmap, or the ranks that are in it, or those that are not; the shortest is sent."""
_RANK_BYTES = 3


class _Epoch(Struct):
    seen_at: float
    answered: int
    """A bitmap by rank: the members whose answers this node has."""
    exempt: int = 0
    """A bitmap like `answered`: the members that had no time to answer, because they joined or came back later."""


class RollCall:
    """The answers to the last `KEPT_EPOCHS` epochs, which begin every `interval` seconds."""

    def __init__(self, own: NodeKey, interval: float) -> None:
        self._own = own
        self.interval = interval
        self.window = min(ANSWER_WINDOW, 2 * interval)
        self.batch_time = min(BATCH_TIME, interval / 8)
        self.epoch = 0
        self._checked_epoch = 0
        self.joined_epoch = 0
        """The epoch that was under way when this node joined the roll call, so that its answers may be older."""
        self._member_lists: list[Ranks] = [Ranks.of(())]
        """The current list, followed by earlier ones."""
        self._expected_members = Ranks.of(())
        self._expected_bits = 0
        """The members that have to answer, as a bitmap over the current list."""
        self._epochs: dict[int, _Epoch] = {}
        self._newest_readable = self._newest_unreadable = -1
        """The newest epochs for which answers came that refer to a known list of members, and to an unknown one."""
        self._epoch_limit = TokenBucket(EPOCHS_PER_INTERVAL / interval, EPOCH_BURST)

    @property
    def ranks(self) -> Ranks:
        return self._member_lists[0]

    def set_members(self, ranks: Ranks, members: Ranks) -> None:
        """Index bitmaps by the list `ranks`. Its subset `members` has to answer, a new member from the next epoch."""
        if ranks is self.ranks and members is self._expected_members:
            return
        if ranks is not self.ranks:
            self._switch_list(ranks)

        joined = [members.keys[rank] for rank in members.since(self._expected_members).added_ranks]
        self._expected_members = members
        if ranks is members:
            self._expected_bits = ranks.everybody
        else:
            self._expected_bits = ranks.since(members).translate(members.everybody)
        if self._epochs:
            self._exempt_so_far(ranks.bits(joined))

    def _switch_list(self, ranks: Ranks) -> None:
        moves = ranks.since(self.ranks)  # Maps the old ranks to the new ones.
        earlier_lists = [known for known in self._member_lists if known is not ranks]
        self._member_lists = [ranks, *earlier_lists][:KEPT_LISTS]
        for each in self._epochs.values():
            each.answered = moves.translate(each.answered)
            each.exempt = moves.translate(each.exempt)

    def exempt(self, key: NodeKey) -> None:
        """Exempt a member that is back from answering the epochs so far."""
        self._exempt_so_far(self.ranks.bits((key,)))

    def _exempt_so_far(self, bits: int) -> None:
        for each in self._epochs.values():
            each.exempt |= bits

    def try_admit(self, epoch: int, now: float) -> bool:
        """Whether to enter an epoch that another member has started. Takes a token from the rate limit."""
        return epoch > self.epoch and self._epoch_limit.take(now)

    def validate_epoch(self, epoch: int) -> None:
        """Raise `RemoteError` for an epoch that no honest member can be in."""
        limit = min(self.epoch + MAX_JUMP, MAX_EPOCH) if self.epoch else MAX_FIRST_EPOCH
        if epoch > limit:
            raise RemoteError("malformed", "the epoch is out of range")

    def enter(self, epoch: int, now: float, on_behalf_of: Iterable[NodeKey] = ()) -> None:
        """Answer a new epoch, also on behalf of other members."""
        if not self.epoch or epoch - self.epoch > SILENT_EPOCHS:
            self.joined_epoch = epoch
        self.epoch = epoch
        self._epochs[epoch] = _Epoch(seen_at=now, answered=self.ranks.bits((self._own, *on_behalf_of)))
        self._epochs = {number: each for number, each in self._epochs.items() if number > epoch - KEPT_EPOCHS}

    def discount_pause(self, seconds: float) -> None:
        """This process was paused for so long. The epochs and answers of that time are still unread."""
        self._epoch_limit.grant(EPOCHS_PER_INTERVAL * seconds / self.interval, MAX_BACKLOG)
        for each in self._epochs.values():
            each.seen_at += seconds
        if seconds > SILENT_EPOCHS * self.interval:
            self._checked_epoch = self.epoch

    def answered_after(self, key: NodeKey, epoch: int) -> bool:
        """Whether a member has answered any epoch later than this one."""
        rank = self.ranks.rank(key)
        if rank is None:
            return False
        later_answers = (each.answered for number, each in self._epochs.items() if number > epoch)
        return any(bits >> rank & 1 for bits in later_answers)

    def is_silent_since(self, key: NodeKey, epoch: int) -> bool:
        """Whether a member should have answered this epoch or a later one, and has not."""
        rank = self.ranks.rank(key)
        return rank is not None and bool(self._missing_since(epoch) >> rank & 1)

    def _missing_since(self, epoch: int) -> int:
        missing = self._expected_bits
        for number, each in self._epochs.items():
            if number >= epoch:
                missing &= ~(each.answered | each.exempt)
        return missing

    def missing_twice(self) -> int:
        """The bitmap of the members that have answered neither the newest epoch nor the one before it."""
        previous = self._epochs.get(self.epoch - 1)
        if previous is None:
            return 0
        newest = self._epochs[self.epoch]
        accounted_for = previous.answered | previous.exempt | newest.answered
        return self._expected_bits & ~accounted_for

    def were_answered(self, epochs: range) -> bool:
        """Whether this node has read the answers of other members to each of these epochs. The first message about an
        epoch has only early answers, so one about a later epoch must have followed."""
        if self._newest_readable <= epochs.start:
            return False
        others = ~self.ranks.bits((self._own,))
        for number in epochs:
            known = self._epochs.get(number)
            if known is None or not known.answered & others:
                return False
        return True

    def merge(self, tag: bytes, items: Iterable[bytes]) -> list[tuple[int, int]]:
        """Merge the answers in a message. Returns the new ones as (epoch, bitmap). Raises `RemoteError`."""
        new_answers: list[tuple[int, int]] = []
        for epoch, bits in self._decode(tag, items):
            if bits is None:
                self._newest_unreadable = max(self._newest_unreadable, epoch)
                continue
            self._newest_readable = max(self._newest_readable, epoch)
            new = bits & ~self._epochs[epoch].answered
            if new:
                self._epochs[epoch].answered |= new
                new_answers.append((epoch, new))
        return new_answers

    def is_incomplete(self, epoch: int, tag: bytes, items: Iterable[bytes]) -> bool:
        """Whether a message lacks this node's answer to `epoch`, or omits a member that is known to have answered.
        Of that epoch and the previous one, either answer is enough. Raises `RemoteError`."""
        known = 0  # The answers that this node has, as a bitmap.
        listed = 0  # Those in the message.
        listed_for_epoch = 0
        for number, bits in self._decode(tag, items):
            if bits is not None and number in (epoch - 1, epoch):
                known |= self._epochs[number].answered
                listed |= bits
                if number == epoch:
                    listed_for_epoch = bits

        has_own_answer = bool(listed_for_epoch & self.ranks.bits((self._own,)))
        omits_known_answer = bool(known & ~listed)
        return not has_own_answer or omits_known_answer

    def _decode(self, tag: bytes, items: Iterable[bytes]) -> Iterator[tuple[int, int | None]]:
        """The answers to the remembered epochs, as bitmaps. They are None if their list is unknown."""
        ranks = next((ranks for ranks in self._member_lists if ranks.tag == tag), None)
        for item in items:
            if len(item) < _HEAD.size:
                raise RemoteError("malformed", "the answers have no epoch")
            epoch, form = _HEAD.unpack_from(item)
            if epoch not in self._epochs:
                continue
            if ranks is None:
                yield epoch, None
                continue

            bits = _unpack_ranks(item[_HEAD.size :], form, ranks)
            if ranks is not self.ranks:  # The sender has an earlier list.
                bits = self.ranks.since(ranks).translate(bits)
            yield epoch, bits

    def add_answer(self, sender: NodeKey, epoch: int) -> list[tuple[int, int]]:
        """Count a member as having answered the epoch that it is in, whatever its list. Returns the same as `merge`."""
        rank = self.ranks.rank(sender)
        known = self._epochs.get(epoch)
        if rank is None or known is None:
            return []
        bit = 1 << rank
        if known.answered & bit:
            return []
        known.answered |= bit
        return [(epoch, bit)]

    def keys(self, bits: int) -> list[NodeKey]:
        return [self.ranks.keys[rank] for rank in ranks_in(bits)]

    def message(self, epochs: Iterable[int]) -> bytes:
        """The `REFRESH` payload with the answers to these epochs."""
        chosen = sorted(epoch for epoch in epochs if epoch in self._epochs)
        answers = [_pack_answers(epoch, self._epochs[epoch].answered, self.ranks) for epoch in chosen]
        return pack(PayloadKind.REFRESH, [_EPOCH.pack(self.epoch) + self.ranks.tag, *answers])

    def request(self) -> bytes:
        """The payload that asks for answers: it contains none."""
        return self.message(())

    def history(self) -> bytes:
        """The payload with all answers that are remembered."""
        return self.message(self._epochs)

    def answers_due_at(self) -> float:
        """When the answer window of the newest epoch ends."""
        return self._epochs[self.epoch].seen_at + self.window

    def next_check_at(self) -> float | None:
        """When the answer window of the oldest unchecked epoch ends."""
        if self._checked_epoch == self.epoch:
            return None
        unchecked = (each for epoch, each in self._epochs.items() if epoch > self._checked_epoch)
        return min(each.seen_at for each in unchecked) + self.window

    def take_epoch_to_check(self, now: float) -> int:
        """At `next_check_at` or later: the newest epoch whose answer window has ended."""
        self._checked_epoch = max(epoch for epoch, each in self._epochs.items() if now >= each.seen_at + self.window)
        return self._checked_epoch

    def silent(self, epoch: int) -> list[NodeKey]:
        """The members that have answered neither this epoch, nor the two before it, nor a later one. Empty unless
        this node saw all three as they began."""
        oldest = epoch - SILENT_EPOCHS + 1
        has_seen_all = all(number in self._epochs for number in range(oldest, epoch + 1))
        if not has_seen_all or not self._were_spaced_out(oldest, epoch):
            return []

        missing = self._missing_since(oldest)
        has_unreadable_answers = self._newest_unreadable >= oldest
        if has_unreadable_answers and self._has_outdated_list(answered=self._expected_bits & ~missing):
            return []
        return [key for key in self.keys(missing) if key != self._own]

    def _has_outdated_list(self, answered: int) -> bool:
        """Whether the newest answers, or those of most members, refer to a list that this node does not know."""
        is_minority = 2 * answered.bit_count() < len(self._expected_members)
        return self._newest_readable < self._newest_unreadable or is_minority

    def _were_spaced_out(self, oldest: int, newest: int) -> bool:
        """Whether at least half the usual time lay between the epochs. A node that returns sees several at once,
        and a malicious member may start them so fast that nobody can answer."""
        elapsed = self._epochs[newest].seen_at - self._epochs[oldest].seen_at
        usual = (newest - oldest) * self.interval
        return elapsed >= usual / 2


def read(items: list[bytes]) -> tuple[int, bytes, list[bytes]]:
    """The newest epoch, the tag of the list, and the answers in a payload. Raises `RemoteError`."""
    if not items or len(items) > KEPT_EPOCHS + 1:
        raise RemoteError("malformed", "the refresh has no epoch, or too many")
    (head,) = expect(items[:1], _EPOCH.size + TAG_BYTES)
    (epoch,) = _EPOCH.unpack_from(head)
    tag = head[_EPOCH.size :]
    return epoch, tag, items[1:]


def ranks_in(bits: int) -> list[int]:
    """The ranks whose bits are set, lowest first."""
    found: list[int] = []
    at = 0
    # By words: taking the lowest bit off a number of thousands of digits, again and again, is quadratic.
    while bits:
        word = bits & 0xFFFFFFFF
        while word:
            lowest = word & -word  # The lowest set bit.
            found.append(at + lowest.bit_length() - 1)
            word ^= lowest
        bits >>= 32
        at += 32
    return found


def _pack_answers(epoch: int, bits: int, ranks: Ranks) -> bytes:
    """Encode an epoch's answers in the shortest form. `ranks.size` is the length of a bitmap in bytes."""
    present = bits.bit_count()
    absent = len(ranks) - present
    if present * _RANK_BYTES < ranks.size:
        return _HEAD.pack(epoch, _PRESENT) + _pack_ranks(bits)
    if absent * _RANK_BYTES < ranks.size:
        return _HEAD.pack(epoch, _ABSENT) + _pack_ranks(~bits & ranks.everybody)
    return _HEAD.pack(epoch, _BITMAP) + bits.to_bytes(ranks.size, "little")


def _pack_ranks(bits: int) -> bytes:
    return b"".join(rank.to_bytes(_RANK_BYTES, "big") for rank in ranks_in(bits))


def _unpack_ranks(body: bytes, form: int, ranks: Ranks) -> int:
    if form == _BITMAP:
        if len(body) != ranks.size:
            raise RemoteError("malformed", "the bitmap has the wrong size")
        return int.from_bytes(body, "little") & ranks.everybody

    has_whole_ranks = len(body) % _RANK_BYTES == 0
    is_too_long = len(body) > ranks.size + _RANK_BYTES
    if form not in (_PRESENT, _ABSENT) or not has_whole_ranks or is_too_long:
        raise RemoteError("malformed", "the answers have an unknown form")

    bits = 0
    for at in range(0, len(body), _RANK_BYTES):
        rank = int.from_bytes(body[at : at + _RANK_BYTES], "big")
        if rank >= len(ranks):
            raise RemoteError("malformed", "the answer is from a node that is not in the list")
        bits |= 1 << rank
    if form == _ABSENT:
        bits = ~bits
    return bits & ranks.everybody
