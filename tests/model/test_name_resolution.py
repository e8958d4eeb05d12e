"""An id means its owner, whatever names there are."""

from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.model.membership.name_resolution import Candidate, NameResolver, owner_of_id
from tests.helpers.builders import QUICK

KEYS = st.lists(st.binary(min_size=32, max_size=32).map(NodeKey), min_size=2, max_size=6, unique_by=lambda key: key[:2])


@QUICK
@given(KEYS, st.integers(1, 52), st.integers(0, 2))
def test_the_length_of_a_text_decides_between_an_id_and_a_name(keys: list[NodeKey], length: int, rank: int) -> None:
    owner, *others = keys
    text = node_id(owner)[:length]
    naming = NameResolver(
        [Candidate(owner, node_id(owner), (), rank), *(Candidate(key, node_id(key), (text,)) for key in others)]
    )
    if length >= 12:
        assert naming.meanings(text) == [owner]
    else:
        assert set(naming.meanings(text)) == set(keys if length >= 4 and rank == 0 else others)
    assert owner_of_id(sorted(keys), text) == (owner if length >= 12 else None)
    assert owner_of_id(sorted(others), text) is None
