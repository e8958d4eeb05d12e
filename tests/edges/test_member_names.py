"""The name of a member is found while the exit blocks the queries of a DNS cache on this host."""

from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from scenarios.real.hosts import Host, World
from smeg.edges.underlay.remote_hosts import resolve_member
from smeg.model.tunnels.interface import DIRECT_MARK, EXIT_MARK
from tests.daemons.host_resolvers import DNSMASQ, own_resolvers, set_resolvers, sh
from tests.helpers.child_calls import call_on
from tests.helpers.left_out import need
from tests.helpers.nodes import wait_for

NAME, BY_UPSTREAM, BY_ROUTER, BY_FILE, STALE = "exit.example.org", "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"
ONLY_DIRECT = f"""
table inet closed {{
  chain c {{
    type filter hook output priority filter
    oifname != lo meta mark != {DIRECT_MARK} udp dport 53 drop
  }}
}}
"""
pytestmark = pytest.mark.long
NO_CACHE = "127.0.0.9"


@dataclass
class Laptop:
    host: Host
    announced: str
    """The address of a DNS server that only NetworkManager knows."""

    def finds(self, name: str = NAME, doubted: bool = False) -> list[str]:
        return list(call_on(self.host, resolve_member, name, doubted, env={"RES_OPTIONS": "timeout:1 attempts:1"}))


def serve(host: Host, *options: str) -> None:
    host.start([*DNSMASQ.split(), *options])
    wait_for("dnsmasq listens", lambda: ":53 " in host.run(["ss", "-lun"]).stdout, 5)


@pytest.fixture(scope="module")
def made(world: World) -> Laptop:
    need("dnsmasq", "nft", "ss")
    host, upstream, router, announced = map(world.host, ("laptop", "upstream", "router", "announced"))
    for server, address in ((upstream, BY_UPSTREAM), (router, BY_ROUTER), (announced, BY_FILE)):
        serve(server, f"--address=/example.org/{address}")
    cache = ("--bind-interfaces", "--listen-address=127.0.0.1", f"--server={upstream.address(4)}")
    serve(host, *cache, f"--host-record=stale.example.org,{STALE}")
    own_resolvers(host)
    sh(host, f"ip route add default via {router.address(4)}; ip route add unreachable default table 77")
    host.run(["nft", "-f", "-"], input=ONLY_DIRECT)
    return Laptop(host, str(announced.address(4)))


@pytest.fixture
def laptop(made: Laptop) -> Iterator[Laptop]:
    """A host whose exit is gone."""
    set_resolvers(made.host, "127.0.0.1")
    sh(made.host, f"ip rule add fwmark {EXIT_MARK} lookup 77")
    yield made
    sh(made.host, "ip rule flush table 77; rm -rf /run/NetworkManager")


def test_the_server_behind_a_dnsmasq_is_asked(laptop: Laptop) -> None:
    assert laptop.finds() == [BY_UPSTREAM]


def test_behind_another_cache_the_announced_server_is_asked_or_else_the_router(laptop: Laptop) -> None:
    set_resolvers(laptop.host, NO_CACHE)
    assert laptop.finds() == [BY_ROUTER]
    file = "/run/NetworkManager/no-stub-resolv.conf"
    sh(laptop.host, f"mkdir /run/NetworkManager; echo nameserver {laptop.announced} >{file}")
    assert laptop.finds() == [BY_FILE]


def test_a_cached_address_is_enough_until_the_member_does_not_respond_there(laptop: Laptop) -> None:
    assert laptop.finds("stale.example.org") == [STALE]
    assert laptop.finds("stale.example.org", doubted=True) == [BY_UPSTREAM, STALE]


def test_a_host_that_uses_no_exit_asks_only_its_own_servers(laptop: Laptop) -> None:
    set_resolvers(laptop.host, NO_CACHE)
    sh(laptop.host, "ip rule flush table 77")
    assert laptop.finds() == []
