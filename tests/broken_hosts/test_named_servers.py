"""An exit answers ordinary queries itself, and lets the others reach the server that they name."""

import pytest

from tests.broken_hosts.office import SITES, Office
from tests.nodes import wait_for_value
from tests.random_hosts.network import FIXED

pytestmark = pytest.mark.slow


def test_only_a_query_without_recursion_reaches_the_public_server_that_it_names(world):
    office, own_answer = Office(world), "192.0.2.99"
    server = ["dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", f"--address=/example.org/{own_answer}"]
    world.hosts["web"].start(server)
    office.use_exit()

    def answers():
        ask = ["dig", "+short", "+tries=1", "www.example.org"]
        ways = ([f"@{FIXED['web', family]}", flag] for family in (4, 6) for flag in ("+recurse", "+norecurse"))
        return [office.laptop.host.run([*ask, *way], check=False).stdout.strip() for way in ways]

    wait_for_value("the answers", answers, [SITES[0], own_answer] * 2, 20)
