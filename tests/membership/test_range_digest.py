"""The range digest: it follows its definition, whatever changes have led to it. `test_repair.py` tests its use."""

from hashlib import blake2b

from hypothesis import given
from hypothesis import strategies as st

from smeg.crdt.range_digest import DIGEST_BYTES, EMPTY, LEAF, MAX_DEPTH, RangeDigest
from smeg.documents.keys import NodeKey
from tests.helpers.builders import QUICK

# These keys have few different beginnings, so that some ranges are crowded and some trees are deep.
KEYS = st.tuples(st.binary(min_size=1, max_size=2), st.integers(0, 40)).map(
    lambda pair: NodeKey(pair[0].ljust(31, b"\x11") + bytes([pair[1]]))
)
DIGESTS = st.sampled_from([bytes([value]) * 8 for value in range(3)])
CONTENTS = st.dictionaries(KEYS, DIGESTS, max_size=80)


def tree(content: dict[NodeKey, bytes]) -> RangeDigest:
    return RangeDigest().change(content)


@QUICK
@given(CONTENTS.flatmap(lambda content: st.permutations(sorted(content.items()))), DIGESTS)
def test_the_order_of_insertion_and_earlier_values_leave_no_trace(
    items: list[tuple[NodeKey, bytes]], earlier: bytes
) -> None:
    made = RangeDigest()
    for key, _ in reversed(items):
        made = made.change({key: earlier})
    for key, digest in items:
        made = made.change({key: digest})
    assert made.of() == tree(dict(sorted(items))).of()
    assert list(made) == sorted(key for key, _ in items)
    assert len(made) == made.size("") == len(items)


@QUICK
@given(CONTENTS, st.integers(0, 80), st.sets(KEYS, max_size=5))
def test_dropped_keys_leave_no_trace(content: dict[NodeKey, bytes], kept: int, absent: set[NodeKey]) -> None:
    gone = {*list(content)[kept:], *absent}
    made = tree(content).change(dict.fromkeys(gone))
    left = {key: digest for key, digest in content.items() if key not in gone}
    assert made.listing("") == left
    assert [made.of(digits) for digits in ("", "1", "11")] == [tree(left).of(digits) for digits in ("", "1", "11")]


def test_a_range_that_shrinks_to_a_leaf_has_the_digest_of_a_leaf() -> None:
    last, *others = (NodeKey(bytes([15 * number]) * 32) for number in range(LEAF + 1))
    content = dict.fromkeys(others, b"8 bytes.")
    assert tree({**content, last: b"8 bytes."}).change({last: None}).of() == by_definition(content)


@QUICK
@given(CONTENTS, st.text(alphabet="0123456789abcdef", max_size=MAX_DEPTH))
def test_a_range_holds_the_keys_that_begin_with_its_digits(content: dict[NodeKey, bytes], digits: str) -> None:
    made = tree(content)
    expected = {key: digest for key, digest in content.items() if key.hex().startswith(digits)}
    assert made.listing(digits) == expected
    assert made.size(digits) == len(expected)
    assert (made.of(digits) == EMPTY) == (not expected)


@QUICK
@given(CONTENTS, CONTENTS)
def test_a_change_leaves_the_original_tree_as_it_was(base: dict[NodeKey, bytes], changes: dict[NodeKey, bytes]) -> None:
    origin = tree(base)
    changed = origin.change(changes)
    assert origin.listing("") == base
    assert changed.listing("") == {**base, **changes}
    assert changed.of() == tree({**base, **changes}).of()


def by_definition(content: dict[NodeKey, bytes], digits: str = "") -> bytes:
    within = sorted((key, digest) for key, digest in content.items() if key.hex().startswith(digits))
    parts = [key + digest for key, digest in within]
    if len(within) > LEAF and len(digits) < MAX_DEPTH:
        parts = [by_definition(content, digits + part) for part in "0123456789abcdef"]
    return blake2b(b"".join(parts), digest_size=DIGEST_BYTES).digest() if within else EMPTY


@QUICK
@given(CONTENTS, st.text(alphabet="0123456789abcdef", max_size=5))
def test_a_digest_is_what_the_definition_says(content: dict[NodeKey, bytes], digits: str) -> None:
    """Other replicas compute the same digest, perhaps with another version."""
    for name in (digits, next(iter(content), b"").hex()[: len(digits)]):
        assert tree(content).of(name) == by_definition(content, name)
        assert tree(content).parts(name) == [by_definition(content, name + part) for part in "0123456789abcdef"]
