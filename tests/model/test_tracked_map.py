"""The difference between any two versions of a map is found, however they descend from each other."""

from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.keys import NodeKey
from smeg.model.membership.rings import sorted_differences
from smeg.model.tracked_map import KEPT_STEPS, Selection, TrackedMap, changed_keys

CHANGES = st.dictionaries(st.integers(0, 9), st.none() | st.integers(0, 2), max_size=3)
SOME_KEYS = st.sets(st.integers(0, 299), max_size=6)


@given(st.lists(st.tuples(st.integers(1, 4), CHANGES), max_size=12))
def test_any_two_versions_know_their_difference(steps):
    maps, models = [TrackedMap({0: 0})], [{0: 0}]
    for back, changed in steps:
        parent = -min(back, len(maps))
        maps.append(maps[parent].change(changed))
        models.append({key: value for key, value in (models[parent] | changed).items() if value is not None})
    for one, model in zip(maps, models, strict=True):
        assert dict(one) == model
        assert changed_keys(one, maps[-1]) == {key for key, _ in model.items() ^ models[-1].items()}
        assert (one == maps[-1]) == (model == models[-1])


@given(st.lists(CHANGES, max_size=12))
def test_a_selection_follows_the_changes(steps):
    entries, selection = TrackedMap({0: 1}), Selection(lambda key, value: (key + value) % 2 == 1)
    for changed in steps:
        entries = entries.change(changed)
        assert selection.of(entries) == {key: value for key, value in entries.items() if (key + value) % 2}


def test_a_listener_that_has_missed_many_versions_still_gets_the_difference():
    first = last = TrackedMap({-1: 0})
    for number in range(2 * KEPT_STEPS):
        last = last.change({number: 1})
    assert changed_keys(first, last) == set(range(2 * KEPT_STEPS))


@given(SOME_KEYS, SOME_KEYS)
def test_the_differences_of_sorted_lists_are_those_of_their_sets(first, second):
    one, other = ({NodeKey(n.to_bytes(32)) for n in range(300) if n not in without} for without in (first, second))
    assert sorted_differences(tuple(sorted(one)), tuple(sorted(other))) == (sorted(one - other), sorted(other - one))
