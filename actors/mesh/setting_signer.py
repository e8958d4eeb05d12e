"""Signs the next version of a mesh-wide setting: a user's change, or a copy of the winning version.

A setting is a multi-value register with version vectors (`smeg/model/settings/merged_state.py`). A *trial* is a change
that lapses unless it is confirmed. A replica has two slots for each admin: one for an odd version number and one for an
even one. A number is skipped if the version in its slot is still needed. A copy ends trials, and records verdicts on
the admins' clocks (`admin/setting_copies.py`).
"""

from collections.abc import Callable, Mapping
from enum import IntEnum

from msgspec import Struct

from actors.mesh.authority import Authority
from actors.mesh.directory import MemberDirectory
from smeg.documents.keys import node_key
from smeg.documents.remove_keys import per_admin_key, setting_subject
from smeg.documents.signed_settings import PART_BYTES, seal_setting
from smeg.documents.token_summary import TokenSummary
from smeg.documents.version_vectors import CausalContext, SettingChange, VersionVector
from smeg.model.settings.merged_state import MergedState
from smeg.model.settings.rules_value import summary
from smeg.model.settings.setting_versions import Version, join_vector, vector_of
from smeg.util.replacing import replace


class _Harm(IntEnum):
    """The harm of overwriting a slot, least first."""

    NONE = 0  # The slot has no change that is needed, or a copy keeps it.
    LOSES_SUPERSEDED_CHANGE = 1  # Only a rollback would need the change again.
    MAY_LOSE_CHANGE = 2  # The change survives only in a copy, which may be overwritten or incomplete.
    LOSES_CHANGE = 3  # Nothing has superseded the change, and no other slot has it.


class SignedVersion(Struct, frozen=True):
    number: int
    documents: tuple[bytes, ...]


class SettingSigner:
    """Numbers and signs this admin's versions of settings.

    The methods that sign raise `LocalError` if this node is not an admin. `wall` returns Unix seconds."""

    def __init__(self, mesh: str, authority: Authority, directory: MemberDirectory, wall: Callable[[], int]) -> None:
        self._mesh = mesh
        self._authority = authority
        self._directory = directory
        self._wall = wall
        self._last: dict[str, int] = {}
        """By setting, the last number signed here, until the replica has that version."""

    def continue_above(self, name: str, number: int) -> None:
        """Sign only higher versions of a setting, also if the database has lost the version with this number."""
        self._last[name] = number

    def mesh_time(self) -> int:
        """The time in Unix seconds, corrected by this host's offset from the clocks of most members."""
        return max(0, self._wall() - self._directory.facts.settings.clock.ahead)

    def sign_change(
        self,
        state: MergedState,
        value: Callable[[int], bytes],
        confirms: SettingChange | None = None,
        trial_begins: int | None = None,
    ) -> SignedVersion:
        """Sign a user's change. `value` maps the version number to the value. The change supersedes all known versions,
        or, if it `confirms` a trial, only what the trial superseded. `trial_begins` is a result of `mesh_time`."""
        number = self._next_number(state, is_permanent=trial_begins is None)
        if confirms is not None:
            superseded = join_vector([*confirms.seen.items(), confirms.id])  # `seen` is its version vector.
        else:
            admin, _ = self._authority.admin()
            last = self._last.get(state.name)
            unreplicated = [(admin.document.hash, last)] if last else []
            superseded = join_vector([*vector_of(state.versions).items(), *unreplicated])
        return self._sign(state.name, number, value(number), _causal_context(state, superseded), trial_begins)

    def sign_for_token(self, name: str, value: bytes, token: TokenSummary) -> tuple[bytes, ...]:
        """Sign the only version of a setting for a new invitation token. Both are garbage-collected together."""
        admin, secret = self._authority.admin()
        mesh = self._mesh
        by = admin.document
        at = self.mesh_time()
        signed = seal_setting(mesh, name, 1, value, by, secret, at=at, causal_context=CausalContext(), token=token)
        return tuple(document.raw for document in signed)

    def sign_copy(self, state: MergedState) -> SignedVersion:
        """Re-sign the winning version under a higher number. This ends all trials that do not win."""
        winner = state.winner
        original = winner.change if winner is not None else None
        if original is not None and (issuer := self._directory.issuers.get(original.by)) is not None:
            original = replace(original, admin=issuer.key)
        causal_context = replace(_causal_context(state, vector_of(state.versions)), is_copy=True, original=original)
        value = winner.setting.value if winner is not None else b""
        return self._sign(state.name, self._next_number(state, copy_of=original), value, causal_context)

    def _sign(
        self, name: str, number: int, value: bytes, causal_context: CausalContext, at: int | None = None
    ) -> SignedVersion:
        admin, secret = self._authority.admin()
        at = self.mesh_time() if at is None else at
        signed = seal_setting(self._mesh, name, number, value, admin.document, secret, at, causal_context)
        self._last[name] = number
        return SignedVersion(number, (admin.document.raw, *(document.raw for document in signed)))

    def forget_replicated(self, merged_states: Mapping[str, MergedState]) -> None:
        replicated = {name: merged_states[name].highest_number for name in self._last if name in merged_states}
        self._last = {name: number for name, number in self._last.items() if replicated.get(name, 0) < number}

    def _next_number(self, state: MergedState, is_permanent: bool = False, copy_of: SettingChange | None = None) -> int:
        """The next odd or even version number, whichever slot is less harmful to overwrite."""
        signer = node_key(self._authority.admin()[1])
        first = max(state.highest_number, self._last.get(state.name, 0)) + 1

        def cost(number: int) -> tuple[_Harm, int]:
            key = per_admin_key(setting_subject(state.name, number, part=0), invite=b"", by=signer)
            replaced = next((each for each in state.versions if each.setting.key == key), None)
            if replaced is None:
                return _Harm.NONE, 0
            harm = _harm_of_overwriting(state, replaced, is_permanent, copy_of)
            if harm is _Harm.LOSES_SUPERSEDED_CHANGE:
                return harm, replaced.number  # Of two superseded changes, the older one is overwritten.
            return harm, 0

        return min(first, first + 1, key=cost)


def _causal_context(state: MergedState, seen: VersionVector) -> CausalContext:
    """Carries over the highest number that was signed concurrently, and which changes were dated in the future."""
    return CausalContext(seen, last_conflicting_number=state.last_conflicting_number, in_future=state.future_verdicts)


def _harm_of_overwriting(
    state: MergedState, replaced: Version, is_permanent: bool, copy_of: SettingChange | None
) -> _Harm:
    """`is_permanent`: the new version is neither a trial nor a copy. `copy_of`: the change that it copies."""
    change = replaced.change
    if change is None:
        return _Harm.NONE

    concurrent = (*state.concurrent, *state.without_trials().concurrent)
    is_concurrent = any(each.change.id == change.id for each in concurrent)
    is_being_copied = copy_of is not None and copy_of.id == change.id
    also_held_by = {each.setting.by for each in state.versions if each is not replaced and each.change_id == change.id}

    if also_held_by:
        # Each admin keeps its own concurrent change, because other admins may overwrite their copies of it.
        is_authors_last_version = replaced.setting.by == change.by and change.by not in also_held_by
        stays_needed = is_concurrent and not (is_permanent or is_being_copied)
        return _Harm.MAY_LOSE_CHANGE if is_authors_last_version and stays_needed else _Harm.NONE

    if is_being_copied:
        # A long value is split into several documents. While these arrive, neither version is complete.
        return _Harm.MAY_LOSE_CHANGE if len(replaced.setting.value) > PART_BYTES else _Harm.NONE
    if is_concurrent:
        return _Harm.LOSES_CHANGE

    # A superseded change takes effect again if the later ones are rolled back.
    was_trial = summary(replaced.setting).until != 0  # Only a trial has a deadline.
    return _Harm.NONE if is_permanent or was_trial else _Harm.LOSES_SUPERSEDED_CHANGE
