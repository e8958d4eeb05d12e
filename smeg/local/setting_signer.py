"""Signs the next version of a mesh-wide setting: a user's change, or a copy of the winning version.

A setting is a multi-value register with version vectors (`smeg/model/settings/merged_state.py`). A *trial* is a
commit-confirmed change, which lapses unless it is confirmed. A replica has two slots for each admin: one for an odd
version number and one for an even one. A number is skipped if the version in its slot is still needed.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from msgspec import Struct

from smeg.documents.keys import node_key
from smeg.documents.remove_keys import per_admin_key, setting_key
from smeg.documents.signed_settings import PART_BYTES, seal_setting
from smeg.documents.token_summary import TokenSummary
from smeg.documents.version_vectors import CausalContext, SettingChange
from smeg.local.authority import Authority
from smeg.local.directory import MemberDirectory
from smeg.model.settings.merged_state import MergedState
from smeg.model.settings.rules_value import summary
from smeg.model.settings.setting_versions import Version, join_vector, vector_of
from smeg.replacing import replace

_NO_HARM, _RISKS_CHANGE, _LOSES_CHANGE = (0, 0), (2, 0), (3, 0)
"""Results of `_overwrite_cost`. Losing a superseded change costs (1, its number), so the older one goes first."""


class SignedVersion(Struct, frozen=True):
    number: int
    documents: tuple[bytes, ...]


class SettingSigner:
    """The methods that sign raise `LocalError` if this node is no admin. `wall` returns Unix seconds."""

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

    def time(self) -> int:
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
        or, if it `confirms` a trial, only what the trial superseded. `trial_begins` is a result of `time`."""
        number = self._next_number(state, is_permanent=trial_begins is None)
        if confirms is not None:
            seen = join_vector([*confirms.seen.items(), confirms.id])
        else:
            admin, _ = self._authority.admin()
            unreplicated = [(admin.document.hash, last)] if (last := self._last.get(state.name)) else []
            seen = join_vector([*vector_of(state.versions).items(), *unreplicated])
        causal_context = CausalContext(
            seen, last_conflicting_number=state.last_conflicting_number, in_future=state.in_future
        )
        return self._sign(state.name, number, value(number), causal_context, trial_begins)

    def sign_for_token(self, name: str, value: bytes, token: TokenSummary) -> tuple[bytes, ...]:
        """Sign the only version of a setting about a new token."""
        admin, secret = self._authority.admin()
        signed = seal_setting(self._mesh, name, 1, value, admin.document, secret, self.time(), CausalContext({}), token)
        return tuple(document.raw for document in signed)

    def sign_copy(self, state: MergedState) -> SignedVersion:
        """Re-sign the winning version under a higher number. This ends all trials that do not win."""
        winner = state.winner
        original = self._with_admin(winner.change) if winner is not None else None
        causal_context = CausalContext(
            vector_of(state.versions), True, original, state.last_conflicting_number, state.in_future
        )
        value = winner.setting.value if winner is not None else b""
        return self._sign(state.name, self._next_number(state, copy_of=original), value, causal_context)

    def sign_merge(self, state: MergedState, value: bytes) -> SignedVersion:
        """Sign the merged value of the concurrent versions. Only release 1.2 reads it."""
        causal_context = CausalContext(vector_of(state.versions), is_copy=True)
        return self._sign(state.name, self._next_number(state), value, causal_context)

    def _with_admin(self, original: SettingChange) -> SettingChange:
        issuer = self._directory.issuers.get(original.by)
        return replace(original, admin=issuer.key) if issuer is not None else original

    def _sign(
        self, name: str, number: int, value: bytes, causal_context: CausalContext, at: int | None = None
    ) -> SignedVersion:
        admin, secret = self._authority.admin()
        at = self.time() if at is None else at
        signed = seal_setting(self._mesh, name, number, value, admin.document, secret, at, causal_context)
        self._last[name] = number
        return SignedVersion(number, (admin.document.raw, *(document.raw for document in signed)))

    def forget_replicated(self, merged_states: Mapping[str, MergedState]) -> None:
        replicated = {name: merged_states[name].highest_number for name in self._last if name in merged_states}
        self._last = {name: number for name, number in self._last.items() if replicated.get(name, 0) < number}

    def _next_number(self, state: MergedState, is_permanent: bool = False, copy_of: SettingChange | None = None) -> int:
        signer = node_key(self._authority.admin()[1])
        first = max(state.highest_number, self._last.get(state.name, 0)) + 1

        def cost(number: int) -> tuple[int, int]:
            key = per_admin_key(setting_key(state.name, number, 0), b"", signer)
            replaced = next((each for each in state.versions if each.setting.key == key), None)
            return _overwrite_cost(state, replaced, is_permanent, copy_of) if replaced is not None else _NO_HARM

        return min(first, first + 1, key=cost)


def _overwrite_cost(
    state: MergedState, replaced: Version, is_permanent: bool, copy_of: SettingChange | None
) -> tuple[int, int]:
    """The sort key for the harm of overwriting the slot of `replaced`. `is_permanent`: the new version is neither a
    trial nor a copy. `copy_of`: the change that the new version copies."""
    id_ = replaced.change_id
    if id_ is None:
        return _NO_HARM
    is_concurrent = any(each.change.id == id_ for each in (*state.concurrent, *state.without_trials().concurrent))
    is_copied = copy_of is not None and copy_of.id == id_
    if signers := {each.setting.by for each in state.versions if each is not replaced and each.change_id == id_}:
        # Each admin keeps its own concurrent change, because other admins may overwrite their copies of it.
        drops_own_change = is_concurrent and replaced.setting.by == id_[0] and id_[0] not in signers
        return _RISKS_CHANGE if drops_own_change and not is_permanent and not is_copied else _NO_HARM
    if is_copied:
        # While the parts of a long copy arrive, neither version is complete.
        return _RISKS_CHANGE if len(replaced.setting.value) > PART_BYTES else _NO_HARM
    if is_concurrent:
        return _LOSES_CHANGE
    # A superseded change takes effect again if the later ones are rolled back.
    return _NO_HARM if is_permanent or summary(replaced.setting).until else (1, replaced.number)
