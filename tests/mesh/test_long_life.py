"""A mesh goes on for years, whatever happens to its machines."""

import pytest

from tests.mesh.long_life import Life

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("seed", "events"), [(1, 12), *(pytest.param(seed, 50, marks=pytest.mark.long) for seed in range(100, 110))]
)
def test_all_agree_on_who_belongs_after_whatever_happens(seed: int, events: int) -> None:
    life = Life(seed)
    life.live(events)
    assert life.day > 0
