"""A persistent map behaves like a dict that is copied before each change."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.util.persistent_map import Map

KEYS = st.binary(max_size=1)


@given(st.lists(st.tuples(KEYS, st.none() | st.integers())))
def test_each_version_keeps_its_entries(changes: list[tuple[bytes, int | None]]) -> None:
    versions: list[tuple[Map[bytes, int], dict[bytes, int]]] = [(Map(), {})]
    for key, value in changes:
        last, model = versions[-1]
        assert dict(last.items()) == model, "a scan before the change"
        if value is not None:
            versions.append((last.insert(key, value), model | {key: value}))
        elif key in model:
            versions.append((last.remove(key), {other: model[other] for other in model if other != key}))

    for version, model in versions:
        assert dict(zip(version, version.values(), strict=True)) == model
        assert version == Map(model)
        assert hash(version) == hash(Map(model))
        assert (version == versions[-1][0]) == (model == versions[-1][1])


def test_equal_maps_have_the_same_order() -> None:
    entries = {str(number): number for number in range(100)}
    grown: Map[str, int] = Map()
    for key in reversed(entries):
        grown = grown.insert(key, entries[key])
    assert list(grown) == list(Map(entries)) == list(Map({"0": 0}).update(entries))


def test_a_missing_key_cannot_be_removed() -> None:
    with pytest.raises(KeyError):
        Map({"here": 1}).remove("missing")


def test_a_view_copies_nothing_until_it_is_scanned() -> None:
    entries = Map({"key": 1})
    trie = entries.table
    values, items = entries.values(), entries.items()
    assert entries.table is trie
    assert (list(values), list(items)) == ([1], [("key", 1)])
    assert entries.table is not trie
