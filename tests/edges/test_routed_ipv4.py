"""The remembered routes of a host follow the kernel's."""

import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from smeg.edges.netlink.host_routes import RoutedIpv4
from tests.helpers.nodes import make_world

pytestmark = pytest.mark.slow

STEPS = (
    ("route add 10.7.0.0/16 dev eth0", True),
    ("route delete 10.7.0.0/16", False),
    ("route add 10.7.0.0/16 dev eth0", True),
    ("link set eth0 down", False),
)


def check() -> None:
    with closing(RoutedIpv4()) as routed:
        routed.networks()
        for command, is_routed in STEPS:
            subprocess.run(["ip", *command.split()], check=True)
            assert ("10.7.0.0/16" in map(str, routed.networks())) == is_routed, command


def test_a_route_that_comes_or_goes_is_noticed_also_if_it_goes_with_its_link() -> None:
    program = f"from {__name__} import check; check()"
    with make_world() as world:
        world.host("one").run(["env", f"PYTHONPATH={Path(__file__).parents[2]}", sys.executable, "-c", program])
