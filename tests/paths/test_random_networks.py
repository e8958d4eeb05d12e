"""In any network, members reach each other by the best path that there is, and report which one it is.

The long tests try more networks. With `SMEG_NETWORKS=1000` they try 1000.
"""

import os
from collections.abc import Iterable

import pytest

from tests.paths.random_networks import RandomNetwork
from tests.paths.without_net_raw import decrypt_on

pytestmark = pytest.mark.slow

NETWORKS = int(os.environ.get("SMEG_NETWORKS", "80"))
NETWORKS_IN_CI = 2


def seeds_by_suite(in_ci: int, total: int) -> list:
    return [
        pytest.param(range(1), id="quick"),
        pytest.param(range(1, in_ci), id="slow", marks=pytest.mark.slow),
        *(pytest.param([seed], id=f"long {seed}", marks=pytest.mark.long) for seed in range(in_ci, total)),
    ]


@pytest.mark.parametrize("seeds", seeds_by_suite(NETWORKS_IN_CI, NETWORKS))
def test_everybody_reaches_everybody_directly_where_the_networks_allow_it(seeds: Iterable[int]) -> None:
    mistakes = {seed: RandomNetwork(seed).run() for seed in seeds}
    assert {seed: each for seed, each in mistakes.items() if each} == {}


@pytest.mark.parametrize("seeds", seeds_by_suite(NETWORKS_IN_CI, NETWORKS // 4))
@pytest.mark.long
def test_relays_without_net_raw_reach_everybody_too(seeds: Iterable[int], monkeypatch: pytest.MonkeyPatch) -> None:
    decrypting = frozenset[str]()
    decrypt_on(monkeypatch, lambda name: name in decrypting)
    found = {}
    for seed in seeds:
        network = RandomNetwork(seed)
        decrypting = network.decrypting = frozenset(network.hosts[seed % 2 :: 2])
        found[seed] = network.run()
    assert {seed: mistakes for seed, mistakes in found.items() if mistakes} == {}
