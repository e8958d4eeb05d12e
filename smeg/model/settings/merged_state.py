"""Merges the versions of a mesh-wide setting: a multi-value register (CRDT) with a last-writer-wins tie-break.

1. Only *changes* by admins compete. A daemon re-signs the winner under a higher number, to end a trial or to record a
   verdict. Such a *copy* stands for its original change. It is *void* if the removal of an admin has undone that
   change.
2. A *trial* is a change that is valid `until` a deadline. Then it is ignored, as if it was never signed.
3. A change supersedes all changes in its version vector. The remaining ones are concurrent; usually there is one.
4. Among concurrent changes the latest timestamp wins, but a timestamp in the future loses. If all of them were
   signed by 1.2.0, without version vectors, the highest number wins, as it did when they were signed.

The result depends only on the documents and a `SettingsClock`. Clocks differ, so an admin's daemon signs a *verdict* on
whether a change was dated in the future or a trial has ended (`actors.mesh.admin.setting_copies`). It overrides clocks.
"""

from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from functools import cached_property
from typing import Any, cast

from msgspec import Struct

from smeg.documents.removes import AdminChange, AdminDocument, SettingPart
from smeg.documents.signed_settings import Setting, complete_versions
from smeg.documents.version_vectors import ChangeId, SettingChange, has_seen
from smeg.model.settings.rules_value import summary as value_summary
from smeg.model.settings.setting_versions import Version, join_vector, read_versions
from smeg.util.replacing import replace

NamedChange = tuple[str, ChangeId]  # The name of a setting, and one of its changes.


class SettingsClock(Struct, frozen=True):
    """The inputs of the merge that depend on this host's clock, from `actors.membership.setting_timers`."""

    expired_trials: frozenset[NamedChange] = frozenset()
    in_future: frozenset[NamedChange] = frozenset()
    """Changes that were dated in the future when they arrived."""
    is_checked: bool = False
    """Whether enough other members have reported their time that an admin may sign verdicts on `in_future`."""
    ahead: int = 0
    """Seconds by which this host's clock is ahead of most other members' clocks."""


NO_CLOCK = SettingsClock()


class ChangeVersion(Struct, frozen=True):
    """A change, with a signed version that carries its value."""

    change: SettingChange
    setting: Setting
    """The highest such version: the original or a copy."""

    @property
    def is_trial(self) -> bool:
        return bool(value_summary(self.setting).until)


class MergedState(Struct, frozen=True, eq=False, dict=True):
    """The state of one setting. A `Setting` is one signed version of it, and `Setting.version` is its number.
    `settings` lists them, the highest first. `versions` adds to each its change and its signer's vector."""

    name: str
    settings: Sequence[Setting]
    removals: Collection[AdminChange]  # The removals of admins.
    clock: SettingsClock
    assumed_verdicts: dict[ChangeId, bool] | None = None
    """In a preview, these replace the signed `future_verdicts`."""

    def derive[T](self, function: Callable[..., T], *arguments: Hashable) -> T:
        """The result of `function(self, *arguments)`, which is computed once, and must not be mutated."""
        key = (function, *arguments)
        if key not in self._derived:
            self._derived[key] = function(self, *arguments)
        return cast("T", self._derived[key])

    @cached_property
    def _derived(self) -> dict[Hashable, Any]:
        return {}

    def with_verdicts(self, in_future: dict[ChangeId, bool]) -> MergedState:
        """Preview the state after admins have signed `in_future` as their verdicts, ignoring this host's clock."""
        clock = replace(self.clock, in_future=frozenset())
        return MergedState(self.name, self.settings, self.removals, clock, assumed_verdicts=in_future)

    def without_trials(self) -> MergedState:
        """Preview the state after all current trials have timed out."""
        trials = {(self.name, id_) for id_, each in self.changes.items() if each.is_trial}
        clock = replace(self.clock, expired_trials=frozenset(trials))
        return MergedState(self.name, self.settings, self.removals, clock)

    @cached_property
    def versions(self) -> list[Version]:
        return read_versions(self.settings, self.removals)

    @property
    def highest_number(self) -> int:
        return self.settings[0].version if self.settings else 0

    @cached_property
    def changes(self) -> dict[ChangeId, ChangeVersion]:
        """All changes of which a version is still stored, superseded or not."""
        found: dict[ChangeId, ChangeVersion] = {}
        for version in self.versions:
            if (change := version.change) is None:
                continue
            earlier = found.get(change.id)
            if earlier is None or earlier.change.at < change.at:
                found[change.id] = ChangeVersion(change, version.setting)
            elif change.is_legacy:
                # Its vector is an estimate. Join it with the estimate in the copy.
                seen = join_vector([*earlier.change.seen.items(), *change.seen.items()])
                found[change.id] = replace(earlier, change=replace(earlier.change, seen=seen))
        return found

    @cached_property
    def future_verdicts(self) -> dict[ChangeId, bool]:
        """Admins' signed verdicts on whether a change was dated in the future. One positive verdict suffices."""
        if self.assumed_verdicts is not None:
            return self.assumed_verdicts
        verdicts: list[tuple[ChangeId, bool]] = []
        for version in self.versions:
            context = version.setting.causal_context
            if context is not None:
                verdicts.extend(context.in_future.items())
        verdicts.sort()  # True sorts last, so it overwrites False below.
        return {id_: is_in_future for id_, is_in_future in verdicts if id_ in self.changes}

    @cached_property
    def concurrent(self) -> list[ChangeVersion]:
        """The changes that no other change supersedes, the winner first."""
        candidates = [each for each in self.changes.values() if not self._is_ended_trial(each)]
        seen = join_vector(item for each in candidates for item in each.change.seen.items())
        concurrent = [each for each in candidates if not has_seen(seen, each.change.id)]
        if all(each.change.is_legacy for each in concurrent):  # Rule 4.
            return sorted(concurrent, key=lambda each: (each.change.number, each.change.hash), reverse=True)
        return sorted(concurrent, key=self._rank, reverse=True)

    def _is_ended_trial(self, candidate: ChangeVersion) -> bool:
        """Whether a change is a trial that has timed out here, or was ended by a version whose signer had seen it."""
        if not candidate.is_trial:
            return False
        id_ = candidate.change.id
        if (self.name, id_) in self.clock.expired_trials:
            return True
        others = (each for each in self.versions if each.change_id != id_ and not each.is_void)
        return any(has_seen(each.signer_vector, id_) for each in others)

    def _rank(self, candidate: ChangeVersion) -> tuple[bool, int, int, bytes]:
        """The last-writer-wins order: the greatest value wins."""
        change = candidate.change
        own_verdict = (self.name, change.id) in self.clock.in_future
        is_in_future = self.future_verdicts.get(change.id, own_verdict)
        return not is_in_future, change.at, change.number, change.hash

    @property
    def winner(self) -> ChangeVersion | None:
        return self.concurrent[0] if self.concurrent else None

    @property
    def setting(self) -> Setting | None:
        """The version in force. Its value is empty if admins have unset the setting."""
        if self.winner is not None:
            return self.winner.setting
        return next((each for each in self.settings if not each.value), None)

    @property
    def lost(self) -> list[ChangeVersion]:
        """The concurrent changes that lost to the winner, except trials and those with the same content."""
        if self.winner is None:
            return []
        in_force = value_summary(self.winner.setting).content
        permanent = (each for each in self.concurrent if not each.is_trial)
        return [each for each in permanent if value_summary(each.setting).content != in_force]

    @cached_property
    def last_conflicting_number(self) -> int:
        """The highest version number that was signed concurrently with the current or an earlier winner. Up to it, one
        number may denote different values for different admins."""
        contexts = (each.causal_context for each in self.settings if each.causal_context is not None)
        recorded_earlier = [each.last_conflicting_number for each in contexts]
        conflicting = [each.number for each in self.versions if each.is_void or self._is_concurrent_with_winner(each)]
        return max(recorded_earlier + conflicting, default=0)

    def _is_concurrent_with_winner(self, version: Version) -> bool:
        """Whether a version was signed neither after the winning change nor before it."""
        if self.winner is None:
            return False
        winning = self.winner.change
        is_winner_or_later = version.change_id == winning.id or has_seen(version.signer_vector, winning.id)
        is_superseded = version.change is None or has_seen(winning.seen, version.change.id)
        is_earlier = version.number < winning.number and is_superseded
        return not is_winner_or_later and not is_earlier

    @property
    def winner_has_highest_number(self) -> bool:
        """Whether only the winner has the highest number. If not, an admin signs a copy of it."""
        highest_versions = [each for each in self.versions if each.number == self.highest_number]
        if self.winner is None:
            return not any(each.setting.value for each in highest_versions)
        all_carry_winner = all(each.change_id == self.winner.change.id for each in highest_versions)
        return all_carry_winner and self.highest_number > self.last_conflicting_number


def merge_settings(documents: Iterable[AdminDocument], clock: SettingsClock = NO_CLOCK) -> dict[str, MergedState]:
    """The merged state of each setting in the documents, by name."""
    listed = list(documents)
    removals = admin_removals(listed)
    return {name: MergedState(name, each, removals, clock) for name, each in complete_versions(listed).items()}


def admin_removals(documents: Iterable[AdminDocument]) -> tuple[AdminChange, ...]:
    removals = (each for each in documents if isinstance(each, AdminChange) and not each.appoints)
    return tuple(sorted(removals, key=lambda each: each.node))


def merged_state_of(name: str, documents: Iterable[AdminDocument]) -> MergedState:
    """The merged state of one setting, even if it was never signed."""
    relevant = (each for each in documents if not isinstance(each, SettingPart) or each.setting == name)
    return merge_settings(relevant).get(name) or MergedState(name, (), (), NO_CLOCK)
