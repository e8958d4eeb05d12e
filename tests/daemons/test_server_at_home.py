"""The only peer is behind a router with forwarded ports and without hairpin NAT. A laptop comes and goes.

The other network has the same private range as the home, and another host has the server's address there.
"""

import pytest

from scenarios.real.nat import INSIDE
from tests.daemons.fresh import fresh
from tests.daemons.natted import Nat
from tests.daemons.typing_up import cli
from tests.helpers.nodes import ask_daemon, make_world, wait_for, wait_for_value

pytestmark = pytest.mark.slow

PUBLIC = "203.0.113.7"
HOME, ELSEWHERE = 1, 2
FORWARD = f"""
table ip nat {{
  chain in {{
    type nat hook prerouting priority -100
    iifname "eth0" tcp dport {{ 51800, 51820 }} dnat to {INSIDE}
    iifname "eth0" udp dport 51820 dnat to {INSIDE}
  }}
}}
flush chain ip filter through
"""


@pytest.mark.long
def test_a_laptop_joins_at_home_and_reaches_the_server_by_udp_wherever_it_goes() -> None:
    with make_world() as world:
        world.wireguard()
        server, laptop = fresh(world, "server"), fresh(world, "laptop")
        home, elsewhere = Nat(world, HOME, server), Nat(world, ELSEWHERE)
        home.add_host(laptop)
        home.router.run(["ip", "address", "add", f"{PUBLIC}/32", "dev", "eth0"])
        home.router.run(["nft", "-f", "-"], input=FORWARD)
        elsewhere.router.run(["ip", "route", "add", PUBLIC, "dev", "eth0"])

        assert f"only in the network of {INSIDE}" in cli(server, "up", "--no-invite")["confined"]
        made = cli(server, "up", "--public-endpoint", PUBLIC)
        joined = cli(laptop, *made["next"].split()[1:])
        assert (made["confined"], joined["confined"], joined["reached"]) == ("", "", ["server"])

        def seen(name: str, *fields: str) -> list[object]:
            (row,) = (row for row in ask_daemon(laptop, "members", mesh="home")["members"] if row["name"] == name)
            return [row.get(field) for field in fields]

        def answers() -> bool:
            return laptop.run(["ping", "-c1", "-W1", made["address"]], check=False).returncode == 0

        wait_for_value("the laptop's role", lambda: seen("laptop", "role"), ["client"], 30)
        for network, host in ((ELSEWHERE, PUBLIC), (HOME, INSIDE)):
            world.run(("ip", "link", "set", laptop.link, "master", f"lan{network}")).check_returncode()
            laptop.run(["ip", "neighbour", "flush", "all"])
            wait_for("the server answers", answers, 30)
            expected = ["alive", "direct", f"{host}:51820"]
            wait_for_value("the server", lambda: seen("server", "state", "path", "last_endpoint"), expected, 30)
            wait_for("the laptop is healthy", lambda: ask_daemon(laptop, "status")["healthy"], 30)
