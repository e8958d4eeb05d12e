"""Single echo requests, on the loopback interface of a host of their own."""

import pytest

from smeg.edges.underlay.pings import ping_once
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import make_world

pytestmark = pytest.mark.slow


def test_no_ping_is_sent_from_another_source_than_the_given_one() -> None:
    with make_world() as world:
        host = world.host("one")
        assert call_on(host, ping_once, "::1", 20.0, "::1") is not None
        assert call_on(host, ping_once, "::1", 20.0, "2001:db8::1") is None
