"""CI does not fuzz. This test keeps the targets of the fuzzer working."""

from contextlib import closing

import pytest

from tests.fuzzing.targets import TARGETS


@pytest.mark.slow
@pytest.mark.parametrize("name", TARGETS)
def test_a_target_takes_its_examples_and_refuses_garbage(name):
    with closing(TARGETS[name]()) as target:
        assert sum(map(target.feed, target.examples())) > 0
        assert not target.feed(b"\0\xff")
