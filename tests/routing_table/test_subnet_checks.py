"""A new subnet takes neither the site nor the addresses of another router."""

from ipaddress import ip_network

import pytest

from actors.routing_table.core import RoutingTable
from smeg import messages as m
from smeg.config.configuration import parse
from smeg.model.addressing.ipv4 import parse_mapped, unmapped
from smeg.model.routes import shares
from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.subnet_checks import SubnetChecks
from smeg.util.replacing import replace
from tests.helpers.builders import WALL, grant
from tests.routing_table.routed_meshes import Daemon, Meshes

MAY = grant(prefixes=("::ffff:0.0.0.0/96", "2001:db8::/32"))
LAN = "192.168.1.0/24"
NESTED = pytest.mark.parametrize(
    ("wide", "narrow"), [("172.20.0.0/16", "172.20.0.0/24"), ("2001:db8:1::/48", "2001:db8:1::/64")]
)


def sharing(name: str, entry: str) -> RoutePolicy:
    return parse(f"backend: dry-run\nname: {name}\nshare: [{entry}]", "node.yaml").routes


class Routers(Meshes):
    def __init__(self) -> None:
        super().__init__("a")
        self.id = self["a"].id
        self.laptop = self.add("laptop", "a")
        self._policies: dict[str, RoutePolicy] = {}

    def join(self, label: str, entry: str, name: str = "") -> Daemon:
        self._policies[label] = sharing(name or label, entry)
        daemon = self.add(label, "a", self._policies[label], MAY)
        self.wait()
        self.wait()
        return daemon

    def restart(self, *labels: str) -> None:
        for label in labels:
            daemon = self.daemons[label]
            daemon.table = RoutingTable(daemon.key, self._policies[label], lambda: WALL)
            daemon.admitted.clear()
        self.wait()
        self.wait()

    def tell(self, label: str, message: m.NetworksLost) -> None:
        self.daemons[label].table.handle(message, self.now)
        self.wait()

    def site(self, label: str) -> str:
        (share,) = self.daemons[label].advertisements[self.id].shares
        return share.site

    def is_offered(self, subnet: str) -> bool:
        return ip_network(subnet) in map(unmapped, self.laptop.routes[self.id].offered)


@pytest.fixture
def world() -> Routers:
    return Routers()


@pytest.mark.parametrize("second", [LAN, "192.168.2.0/24"])
def test_a_namesake_gets_its_own_site_and_keeps_it(world: Routers, second: str) -> None:
    world.join("one", LAN, name="pi")
    world.tell("one", m.NetworksLost(frozenset({parse_mapped(LAN)})))
    world.join("two", second, name="pi")
    site = world.site("two")
    assert site.startswith("pi-")
    del world.daemons["one"]
    world.restart("two")
    assert world.site("two") == site


def test_a_router_joins_a_default_site_by_naming_it(world: Routers) -> None:
    world.join("one", LAN, name="pi")
    world.join("two", f"{{network: {LAN}, site: pi}}")
    world.restart("one", "two")
    assert world.site("one") == world.site("two") == "pi"


def test_namesakes_that_begin_at_once_part(world: Routers) -> None:
    world.add("one", "a", sharing("pi", LAN), MAY)
    world.join("two", LAN, name="pi")
    assert world.site("one") != world.site("two")


def test_namesakes_that_were_one_site_before_the_upgrade_stay_one(world: Routers) -> None:
    for label in ("one", "two"):
        world.add(label, "a", replace(sharing("pi", LAN), without_site=frozenset()), MAY)
    world.wait()
    world.wait()
    for label in ("one", "two"):
        world.join(label, LAN, name="pi")
    assert world.site("one") == world.site("two") == "pi"


@NESTED
@pytest.mark.parametrize("is_withheld", [False, True])
def test_a_later_narrower_subnet_waits_for_an_admin(world: Routers, wide: str, narrow: str, is_withheld: bool) -> None:
    world.join("cloud", wide)
    if is_withheld:
        world.tell("cloud", m.NetworksLost(frozenset({parse_mapped(wide)})))
    home = world.join("home", narrow)
    world.tell("home", m.NetworksLost(frozenset({parse_mapped(narrow)})))
    world.restart("home")
    assert (world.is_offered(narrow), home.problems[world.id]) == (False, ["subnet-conflict"])

    world.tag("a", "home", shares.NESTING_TAG)
    world.wait()
    assert (world.is_offered(narrow), home.problems[world.id]) == (True, [])


@NESTED
def test_a_narrower_subnet_that_is_published_stays(world: Routers, wide: str, narrow: str) -> None:
    world.join("home", narrow)
    world.join("cloud", wide)
    world.tell("home", m.NetworksLost(frozenset({parse_mapped(narrow)})))
    world.restart("home", "cloud")
    assert world.is_offered(wide)
    assert world.daemons["home"].problems[world.id] == []
    assert world.is_offered(narrow)


def test_a_site_may_share_a_part_of_its_own_subnet(world: Routers) -> None:
    world.join("cloud", "172.20.0.0/16")
    world.join("spare", "{network: 172.20.0.0/24, site: cloud}")
    assert world.is_offered("172.20.0.0/24")


@pytest.mark.parametrize(("earlier", "code"), [("172.20.0.0/24", "range-taken"), ("172.20.0.0/16", "subnet-conflict")])
def test_a_mapped_subnet_takes_no_addresses_either(world: Routers, earlier: str, code: str) -> None:
    world.join("cloud", earlier)
    home = world.join("home", f"{{network: {LAN}, as: 172.20.0.0/24}}")
    vias = {route.via for route in world.laptop.routes[world.id].ipv4 if route.prefix.subnet_of(parse_mapped(earlier))}
    assert vias == {world.daemons["cloud"].key}
    assert (world.is_offered(LAN), home.problems[world.id]) == (True, [code])


@NESTED
def test_a_conflict_is_foreseen_before_the_subnet_is_allowed(world: Routers, wide: str, narrow: str) -> None:
    world.join("cloud", wide)
    subnet = ip_network(narrow)
    wanted = shares.Share(subnet, "laptop") if subnet.version == 4 else subnet

    def foreseen():
        facts = world.laptop.table._meshes[world.id].facts
        return SubnetChecks(world.laptop.key).foresee(wanted, facts, RoutePolicy(), "a")

    assert f"out of {wide} of cloud" in foreseen().message
    world.tag("a", "laptop", shares.NESTING_TAG)
    world.wait()
    assert foreseen() is None
