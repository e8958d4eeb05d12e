"""A node whose clock is years behind signs nothing with a time limit: for all others it would have expired already."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.mesh.authority import Authority
from actors.mesh.devices.device_commands import with_device
from actors.mesh.mesh_creation import create_mesh
from smeg.documents.keys import node_key, wireguard_text
from smeg.errors import LocalError
from smeg.problems.clock_check import EARLIEST_PLAUSIBLE_TIME, check_clock, utc_time
from tests.helpers.builders import VERIFIER, WALL, secret

KEYS = (secret("identity"), secret("curve"), secret("wireguard"))


def refused(wall: int) -> list[str]:
    """The error codes of three attempts at this time: to make a mesh, an invitation and a static client."""
    stored = create_mesh("home", *KEYS, "smeg-home", 1, bytes, WALL)
    phone = wireguard_text(node_key(secret("phone")))
    attempts = (
        lambda: create_mesh("home", *KEYS, "smeg-home", 1, bytes, wall),
        lambda: Authority(stored, VERIFIER, bytes, lambda: wall).invite({}, ()),
        lambda: with_device((), "phone", phone, wall, WALL),
    )
    codes = []
    for attempt in attempts:
        with pytest.raises(LocalError) as caught:
            attempt()
        codes.append(caught.value.problem.code)
    return codes


@given(st.integers(0, EARLIEST_PLAUSIBLE_TIME - 1))
def test_nothing_with_a_time_limit_is_made_before_the_clock_is_set(wall: int) -> None:
    assert refused(wall) == ["clock-wrong"] * 3


def test_the_refusal_names_the_date_and_a_clock_that_may_be_right_is_believed() -> None:
    with pytest.raises(LocalError, match="1970-01-01"):
        check_clock(60)
    check_clock(EARLIEST_PLAUSIBLE_TIME)
    check_clock(WALL)


def test_a_time_after_2038_has_a_date() -> None:
    assert utc_time(2**32).isoformat() == "2106-02-07T06:28:16+00:00"
