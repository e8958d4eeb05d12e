"""A fixture for the tests of the transport."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from tests.edges.transports import Outside


@pytest.fixture
def outside() -> Iterator[Outside]:
    with ExitStack() as stack:
        yield Outside(stack)
