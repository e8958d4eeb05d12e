"""Which version of a setting counts when several admins have signed some. Every member computes this itself.

1. Only changes count, which people have made. A copy stands for its original, and is void when that is.
2. A trial that has ended without a confirmation counts as never signed.
3. A change replaces all that it has seen. The remaining ones are the *rivals*; usually there is one.
4. Of several rivals the one that was signed last wins, but a time in the future loses.

The result depends only on the documents and on a `SettingsClock`. Admins sign what their clocks say about rivals and
trials (`smeg.local.admin.setting_copies`), and from then on the clocks of the members do not matter.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from functools import cached_property

from msgspec import Struct

from smeg.documents.removes import AdminChange, AdminDocument, SettingPart
from smeg.documents.signed_settings import Setting, versions
from smeg.documents.version_vectors import ChangeId, SettingChange, has_seen
from smeg.model.settings.rules_value import summary
from smeg.model.settings.setting_versions import Version, highest, read_versions
from smeg.replacing import replace

NamedChange = tuple[str, ChangeId]
"""The name of a setting, and one of its changes."""


class SettingsClock(Struct, frozen=True):
    """The facts about settings that depend on this host's clock: see `smeg.membership.setting_timers`."""

    lapsed: frozenset[NamedChange] = frozenset()
    """Trials whose time is over."""
    in_future: frozenset[NamedChange] = frozenset()
    """Changes that were dated in the future when they arrived."""
    is_checked: bool = False
    """Whether enough other members have told their time that `in_future` can be signed."""
    ahead: int = 0
    """Seconds by which this host's clock is ahead of most other members' clocks."""


NO_CLOCK = SettingsClock()


class ChangeVersion(Struct, frozen=True):
    """A change that no other one has replaced."""

    change: SettingChange
    setting: Setting
    """The highest version that stands for it."""


class MergedState:
    """The state of one setting. `settings` are its versions, the highest number first."""

    def __init__(
        self, name: str, settings: Sequence[Setting], removals: Collection[AdminChange], clock: SettingsClock
    ) -> None:
        self.name = name
        self.settings = settings
        self._removals = removals
        self._clock = clock

    def with_checked_times(self, in_future: dict[ChangeId, bool]) -> MergedState:
        """The standing if admins had signed this about the times of changes, and this host's clock had no say."""
        other = MergedState(self.name, self.settings, self._removals, replace(self._clock, in_future=frozenset()))
        other.in_future = in_future
        return other

    def without_trials(self) -> MergedState:
        """The standing once the present trials have lapsed."""
        trials = {(self.name, id_) for id_, each in self.changes.items() if summary(each.setting).until}
        return MergedState(self.name, self.settings, self._removals, replace(self._clock, lapsed=frozenset(trials)))

    @cached_property
    def versions(self) -> list[Version]:
        return read_versions(self.settings, self._removals)

    @property
    def highest_number(self) -> int:
        """The highest number that was signed; 0 if there is none."""
        return self.settings[0].version if self.settings else 0

    @cached_property
    def changes(self) -> dict[ChangeId, ChangeVersion]:
        """All changes of which a version is left."""
        found: dict[ChangeId, ChangeVersion] = {}
        for version in self.versions:
            if (change := version.change) is None:
                continue
            known = found.get(change.id)
            if known is None or known.change.at < change.at:
                found[change.id] = ChangeVersion(change, version.setting)
            elif change.is_legacy:
                # A copy keeps the estimate that its signer made.
                seen = highest([*known.change.seen.items(), *change.seen.items()])
                found[change.id] = replace(known, change=replace(known.change, seen=seen))
        return found

    @cached_property
    def in_future(self) -> dict[ChangeId, bool]:
        """The changes whose times admins have checked. A time is in the future if one of them says so."""
        lineages = (each.setting.causal_context for each in self.versions if each.setting.causal_context is not None)
        return dict(sorted(item for each in lineages for item in each.in_future.items() if item[0] in self.changes))

    @cached_property
    def concurrent(self) -> list[ChangeVersion]:
        """The winner comes first."""
        counted = [each for each in self.changes.values() if not self._is_ended_trial(each)]
        seen = highest(item for each in counted for item in each.change.seen.items())
        concurrent = [each for each in counted if not has_seen(seen, each.change.id)]
        if all(each.change.is_legacy for each in concurrent):
            return sorted(concurrent, key=lambda each: (each.change.number, each.change.hash), reverse=True)
        return sorted(concurrent, key=self._rank, reverse=True)

    def _is_ended_trial(self, version: ChangeVersion) -> bool:
        if not summary(version.setting).until:
            return False
        id_ = version.change.id
        others = (each for each in self.versions if each.change_id != id_ and not each.is_void)
        return (self.name, id_) in self._clock.lapsed or any(has_seen(each.signer_vector, id_) for each in others)

    def _rank(self, version: ChangeVersion) -> tuple[bool, int, int, bytes]:
        change = version.change
        is_in_future = self.in_future.get(change.id, (self.name, change.id) in self._clock.in_future)
        return not is_in_future, change.at, change.number, change.hash

    @property
    def winner(self) -> ChangeVersion | None:
        return self.concurrent[0] if self.concurrent else None

    @property
    def setting(self) -> Setting | None:
        """The version that counts. Its value is empty if admins have signed that the mesh has no such setting."""
        if self.winner is not None:
            return self.winner.setting
        return next((each for each in self.settings if not each.value), None)

    @property
    def lost(self) -> list[ChangeVersion]:
        """The changes that do not count, although nobody has replaced them knowingly."""
        summaries = [summary(each.setting) for each in self.concurrent]
        pairs = zip(self.concurrent, summaries, strict=True)
        return [version for version, its in pairs if not its.until and its.content != summaries[0].content]

    @cached_property
    def disputed(self) -> int:
        """The highest number that was signed without knowing of the winner, or of an earlier one. Up to there, a number
        may mean different things to different admins."""
        numbers = [each.causal_context.disputed for each in self.settings if each.causal_context is not None]
        numbers += [each.number for each in self.versions if each.is_void or self._is_concurrent_with_winner(each)]
        return max(numbers, default=0)

    def _is_concurrent_with_winner(self, version: Version) -> bool:
        if self.winner is None:
            return False
        won = self.winner.change
        if version.change_id == won.id or has_seen(version.signer_vector, won.id):
            return False
        is_replaced = version.change is None or has_seen(won.seen, version.change.id)
        return version.number >= won.number or not is_replaced

    @property
    def is_legacy_compatible(self) -> bool:
        """Whether the highest number is that of the winner alone. Release 3 then comes to the same result."""
        tops = [each for each in self.versions if each.number == self.highest_number]
        if self.winner is None:
            return not any(each.setting.value for each in tops)
        return self.highest_number > self.disputed and all(each.change_id == self.winner.change.id for each in tops)


def merge_settings(documents: Iterable[AdminDocument], clock: SettingsClock = NO_CLOCK) -> dict[str, MergedState]:
    """The standing of each setting, by its name."""
    listed = list(documents)
    removals = [each for each in listed if isinstance(each, AdminChange) and not each.appoints]
    return {name: MergedState(name, settings, removals, clock) for name, settings in versions(listed).items()}


def merged_state_of(name: str, documents: Iterable[AdminDocument]) -> MergedState:
    """The standing of one setting, also if it was never signed."""
    relevant = (each for each in documents if not isinstance(each, SettingPart) or each.setting == name)
    return merge_settings(relevant).get(name) or MergedState(name, (), (), NO_CLOCK)
