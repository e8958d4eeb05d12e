"""A chain of meshes with the WireGuard of the kernel. When one of two bridges dies, the other takes over."""

import pytest

from tests.daemons.real_meshes import SETTLES, SOON, Meshes
from tests.helpers.nodes import PATIENCE, make_world, wait_for_value

pytestmark = [pytest.mark.kernel, pytest.mark.timeout(800)]
CHAIN = {
    "alps": ("a", "ab1", "ab2"),
    "baltic": ("ab1", "ab2", "bc"),
    "cyclades": ("bc", "cd"),
    "dolomites": ("cd", "d"),
}
PATIENT = {"suspectAfter": min(10.0, 3 * PATIENCE), "heartBeatInterval": 20}
"""On an emulated processor, a living node may be silent for seconds."""


def test_a_chain_of_four_meshes_of_which_the_first_two_have_a_bridge_to_spare() -> None:
    with make_world() as world:
        if world.wireguard() != "kernel":
            pytest.skip("this kernel has no WireGuard")
        names = {name for within in CHAIN.values() for name in within}
        _fail_over(Meshes(world, CHAIN, "kernel", dict.fromkeys(names, PATIENT)))


def _fail_over(chain: Meshes) -> None:
    chain.form()
    end = chain.home("d")
    chain.reached("a", "d", SETTLES)
    chain.reached("d", "a", SOON)
    wait_for_value("the later steps", lambda: chain.steps("a", end)[1:], ["bc", "cd", end], SETTLES)
    first = chain.steps("a", end)[0]
    chain.wait_for_hops("a", end, [first, "bc", "cd", "d"])

    chain.power_off(first)
    took = chain.reached("a", "d", SOON)
    print(f"\nreached by the other bridge {took:.1f} s after the first had died")
    (second,) = {"ab1", "ab2"} - {first}
    chain.wait_for_steps("a", end, [second, "bc", "cd", end])
    chain.wait_for_hops("a", end, [second, "bc", "cd", "d"])
