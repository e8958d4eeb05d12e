"""In any network, members reach each other by the best path that there is, and report which one it is.

The long tests try more networks. With `SMEG_NETWORKS=1000` they try 1000.
"""

from __future__ import annotations

import os
from collections.abc import Iterable

import pytest

from smeg.gossip_versions import Since
from smeg.model.membership.record_settings import MeshSettings
from smeg.replacing import replace
from tests.paths.random_networks import RandomNetwork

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
def test_members_of_an_older_version_are_reached_too(seeds: Iterable[int], monkeypatch: pytest.MonkeyPatch) -> None:
    """Relays have to decrypt their packets."""
    old = frozenset[str]()
    made = MeshSettings.own_record

    def as_older(settings: MeshSettings, *arguments: object) -> object:
        record = made(settings, *arguments)
        return replace(record, protocol=Since.END_TO_END - 1) if record.name in old else record

    monkeypatch.setattr(MeshSettings, "own_record", as_older)
    found = {}
    for seed in seeds:
        network = RandomNetwork(seed)
        old = network.old = frozenset(network.hosts[seed % 2 :: 2])
        found[seed] = network.run()
    assert {seed: mistakes for seed, mistakes in found.items() if mistakes} == {}
