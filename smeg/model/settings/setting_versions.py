"""Maps the signed versions of one setting to the admins' changes and their version vectors, for `merged_state.py`.

A *version* is a signed value with a number above all numbers that its signer knew. Numbers alone do not order versions
causally: partitioned admins number independently, and daemons re-sign old values under new numbers. So each version
is read as two things:

- The *change* that it stands for (`Version.change`), identified by the admin's certificate and the number under which
  it was first signed. A change supersedes exactly the changes in its version vector (`seen`).
- The version vector of its signer (`Version.signer_vector`). This supersedes nothing, but can end a *trial* (whose
  deadline is `summary(setting).until`).

| The version | stands for |
|---|---|
| was signed on an admin's command | a new change |
| is a *copy*, which a daemon signs to give the winner the highest number | the original change |
| is a copy of a change that the removal of an admin has undone | nothing: it is *void* |
| is a copy with an empty value, or with tags that 1.9.0 or earlier has merged | nothing |
| has no causal context, and rolls back a trial | the change whose value it restores, like a copy |
| is any other version without a causal context | a new change, with an estimated version vector |

An example with the admins Ann and Bob, who are partitioned after the first line:

| Version | Signed by | Stands for | Vector of that change | Vector of the signer |
|---|---|---|---|---|
| 1 | Ann | Ann 1 | empty | empty |
| 2 | Ann | Ann 2 | Ann 1 | Ann 1 |
| 2 | Bob, later | Bob 2 | Ann 1 | Ann 1 |
| 3 | Ann's daemon, when Bob's version has reached it | Bob 2 | Ann 1 | Ann 2, Bob 2 |
| 3 | Bob, who has still heard nothing | Bob 3 | Ann 1, Bob 2 | Ann 1, Bob 2 |

Bob 3 supersedes Bob 2, and so also its copy. No change has seen Ann 2, so Ann 2 stays concurrent, and is reported as
lost. If the copy counted as a change, it would hide that loss and compete with Bob 3.

Stored versions that 1.2.0 has signed have no `causal_context`, and cannot be rewritten. So `_legacy_change` and
`_legacy_rollback` estimate what they mean.
"""

from collections.abc import Collection, Iterable, Sequence
from functools import lru_cache

from msgspec import Struct

from smeg.documents.records import PREFIX_BYTES
from smeg.documents.removes import AdminChange
from smeg.documents.signed_settings import Setting
from smeg.documents.signing import parse
from smeg.documents.version_vectors import ChangeId, SettingChange, VersionVector
from smeg.model.settings.rules_value import summary
from smeg.util.replacing import replace


class Version(Struct, frozen=True):
    setting: Setting
    change: SettingChange | None
    """None if it is a copy of no single change, or a void one."""
    signer_vector: VersionVector
    """The changes that its signer knew. For a copy, these are more than the original's vector has."""
    is_void: bool = False

    @property
    def number(self) -> int:
        return self.setting.version

    @property
    def change_id(self) -> ChangeId | None:
        return self.change.id if self.change is not None else None


def read_versions(settings: Sequence[Setting], removals: Collection[AdminChange]) -> list[Version]:
    """Map the versions of one setting, the highest number first, to their changes. The order is kept."""
    versions: list[Version] = []
    # If no version has a causal context, the highest stays in force: there may be no admin online to sign a copy.
    is_mixed = any(each.causal_context is not None for each in settings)
    for setting in reversed(settings):
        causal_context = setting.causal_context
        if causal_context is None:
            lower = [each for each in versions if each.number < setting.version]
            rollback = _legacy_rollback(setting, lower) if is_mixed else None
            versions.append(rollback or _legacy_change(setting, lower, settings))
        elif not causal_context.is_copy:
            versions.append(Version(setting, _change_of(setting, causal_context.seen), causal_context.seen))
        elif causal_context.original is not None and _is_void(causal_context.original, settings, removals):
            versions.append(Version(setting, None, causal_context.seen, is_void=True))
        else:
            versions.append(Version(setting, causal_context.original, causal_context.seen))
    return versions[::-1]


def vector_of(versions: Iterable[Version]) -> dict[bytes, int]:
    """The version vector of a node that knows these versions. A copy adds only its original: its signer may know a
    losing change that has not arrived here yet."""
    ids: list[ChangeId] = []
    for version in versions:
        if version.change is not None:
            ids += [version.change.id, *version.change.seen.items()]
        if version.setting.causal_context is None:
            ids.append((version.setting.by, version.number))
    return join_vector(ids)


def join_vector(ids: Iterable[ChangeId]) -> dict[bytes, int]:
    """Join (admin, number) pairs into a version vector. After sorting, each admin's highest number is last and wins."""
    return dict(sorted(ids))


def _change_of(setting: Setting, seen: VersionVector) -> SettingChange:
    hash_ = setting.tie_break[:PREFIX_BYTES]  # `tie_break` is the hash of the version's first document.
    return SettingChange(setting.by, setting.version, setting.at, seen, hash_, is_legacy=setting.causal_context is None)


def _is_void(original: SettingChange, settings: Sequence[Setting], removals: Collection[AdminChange]) -> bool:
    """Whether the removal of an admin has undone this change, of which only a copy may be left.

    A removal lists the hashes of the admin's documents that are `still_valid`, and can undo only its last actions. But
    one that 1.2.0 has signed omits replaced versions. So if Ann 5 has replaced Ann 3 and is valid, Ann 3 is valid too.
    """
    admin_removals = [each for each in removals if _admin_key(each.admin) == original.admin]
    if recoveries := [each.serial for each in admin_removals if each.is_recovery]:
        # The thief can sign a removal of himself that lists anything.
        admin_removals = [each for each in admin_removals if each.is_recovery and each.serial == max(recoveries)]
    if not admin_removals or any(original.hash in each.still_valid for each in admin_removals):
        return False
    later = (each for each in settings if each.by == original.by and each.version >= original.number)
    # `original_at` is the time of the change that a version carries, so a later copy of an older change does not count.
    return not any(each.original_at >= original.at for each in later)


@lru_cache(maxsize=64)
def _admin_key(certificate: bytes) -> bytes:
    """The key in an admin certificate that the document store has already verified."""
    _, fields = parse(certificate)
    return fields.signer("key")


def _legacy_change(setting: Setting, lower: Sequence[Version], settings: Sequence[Setting]) -> Version:
    """Read a version as a new change that has seen its admin's earlier numbers, and the versions with `lower` numbers.
    If the admin also signed the preceding number or a later one, it may have been partitioned, and seen fewer."""
    others = (each for each in settings if each.by == setting.by and each is not setting)
    may_be_partitioned = any(each.version >= setting.version - 1 for each in others)
    seen = _legacy_vector(setting.by, setting.version, lower, setting.at if may_be_partitioned else None)
    return Version(setting, _change_of(setting, seen), seen)


def _legacy_vector(by: bytes, number: int, lower: Sequence[Version], cutoff: int | None) -> VersionVector:
    """Estimate a version vector. Versions with a causal context count only if they were signed by the time `cutoff`."""
    known = lower
    if cutoff is not None:
        known = [old for old in lower if old.setting.causal_context is None or old.setting.at <= cutoff]
    return join_vector([*vector_of(known).items(), (by, max(0, number - 1))])


def _rolled_back_trial(setting: Setting, lower: Sequence[Version]) -> Version | None:
    """The trial with the preceding number, unless this version confirms it or is another trial."""
    before = [each for each in lower if each.number == setting.version - 1]
    # Of several versions with that number, its admin has most likely continued from its own.
    before = [each for each in before if each.setting.by == setting.by] or before
    trials = [each for each in before if summary(each.setting).until]
    is_trial = bool(summary(setting).until)
    is_confirmation = any(summary(each.setting).content == summary(setting).content for each in trials)
    if not trials or is_trial or is_confirmation:
        return None
    return trials[0]


def _legacy_rollback(setting: Setting, lower: Sequence[Version]) -> Version | None:
    """Read a version as a rollback, which stands for the change that it restores. None if it is a change of its own."""
    if (trial := _rolled_back_trial(setting, lower)) is None:
        return None
    signer_vector = join_vector([*trial.signer_vector.items(), (trial.setting.by, trial.number)])

    for former in reversed(lower):
        is_restorable = not former.is_void and former.number <= trial.number
        if is_restorable and summary(former.setting) == summary(setting):
            return Version(setting, former.change, signer_vector)

    restores_unset_state = trial.number == 1 and not setting.value
    if restores_unset_state:
        return Version(setting, None, signer_vector)

    may_have_displaced_original = trial.number > 1 and trial.setting.by == setting.by
    if not may_have_displaced_original:
        return None
    # Replicas keep two versions of each admin, so the trial and this version have displaced the original. Its number
    # was the one before the trial, and its time is lost (0).
    number = trial.number - 1
    before_original = [each for each in lower if each.number < number]
    seen = _legacy_vector(setting.by, number, before_original, cutoff=trial.setting.at)
    original = replace(_change_of(setting, seen), number=number, at=0)
    return Version(setting, original, signer_vector)
