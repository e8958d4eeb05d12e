"""No timer outlasts the news: recovery begins when a node learns of a change, and not when a backoff ends."""

import pytest

from scenarios.runner.run_record import Run
from scenarios.script.reading import parse
from scenarios.searching.attempt import attempt

LONG_PARTITION = """
hosts: {near: {count: 1}, far: {count: 2}, clients: {count: 4, role: client, nat: yes}}
timeline:
  - {at: 2 s, partition: {sides: [far, rest]}}
  - {at: 122 s, heal: null, as: healed}
lasts: 16 s
expect:
  eventually: [{converged: null, within: 12 s, after: healed}]
  at-end: [converged]
"""
BLOCK_ON_A_SLOW_LINK = """
hosts:
  peer-a: {count: 1, region: europe, distance: 160ms}
  peer-b: {count: 1, region: europe, distance: 160ms}
  peer-c: {count: 1, region: europe, distance: 160ms}
  laptop: {count: 1, role: client, nat: true, region: europe, distance: 160ms}
  phone: {count: 1, role: client, nat: true, ports: random, region: america, distance: 160ms}
timeline:
  - {at: 1s, traffic: {hosts: laptop, to: phone}}
  - {at: 13.2s, block: {hosts: phone, only-udp: true}}
lasts: 25s
expect: {always: [{outage: 18.4s}]}
"""


@pytest.mark.slow
def test_clients_do_not_lose_a_peer_again_that_is_back_after_a_long_partition() -> None:
    assert attempt(Run(parse(LONG_PARTITION, "made.yaml"), 7, 4, "simulated")).failures == {}


@pytest.mark.slow
def test_a_client_on_a_slow_link_finds_a_block_of_udp_once_for_all_its_tunnels() -> None:
    assert attempt(Run(parse(BLOCK_ON_A_SLOW_LINK, "made.yaml"), 5, 1310, "simulated")).failures == {}
