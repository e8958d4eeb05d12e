"""Decides whether this node keeps its IPv4 number, or the range of a share, if another member has published the same.

The later one gives way (`smeg/model/addressing/seniority.py`). The first row that applies decides:

| If | This node |
|---|---|
| it has only just taken the claim, or before it had all documents of the mesh | gives way |
| a rival says that it has had the claim for longer | gives way |
| the members count it as the holder | keeps the claim |
| they count a rival of release 3, which never gives way to a higher key | gives way |
| they count another rival, which happens only while somebody runs release 3 | gives way after `YIELD_TIMEOUT` |
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from msgspec import Struct

from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.model.addressing import seniority
from smeg.model.membership.members import Members

TENTATIVE_SECONDS = 3.0
"""Seconds for which a claim is new. An earlier claim that was on its way has arrived by then."""
YIELD_TIMEOUT = 10.0
"""Seconds that a later rival has to give way."""
MARGIN = 5
"""Seconds by which the durations of two members may differ only because they were published at different times."""
UNKNOWN_AGE = 10**9
"""Seconds for a claim from before the start whose age is unknown."""


class _Claim(Struct):
    since: float | None
    """When this node took it; None until the node has all documents."""
    seconds: int = 0
    """The duration that this node publishes; 0 without a rival."""
    outranked_since: float | None = None
    """Since when the members count a rival as the holder."""
    began: int = 0
    """When the user chose it, in seconds since 1970; 0 if the node has drawn it."""


class Conflict(Struct, frozen=True):
    claim: str
    competitors: Collection[NodeKey]
    holder: NodeKey | None
    """The rival that the members count as the holder; None if they count none of the rivals."""


class OwnClaims:
    """The claims of the node `own` in one mesh."""

    def __init__(self, own: NodeKey) -> None:
        self._own = own
        self._claims: dict[str, _Claim] = {}

    def begin(self, claim: str, wall: int) -> None:
        """Note a claim that the user has chosen. It may be much younger than the membership, so its start is kept."""
        self._claims[claim] = _Claim(None, began=wall)

    def inherit(self, claim: str, members: Members, own: Mapping[str, Annex], wall: int, now: float) -> None:
        """Note a claim that is published in the annexes `own`. If it is from before the start and was not chosen, it is
        taken to be as old as the membership, by this host's clock. A certificate from an admin does not say when that
        began."""
        if claim not in self._claims:
            certified = members[self._own].certified
            age = wall - certified.serial if certified.invite is not None else 0
            began = seniority.held_for(own, seniority.start_of(claim))
            if 0 < began <= wall:
                age = max(wall - began, 1)
            self._claims[claim] = _Claim(now - (max(age, TENTATIVE_SECONDS) if age > 0 else UNKNOWN_AGE), began=began)

    def hold(self, claims: Collection[str], knows_all: bool, now: float) -> None:
        """Set all claims that this node has now. `knows_all`: whether it has all documents of the mesh."""
        self._claims = {claim: self._claims.get(claim) or _Claim(None) for claim in claims}
        for held in self._claims.values():
            if held.since is None and knows_all:
                held.since = now

    def is_tentative(self, claim: str, now: float) -> bool:
        since = self._claims[claim].since
        return since is None or now - since < TENTATIVE_SECONDS

    def try_keep(
        self, conflict: Conflict, members: Members, annexes: Mapping[NodeKey, Mapping[str, Annex]], now: float
    ) -> bool:
        held = self._claims[conflict.claim]
        if not conflict.competitors:
            held.seconds, held.outranked_since = 0, None
            return True
        if held.since is None or self.is_tentative(conflict.claim, now):
            return False
        age = int(now - held.since)
        longest, first = min((-seniority.held_for(annexes[key], conflict.claim), key) for key in conflict.competitors)
        # A rival that was off has counted on, while the duration of this node stood still in its annex.
        if not held.seconds or held.seconds <= -longest < age - MARGIN:
            held.seconds = age
        if (longest, first) < (-held.seconds, self._own):
            return False
        if conflict.holder is None:
            held.outranked_since = None
            return True
        if held.outranked_since is None:
            held.outranked_since = now
        return not seniority.ignores_seniority(members[conflict.holder]) and now < held.outranked_since + YIELD_TIMEOUT

    def contested(self) -> dict[str, int]:
        """The seconds to publish, by claim, and the start of each chosen claim."""
        starts = {seniority.start_of(claim): held.began for claim, held in self._claims.items() if held.began}
        return starts | {claim: held.seconds for claim, held in self._claims.items() if held.seconds}

    def next_check(self) -> float | None:
        """When to call `try_keep` again, even if nothing changes."""
        times = (held.outranked_since for held in self._claims.values())
        return min((since + YIELD_TIMEOUT for since in times if since is not None), default=None)
