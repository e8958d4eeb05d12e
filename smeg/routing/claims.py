"""Resolves conflicts over *claims*: the host number of this node's IPv4 address, and its mapped subnets (1:1 NAT).

If a competitor has published the same claim, the newer claim yields (`smeg/model/addressing/seniority.py`). The
*holder* is the node to which the other members route. The first row that applies decides:

| If | This node |
|---|---|
| its claim is tentative: just made, or made before it had all documents of the mesh | yields |
| a competitor publishes a greater age for the claim | yields |
| it is the holder | keeps the claim |
| the holder is of release 1.2, which never yields to a higher key | yields |
| another competitor is the holder, which happens only while a node runs release 1.2 | yields after `YIELD_TIMEOUT` |
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from msgspec import Struct

from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.model.addressing import seniority
from smeg.model.membership.members import Members

TENTATIVE_SECONDS = 3.0
"""How long a claim is tentative. An earlier claim that was still in transit has arrived by then."""
YIELD_TIMEOUT = 10.0
"""Seconds to wait for a competitor with a newer claim to yield."""
MARGIN = 5
"""Seconds by which the claim ages of two members may differ only because they were published at different times."""
UNKNOWN_AGE = 10**9
"""The age in seconds that is assumed for a claim from before the daemon's start, if it is unknown."""


class _Claim(Struct):
    since: float | None
    """When this node made the claim, in monotonic seconds; None until it has all documents."""
    published_age: int = 0
    """In seconds; 0 without a competitor."""
    outranked_since: float | None = None
    """Since when a competitor has been the holder."""
    configured_at: int = 0
    """When the user configured the claim, in seconds since 1970; 0 if the node chose it automatically."""


class Conflict(Struct, frozen=True):
    claim: str
    competitors: Collection[NodeKey]
    holder: NodeKey | None
    """The competitor that is the holder; None if none of them is."""


class OwnClaims:
    """The claims of the node `own` in one mesh."""

    def __init__(self, own: NodeKey) -> None:
        self._own = own
        self._claims: dict[str, _Claim] = {}

    def begin(self, claim: str, wall: int) -> None:
        """Record a user-configured claim with its start time, as it may be much newer than the membership."""
        self._claims[claim] = _Claim(None, configured_at=wall)

    def inherit(self, claim: str, members: Members, own: Mapping[str, Annex], wall: int, now: float) -> None:
        """Record a claim from this node's published annexes (`own`), unless it is known. An automatic claim is as
        old as the membership, by this host's clock. That age is known only for a node that joined with an invite."""
        if claim not in self._claims:
            certified = members[self._own].certified
            age = wall - certified.serial if certified.invite is not None else 0
            began = seniority.held_for(own, seniority.start_time_key(claim))
            if 0 < began <= wall:
                age = max(wall - began, 1)
            assumed_age = max(age, TENTATIVE_SECONDS) if age > 0 else UNKNOWN_AGE
            self._claims[claim] = _Claim(now - assumed_age, configured_at=began)

    def set_claims(self, claims: Collection[str], is_synced: bool, now: float) -> None:
        """Replace the set of current claims. `is_synced`: whether this node has all documents of the mesh."""
        self._claims = {claim: self._claims.get(claim) or _Claim(None) for claim in claims}
        for state in self._claims.values():
            if state.since is None and is_synced:
                state.since = now

    def is_tentative(self, claim: str, now: float) -> bool:
        since = self._claims[claim].since
        return since is None or now - since < TENTATIVE_SECONDS

    def try_keep(
        self, conflict: Conflict, members: Members, annexes: Mapping[NodeKey, Mapping[str, Annex]], now: float
    ) -> bool:
        """Apply the table above, and update the claim's published age. Returns whether this node keeps the claim."""
        state = self._claims[conflict.claim]
        if not conflict.competitors:
            state.published_age, state.outranked_since = 0, None
            return True
        if state.since is None or self.is_tentative(conflict.claim, now):
            return False
        age = int(now - state.since)
        # Ranks are (-age, key), so the oldest claim wins, and then the lowest key.
        best_rank = min((-seniority.held_for(annexes[key], conflict.claim), key) for key in conflict.competitors)
        competitor_age = -best_rank[0]
        # A competitor that was offline has kept counting, while this node's published age stood still.
        if not state.published_age or state.published_age <= competitor_age < age - MARGIN:
            state.published_age = age
        if best_rank < (-state.published_age, self._own):
            return False
        if conflict.holder is None:
            state.outranked_since = None
            return True
        if state.outranked_since is None:
            state.outranked_since = now
        return not seniority.ignores_seniority(members[conflict.holder]) and now < state.outranked_since + YIELD_TIMEOUT

    def published_values(self) -> dict[str, int]:
        """The values to publish: the age of each contested claim, and the start of each configured claim."""
        claims = self._claims.items()
        starts = {
            seniority.start_time_key(claim): state.configured_at for claim, state in claims if state.configured_at
        }
        return starts | {claim: state.published_age for claim, state in claims if state.published_age}

    def next_check(self) -> float | None:
        """When to call `try_keep` again, even if nothing changes."""
        times = (state.outranked_since for state in self._claims.values())
        return min((since + YIELD_TIMEOUT for since in times if since is not None), default=None)
