"""After any boots, restarts and changes of NATs, links, clocks and members, two hosts that exchange packets come to a
working path, and then to the best kind of path.

The long test tries more sequences. With `SMEG_MISHAPS=1000` it tries 1000.
"""

import os

import pytest

from tests.paths.mishaps import TroubledNetwork

SEQUENCES = int(os.environ.get("SMEG_MISHAPS", "120"))
ONCE_FAILED = {
    15: "a clock goes back while UDP is blocked",
    34: "a spare relay has lost its idle tunnel with the relay",
    94: "a peer has forgotten its detour",
    143: "a client has forgotten its direct path",
}


def mistakes(seed):
    network = TroubledNetwork(seed)
    found = network.play()
    return [*found, *network.story] if found else []


@pytest.mark.parametrize("seed", ONCE_FAILED, ids=ONCE_FAILED.values())
def test_paths_recover_from_these_mishaps(seed):
    assert mistakes(seed) == []


@pytest.mark.long
@pytest.mark.parametrize("first", range(0, SEQUENCES, 20))
def test_paths_recover_from_any_mishaps(first):
    assert {seed: found for seed in range(first, first + 20) if (found := mistakes(seed))} == {}
