"""Versions without a causal context count as they did in 1.2.0, and an unreadable context does no harm."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.acl.signed_rules import SignedRules, pack, rules_of
from smeg.documents.removes import AdminDocument
from smeg.documents.signed_settings import highest_versions, seal_setting
from smeg.documents.version_vectors import CausalContext, SettingChange, causal_context_as_json, read_causal_context
from smeg.model.settings.merged_state import MergedState, merged_state_of
from tests.helpers.builders import QUICK, VERIFIER, WALL, MadeMesh

MESH = MadeMesh("standing")
OLD, NEW = MESH, MESH.deputy("second", 2)


def version(
    by: MadeMesh, number: int, text: str, at: int = 0, until: int = 0, causal_context: CausalContext | None = None
) -> AdminDocument:
    value = pack(SignedRules(text, until=until).numbered(number))
    (document,) = seal_setting(MESH.id, "rules", number, value, by.admin, by.admin_seed, WALL + at, causal_context)
    return VERIFIER.read(document.raw)


def texts(merged: MergedState) -> list[str]:
    """The winner, and the changes that have lost."""
    return [rules_of(each.setting).text.split()[0] for each in (merged.winner, *merged.lost)]


@QUICK
@given(st.lists(st.tuples(st.booleans(), st.integers(1, 5), st.integers(0, 9), st.booleans()), min_size=1))
def test_among_legacy_versions_the_highest_wins(signed: list[tuple[bool, int, int, bool]]) -> None:
    made = (version(OLD if by else NEW, number, f"{by}{at}", at, WALL * trial) for by, number, at, trial in signed)
    documents = list({each.node: each for each in made}.values())
    assert merged_state_of("rules", documents).setting == highest_versions(documents)["rules"]


def test_a_legacy_version_replaces_what_its_signer_had_received_although_its_clock_is_behind() -> None:
    documents = [
        version(NEW, 4, "new", 500, causal_context=CausalContext()),
        version(OLD, 5, "old"),
        version(OLD, 2, "older"),
    ]
    assert texts(merged_state_of("rules", documents)) == ["old"]


def test_a_legacy_version_that_follows_its_signers_own_has_not_seen_a_later_one() -> None:
    documents = [
        version(NEW, 2, "new", 500, causal_context=CausalContext()),
        version(OLD, 3, "old"),
        version(OLD, 4, "older", 9),
    ]
    assert texts(merged_state_of("rules", documents)) == ["new", "older"]


def test_the_end_of_a_trial_by_a_legacy_version_is_no_change() -> None:
    new = version(NEW, 2, "new", 5, causal_context=CausalContext({OLD.admin.hash: 1}))
    merged = merged_state_of("rules", [new, version(OLD, 2, "tried", 10, WALL + 20), version(OLD, 3, "former", 20)])
    assert (texts(merged), merged.winner_has_highest_number) == (["new"], False)


def test_a_causal_context_is_read_as_it_was_written() -> None:
    one, other = OLD.admin.hash, NEW.admin.hash
    causal_context = CausalContext(
        {one: 3}, True, SettingChange(one, 3, WALL, {other: 2}, bytes(8), True, bytes(32)), 4, {(one, 3): True}
    )
    assert read_causal_context(causal_context_as_json(causal_context), 5) == causal_context


@pytest.mark.parametrize(
    "content",
    [
        7,
        {"seen": {}},
        {"seen": [[]]},
        {"original": {}},
        {"disputed": 5},
        causal_context_as_json(CausalContext({OLD.admin.hash: 5})),
    ],
)
def test_a_damaged_causal_context_or_one_that_names_a_later_version_counts_as_none(content: object) -> None:
    assert read_causal_context(content, 5) is None
