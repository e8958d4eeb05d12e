"""Resolves conflicts over *claims*: the host part of this node's IPv4 address, and its mapped subnets (1:1 NAT).

If another member publishes the same claim, the newer claim yields (`smeg/model/addressing/seniority.py`). The *holder*
is the claimant to which the other members route. The first row that applies decides:

| If | This node |
|---|---|
| it is permanent, and all competitors are temporary members that joined after its claim | keeps the claim |
| its claim is tentative: just made, or made before it had all documents of the mesh | yields |
| it is temporary, and a competitor is permanent | yields once that one publishes an age, or after `YIELD_TIMEOUT` |
| it is permanent, and all competitors are temporary | keeps the claim |
| an equal competitor publishes a greater age for the claim, or the same age and has a lower key | yields |
| it is the holder | keeps the claim |
| another competitor is the holder, as it is until this node's age is published | yields after `YIELD_TIMEOUT` |
"""

from collections.abc import Collection, Container, Mapping

from msgspec import Struct

from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.model.addressing import seniority
from smeg.model.membership.members import Members
from smeg.model.membership.precedence import prefer_permanent, tenure_of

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
    earlier_members: Container[NodeKey] | None = None
    """The members at `since`, while the claim is tentative."""

    def refresh_published_age(self, age: int, competitor_age: int) -> None:
        """Publish `age` if no real age is published, or if the published one would wrongly lose to the competitor's."""
        has_no_real_age = self.published_age in (0, seniority.MAX_SECONDS)
        # A competitor that was offline has kept counting, while this node's published age stood still.
        is_overtaken = self.published_age <= competitor_age
        is_really_older = age > competitor_age + MARGIN
        if has_no_real_age or (is_overtaken and is_really_older):
            self.published_age = age

    def predates(self, nodes: Collection[NodeKey]) -> bool:
        """Whether all these nodes are known to have joined after the claim was made."""
        if self.earlier_members is None:
            return False
        return not any(node in self.earlier_members for node in nodes)

    def wait_for_yield(self, now: float) -> bool:
        """Start the timeout for a competitor to yield, unless it runs. Returns whether time is left."""
        if self.outranked_since is None:
            self.outranked_since = now
        return now < self.outranked_since + YIELD_TIMEOUT


class Conflict(Struct, frozen=True):
    claim: str  # Such as "number 7" or "range 10.9.0.0/24".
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
        self._claims[claim] = _Claim(since=None, configured_at=wall)

    def inherit(self, claim: str, members: Members, own_annexes: Mapping[str, Annex], wall: int, now: float) -> None:
        """Record a claim from this node's published annexes, unless it is known. An automatic claim is as
        old as the membership, by this host's clock. That age is known only for a node that joined with an invite."""
        if claim in self._claims:
            return
        certificate = members[self._own].certified
        joined_at = certificate.serial  # The serial number is normally the Unix time of the join.
        configured_at = seniority.configured_at(own_annexes, claim)
        if 0 < configured_at <= wall:
            age = wall - configured_at
        elif certificate.invite is not None and joined_at < wall:
            age = wall - joined_at
        else:
            age = UNKNOWN_AGE
        self._claims[claim] = _Claim(since=now - max(age, TENTATIVE_SECONDS), configured_at=configured_at)

    def set_claims(self, claims: Collection[str], is_synced: bool, now: float, members: Members | None = None) -> None:
        """Replace the set of current claims. `is_synced`: whether this node has all documents of the mesh."""
        self._claims = {claim: self._claims.get(claim) or _Claim(since=None) for claim in claims}
        for claim, state in self._claims.items():
            if state.since is None and is_synced:
                state.since = now
                state.earlier_members = members
            elif not self.is_tentative(claim, now):
                state.earlier_members = None

    def is_tentative(self, claim: str, now: float) -> bool:
        since = self._claims[claim].since
        return since is None or now - since < TENTATIVE_SECONDS

    def try_keep(
        self, conflict: Conflict, members: Members, annexes: Mapping[NodeKey, Mapping[str, Annex]], now: float
    ) -> bool:
        """Apply the table above, and update the claim's published age. Returns whether this node keeps the claim."""
        state = self._claims[conflict.claim]
        if not conflict.competitors:
            state.published_age = 0
            state.outranked_since = None
            return True

        # If any claimant is a permanent member, the temporary ones drop out.
        contenders = prefer_permanent([self._own, *conflict.competitors], lambda key: tenure_of(members[key]))
        is_first = contenders == [self._own] and state.predates(conflict.competitors)
        if state.since is None:
            return False
        if self.is_tentative(conflict.claim, now) and not is_first:
            return False

        other_contenders = [key for key in contenders if key != self._own]
        ages = {key: seniority.held_for(annexes[key], conflict.claim) for key in other_contenders}
        if self._own not in contenders:
            # A competitor without an age may be a newcomer, which is about to yield.
            state.published_age = 0
            return not any(ages.values()) and state.wait_for_yield(now)
        if not ages:
            # The competitors are temporary, and yield as soon as this node publishes an age.
            state.published_age = seniority.MAX_SECONDS
            state.outranked_since = None
            return True

        senior = max(sorted(ages), key=lambda key: ages[key])  # The lowest key wins a tie.
        state.refresh_published_age(int(now - state.since), ages[senior])
        is_younger = state.published_age < ages[senior]
        loses_tie = state.published_age == ages[senior] and senior < self._own
        if is_younger or loses_tie:
            return False

        if conflict.holder is None:
            state.outranked_since = None
            return True
        return state.wait_for_yield(now)

    def published_values(self) -> dict[str, int]:
        """The values to publish: the age of each contested claim, and the start of each configured claim."""
        starts: dict[str, int] = {}
        ages: dict[str, int] = {}
        for claim, state in self._claims.items():
            if state.configured_at:
                starts[seniority.start_time_key(claim)] = state.configured_at
            if state.published_age:
                ages[claim] = state.published_age
        return starts | ages

    def next_check(self) -> float | None:
        """When to call `try_keep` again, even if nothing changes."""
        times = (state.outranked_since for state in self._claims.values())
        return min((since + YIELD_TIMEOUT for since in times if since is not None), default=None)
