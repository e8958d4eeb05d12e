"""Detects lost updates of the access rules by optimistic concurrency control: a rules file names the version that it is
based on. A *trial* is a version that lapses unless an admin confirms it. A daemon may re-sign a
change under a higher number: `change.number` is the original number, and `setting.version` the one that users see."""

from collections.abc import Collection

from smeg.errors import LocalError
from smeg.model.settings.merged_state import ChangeVersion, MergedState

HINT = "see the current rules with `smeg-cli rules show`, or replace them with `smeg-cli rules apply --replace`"


def base_version_conflict(state: MergedState, version: int | None) -> str | None:
    """The error if the base `version` does not exist, or is ambiguous after concurrent changes. Otherwise None."""
    if version is None:
        return None
    current = state.setting.version if state.setting is not None else 0
    in_force = f"version {current}" if current else "no rules"
    if version > state.highest_number:
        return f"the text names `# version: {version}`, but the mesh has no such version: it has {in_force}"
    if 0 < version <= state.last_conflicting_number:
        return f"another admin has changed the rules at the time of version {version} or since: the mesh has {in_force}"
    return None


def check_base(state: MergedState, version: int | None, own: Collection[bytes]) -> None:
    """Raise `LocalError` if the rules would overwrite a change that their author may not have seen. `own` are the
    hashes of this admin's certificates. A text without a version may replace only this admin's own rules. The caller
    must have checked that no trial is running."""
    if (conflict := base_version_conflict(state, version)) is not None:
        raise LocalError("rules-changed", conflict, HINT)
    winner = state.winner
    if winner is None:
        return
    in_force = f"the mesh has version {winner.setting.version}"
    if version is None and winner.change.by not in own:
        message = f"the text names no `# version:`, and another admin has set the rules: {in_force}"
        raise LocalError("rules-changed", message, HINT)
    foreign_changes = (each for each in state.changes.values() if each.change.by not in own)
    if version is not None and any(_outdates(each, version, winner) for each in foreign_changes):
        raise LocalError("rules-changed", f"another admin has changed the rules since: {in_force}", HINT)


def _outdates(other: ChangeVersion, version: int, winner: ChangeVersion) -> bool:
    """Whether another admin's change invalidates a text that is based on this version."""
    if other.is_trial:
        # A lapsed trial has changed nothing. It invalidates only a text based on it, unless a later change has won.
        return other.change.number == version and winner.change.number <= version
    return other.change.number > version


def later_version(state: MergedState, version: int | None) -> int | None:
    """The version in force, if any admin has changed the rules after `version`."""
    winner = state.winner
    if version is None or winner is None or winner.change.number <= version:
        return None
    return winner.setting.version
