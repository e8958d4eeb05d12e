"""Packets on WireGuard's port that are not for WireGuard here."""

import pytest

from tests.edges.wireguard_port_checks import check_receiving_and_sending, check_without_raw_sockets
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import make_world

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("family", [4, 6])
def test_only_packets_for_others_are_received_and_answers_arrive(family: int) -> None:
    with make_world() as world:
        host = world.host("a")
        # Older kernels allow no more. Newer ones have a limit for each namespace.
        host.run(["sh", "-c", "echo 20480 >/proc/sys/net/core/optmem_max"], check=False)
        call_on(host, check_receiving_and_sending, str(host.address(family)))


def test_without_the_capability_nothing_is_received_and_nothing_fails() -> None:
    with make_world() as world:
        dropped = ["setpriv", "--bounding-set=-net_raw", "--inh-caps=-net_raw"]
        call_on(world.host("a"), check_without_raw_sockets, wrapper=dropped)
