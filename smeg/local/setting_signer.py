"""Signs the next version of a setting: a person's change, or a copy of what counts.

A replica has room for two versions of each admin, one with an odd and one with an even number. A number is skipped if
it would replace a version that is still needed.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from msgspec import Struct

from smeg.documents.keys import node_key
from smeg.documents.remove_keys import lasting_key, setting_key
from smeg.documents.signed_settings import PART_BYTES, seal_setting
from smeg.documents.token_facts import TokenSummary
from smeg.documents.version_vectors import CausalContext, SettingChange
from smeg.local.authority import Authority
from smeg.local.directory import MemberDirectory
from smeg.model.settings.merged_state import MergedState
from smeg.model.settings.rules_value import summary
from smeg.model.settings.setting_versions import Version, highest, seen_in
from smeg.replacing import replace


class SignedVersion(Struct, frozen=True):
    number: int
    documents: tuple[bytes, ...]


class SettingSigner:
    """The methods that sign raise `LocalError` if this node is no admin. `wall` gives seconds since 1970."""

    def __init__(self, mesh: str, authority: Authority, directory: MemberDirectory, wall: Callable[[], int]) -> None:
        self._mesh = mesh
        self._authority = authority
        self._directory = directory
        self._wall = wall
        self._last: dict[str, int] = {}
        """The last number that was signed here, for the settings whose documents may still be on their way."""

    def continue_above(self, name: str, number: int) -> None:
        """Sign only higher versions of a setting, also if the database has lost the version with this number."""
        self._last[name] = number

    def time(self) -> int:
        """In seconds since 1970, by the clock that most members have."""
        return max(0, self._wall() - self._directory.facts.settings.clock.ahead)

    def change(
        self,
        state: MergedState,
        value: Callable[[int], bytes],
        confirms: SettingChange | None = None,
        trial_begins: int | None = None,
    ) -> SignedVersion:
        """Sign a person's change. `value` gets its number. It replaces all versions that are known here, but one that
        `confirms` a trial replaces only what the trial did. `trial_begins` is a result of `time`."""
        number = self._next_number(state, lasts=trial_begins is None)
        if confirms is not None:
            seen = highest([*confirms.seen.items(), confirms.id])
        else:
            own = self._authority.admin()[0].document.hash, self._last.get(state.name, 0)
            seen = highest([*seen_in(state.versions).items(), *([own] if own[1] else [])])
        causal_context = CausalContext(seen, disputed=state.disputed, in_future=state.in_future)
        return self._sign(state.name, number, value(number), causal_context, trial_begins)

    def for_token(self, name: str, value: bytes, token: TokenSummary) -> tuple[bytes, ...]:
        """Sign the only version of a setting about a new token."""
        admin, seed = self._authority.admin()
        signed = seal_setting(self._mesh, name, 1, value, admin.document, seed, self.time(), CausalContext({}), token)
        return tuple(document.raw for document in signed)

    def copy(self, state: MergedState) -> SignedVersion:
        """Sign the winner again. This ends all trials that do not win."""
        winner = state.winner
        original = self._with_admin(winner.change) if winner is not None else None
        causal_context = CausalContext(seen_in(state.versions), True, original, state.disputed, state.in_future)
        value = winner.setting.value if winner is not None else b""
        return self._sign(state.name, self._next_number(state, repeats=original), value, causal_context)

    def merged(self, state: MergedState, value: bytes) -> SignedVersion:
        """Sign the result of merging the rivals. Only release 3 uses it."""
        causal_context = CausalContext(seen_in(state.versions), is_copy=True)
        return self._sign(state.name, self._next_number(state), value, causal_context)

    def _with_admin(self, original: SettingChange) -> SettingChange:
        issuer = self._directory.issuers.get(original.by)
        return replace(original, admin=issuer.key) if issuer is not None else original

    def _sign(
        self, name: str, number: int, value: bytes, causal_context: CausalContext, at: int | None = None
    ) -> SignedVersion:
        admin, seed = self._authority.admin()
        at = self.time() if at is None else at
        signed = seal_setting(self._mesh, name, number, value, admin.document, seed, at, causal_context)
        self._last[name] = number
        return SignedVersion(number, (admin.document.raw, *(document.raw for document in signed)))

    def forget_replicated(self, merged_states: Mapping[str, MergedState]) -> None:
        """Forget the numbers of the versions that the replica has now."""
        tops = {name: merged_states[name].highest_number for name in self._last if name in merged_states}
        self._last = {name: number for name, number in self._last.items() if tops.get(name, 0) < number}

    def _next_number(self, state: MergedState, lasts: bool = False, repeats: SettingChange | None = None) -> int:
        signer = node_key(self._authority.admin()[1])
        first = max(state.highest_number, self._last.get(state.name, 0)) + 1

        def loss(number: int) -> tuple[int, int]:
            key = lasting_key(setting_key(state.name, number, 0), b"", signer)
            replaced = next((each for each in state.versions if each.setting.key == key), None)
            return _loss(state, replaced, lasts, repeats) if replaced is not None else (0, 0)

        return min(first, first + 1, key=loss)


def _loss(state: MergedState, replaced: Version, lasts: bool, repeats: SettingChange | None) -> tuple[int, int]:
    """A measure of the harm if a new version takes the place of `replaced`. It `lasts` if it is neither a
    trial nor a copy."""
    id_ = replaced.change_id
    if id_ is None:
        return 0, 0
    is_rival = any(each.change.id == id_ for each in (*state.concurrent, *state.without_trials().concurrent))
    is_repeated = repeats is not None and repeats.id == id_
    if signers := {each.setting.by for each in state.versions if each is not replaced and each.change_id == id_}:
        # Each admin keeps a version of its own rival, because the other admins may need the room of their copies.
        gives_up_own = is_rival and replaced.setting.by == id_[0] and id_[0] not in signers
        return (2, 0) if gives_up_own and not lasts and not is_repeated else (0, 0)
    if is_repeated:
        # While the parts of a long copy arrive, neither version is complete.
        return (2, 0) if len(replaced.setting.value) > PART_BYTES else (0, 0)
    if is_rival:
        return 3, 0
    # An earlier change counts again if the later ones are undone.
    return (0, 0) if lasts or summary(replaced.setting).until else (1, replaced.number)
