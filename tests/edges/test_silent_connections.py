"""If there are too many silent connections, one of them is ended, but never the only one of its address."""

from hypothesis import given
from hypothesis import strategies as st

from actors.gossip.edges.connections import ConnectionsBySource
from tests.helpers.builders import QUICK

SOURCES = st.sampled_from(["192.0.2.1", "198.51.100.7", "2001:db8::/64"])


@QUICK
@given(st.lists(SOURCES, max_size=60), st.integers(1, 5), st.integers(2, 9))
def test_the_oldest_of_the_address_with_most_goes(sources: list[str], of_one: int, of_all: int) -> None:
    silent, open_now = ConnectionsBySource(of_one), list[tuple[int, str]]()
    for descriptor, source in enumerate(sources):
        silent.add(descriptor, source)
        open_now.append((descriptor, source))
        ended = silent.oldest_over_limit(source)
        if ended is None and len(silent) > of_all:
            ended, _ = silent.oldest_of_busiest()
        if ended is not None:
            silent.discard(ended)
            loser = dict(open_now)[ended]
            counts = [source for _, source in open_now]
            assert counts.count(loser) > of_one or counts.count(loser) == max(map(counts.count, counts))
            assert ended == min(descriptor for descriptor, source in open_now if source == loser)
            open_now.remove((ended, loser))
        assert len(silent) == len(open_now) <= of_all
        assert all([each for _, each in open_now].count(source) <= of_one for source in sources)
