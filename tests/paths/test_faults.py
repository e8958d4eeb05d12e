"""After any boots, restarts and changes of addresses, NATs, links, clocks and members, two hosts that exchange packets
come to a working path, and then to the best kind of path.

The long test tries more sequences. With `SMEG_FAULTS=1000` it tries 1000.
"""

import os

import pytest

from tests.helpers.variations import long_cases
from tests.paths.faults import TroubledNetwork
from tests.paths.random_networks import started_stage
from tests.paths.talking import talk

SEQUENCES = int(os.environ.get("SMEG_FAULTS", "120"))


def mistakes(seed):
    network = TroubledNetwork(seed)
    found = network.run()
    return [*found, *network.story] if found else []


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [range(3), *long_cases(*(range(first, SEQUENCES, 6) for first in range(3, 9)))])
def test_paths_recover_from_any_faults(seeds):
    assert {seed: found for seed in seeds if (found := mistakes(seed))} == {}


def boot(stage, name):
    stage.hosts[name].lose_power()
    stage.hosts[name].start_daemon()


@pytest.mark.slow
@pytest.mark.parametrize("booted", ["open-1", "open-2"])
def test_two_peers_leave_a_detour_that_one_of_them_has_forgotten(booted):
    stage, pairs = started_stage({"open": 3}, seed=0), [("open-1", "open-2"), ("open-2", "open-1")]
    stage.internet.blocked.add(frozenset(pairs[0]))
    assert talk(stage, pairs, 30.0) == []
    stage.internet.blocked.clear()
    boot(stage, booted)
    assert talk(stage, pairs, 20.0) == []
    assert [stage.path(*pair) for pair in pairs] == ["direct", "direct"]


@pytest.mark.slow
def test_a_client_gets_a_direct_path_again_that_only_the_other_end_remembers():
    stage = started_stage({"open": 4, "phone": 1}, seed=0)
    pairs = [(next(host for host in stage.hosts if stage.path(host, "phone-1") == "relay"), "phone-1")]
    talk(stage, pairs, 5.0)
    assert stage.path(*pairs[0]) == "direct"
    boot(stage, "phone-1")
    assert talk(stage, [pairs[0][::-1]], 10.0) == []
    assert stage.path(*pairs[0]) == "direct"


@pytest.mark.slow
def test_a_peer_notices_that_its_idle_tunnel_with_the_relay_of_a_client_is_broken():
    stage = started_stage({"open": 4, "hotel": 1}, seed=1)
    sender = next(host for host in stage.hosts if stage.path(host, "hotel-1") == "relay")
    stage.internet.blocked.add(frozenset((sender, stage.relay("hotel-1"))))
    assert talk(stage, [(sender, "hotel-1")], 15.0) == []


@pytest.mark.slow
def test_a_peer_leaves_its_detours_when_udp_returns_to_all_but_its_relay():
    stage, others = started_stage({"open": 5}, seed=0), ["open-2", "open-3", "open-4", "open-5"]
    pairs = [("open-1", other) for other in others]
    stage.internet.blocked = set(map(frozenset, pairs))
    assert talk(stage, pairs, 20.0) == []
    detoured = [pair for pair in pairs if stage.path(*pair) == "relay"]
    stage.internet.blocked -= set(map(frozenset, detoured))
    assert talk(stage, pairs, 40.0) == []
    assert {stage.path(*pair) for pair in detoured} == {"direct"}
