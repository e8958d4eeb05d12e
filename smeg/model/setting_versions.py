"""Reads the signed versions of one setting as changes that people have made, and copies of these.

Release 3 does not say what it has seen, and ends a trial by signing the former rules like new ones. Both are inferred
here from the numbers, times and values.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from functools import lru_cache

from msgspec import Struct

from smeg.documents.lineage import ChangeId, Original, Seen
from smeg.documents.records import PREFIX_BYTES
from smeg.documents.removes import AdminChange
from smeg.documents.signed_settings import Setting
from smeg.documents.signing import parse
from smeg.model.rules_value import summary
from smeg.replacing import replace


class Version(Struct, frozen=True):
    """A signed version, and the change that it stands for."""

    setting: Setting
    change: Original | None
    """None if it is a copy of no single change, or a void one."""
    knew: Seen
    """The changes that its signer knew. For a copy these are more than its original has seen."""
    is_void: bool = False

    @property
    def number(self) -> int:
        return self.setting.version

    @property
    def change_id(self) -> ChangeId | None:
        return self.change.id if self.change is not None else None


def read_versions(settings: Sequence[Setting], removals: Collection[AdminChange]) -> list[Version]:
    """`settings` are the versions of one setting, the highest number first. The result has the same order."""
    versions: list[Version] = []
    # Among versions of release 3 alone, its own order holds. No admin may be there to sign a copy.
    is_mixed = any(each.lineage is not None for each in settings)
    for setting in reversed(settings):
        lineage = setting.lineage
        if lineage is None:
            lower = [each for each in versions if each.number < setting.version]
            ended = _end_of_trial(setting, lower) if is_mixed else None
            versions.append(ended or _old_change(setting, lower, settings))
        elif not lineage.is_copy:
            versions.append(Version(setting, _original(setting, lineage.seen), lineage.seen))
        elif lineage.original is not None and _is_void(lineage.original, settings, removals):
            versions.append(Version(setting, None, lineage.seen, is_void=True))
        else:
            versions.append(Version(setting, lineage.original, lineage.seen))
    return versions[::-1]


def seen_in(versions: Iterable[Version]) -> dict[bytes, int]:
    """Everything that somebody has seen who knows these versions. A copy adds only its original: its signer may have
    lost a change that has not arrived here yet."""
    ids: list[ChangeId] = []
    for version in versions:
        if version.change is not None:
            ids += [version.change.id, *version.change.seen.items()]
        if version.setting.lineage is None:
            ids.append((version.setting.by, version.number))
    return highest(ids)


def highest(ids: Iterable[ChangeId]) -> dict[bytes, int]:
    """The highest number of each admin."""
    return dict(sorted(ids))


def _original(setting: Setting, seen: Seen) -> Original:
    hash_ = setting.tie_break[:PREFIX_BYTES]
    return Original(setting.by, setting.version, setting.at, seen, hash_, is_old=setting.lineage is None)


def _is_void(original: Original, settings: Sequence[Setting], removals: Collection[AdminChange]) -> bool:
    """Whether the removal of an admin has undone this change, of which only a copy may be left.

    An admin's later versions replace its earlier ones, and release 3 does not list those as still valid. But only the
    last things that an admin did can be undone. So the change also counts if a later one of that admin does.
    """
    about = [each for each in removals if _admin_key(each.admin) == original.admin]
    if not about or any(original.hash in each.still_valid for each in about):
        return False
    later = (each for each in settings if each.by == original.by and each.version >= original.number)
    return not any(each.made_at >= original.at for each in later)


@lru_cache(maxsize=64)
def _admin_key(certificate: bytes) -> bytes:
    """The ledger has checked the certificate."""
    return parse(certificate)[1].signer("key")


# Versions of release 3.


def _old_change(setting: Setting, lower: Sequence[Version], settings: Sequence[Setting]) -> Version:
    """Release 3 adds one to the highest number that it knows. If the number before was another admin's, it has heard
    from the others. Otherwise it may have been cut off, and has seen only what was signed earlier."""
    others = (each for each in settings if each.by == setting.by and each is not setting)
    may_be_cut_off = any(each.version >= setting.version - 1 for each in others)
    seen = _seen_by_old(setting.by, setting.version, lower, setting.at if may_be_cut_off else None)
    return Version(setting, _original(setting, seen), seen)


def _seen_by_old(by: bytes, number: int, lower: Sequence[Version], until: int | None) -> Seen:
    known = [each for each in lower if until is None or each.setting.lineage is None or each.setting.at <= until]
    return highest([*seen_in(known).items(), (by, max(0, number - 1))])


def _end_of_trial(setting: Setting, lower: Sequence[Version]) -> Version | None:
    """The version as a copy, if it brings former rules back. After a trial, release 3 signs only these or the rules
    that were tried."""
    before = [each for each in lower if each.number == setting.version - 1]
    before = [each for each in before if each.setting.by == setting.by] or before
    trials = [each for each in before if summary(each.setting).until]
    own = summary(setting)
    if not trials or own.until or any(summary(each.setting).content == own.content for each in trials):
        return None
    trial = trials[0].setting
    knew = highest([*trials[0].knew.items(), (trial.by, trial.version)])
    for former in reversed(lower):
        if not former.is_void and former.number <= trial.version and summary(former.setting) == own:
            return Version(setting, former.change, knew)
    if trial.version == 1 and not setting.value:
        return Version(setting, None, knew)
    if trial.by != setting.by or trial.version < 2:
        return None
    # It has replaced its own original, whose time is not known any more.
    number = trial.version - 1
    seen = _seen_by_old(setting.by, number, [each for each in lower if each.number < number], trial.at)
    return Version(setting, replace(_original(setting, seen), number=number, at=0), knew)
