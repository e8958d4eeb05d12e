"""Hosts for the tests of the plan: one ordinary example, and random ones."""

from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, IPv6Network, ip_address, ip_interface, ip_network
from random import Random

from actors.host.forwarding import forwarding_sysctl
from actors.host.layout import GLOBAL_FORWARDING, Layout
from actors.host.plan import plan_host
from smeg.model.host_setup.forwarding import Mode
from smeg.model.host_setup.host_plan import HostFacts, HostLink, HostPlan, HostSettings, MeshOnHost
from smeg.model.routes.exit_choice import ExitExceptions, ExitOverride
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.local_shares import LocalShares
from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.routes.shares import Share
from smeg.model.settings.service_addresses import PortRange, ServiceAddress
from smeg.util.replacing import replace
from tests.helpers.variations import long_cases

LAN, FAR_LAN, PUBLIC = map(IPv4Network, ("192.168.1.0/24", "192.168.7.0/24", "198.51.100.0/24"))
LAN_6, FAR_LAN_6, ADVERTISED = map(IPv6Network, ("2001:db8:1::/64", "2001:db8:7::/64", "2001:db8:80::/41"))
HOME = MeshOnHost("a" * 32, "smeg-home", IPv6Network("fd0a::/64"), IPv4Interface("10.7.0.1/16"), answers_dns=True)
WORK = MeshOnHost("b" * 32, "smeg-work", IPv6Network("fd0b::/64"), IPv4Interface("10.8.0.1/16"), answers_dns=True)
UPLINK = HostLink("wan", (ip_interface("203.0.113.2/24"), ip_interface("2001:db8:f::2/64")), frozenset({4, 6}))
INSIDE = HostLink("lan", (ip_interface("192.168.1.1/24"), ip_interface("2001:db8:1::1/64")))
CONTAINERS = HostLink("docker0", (ip_interface("172.17.0.1/16"),), is_for_containers=True)
DEVICE = (IPv6Network("fd0a::d/128"), IPv4Network("10.7.192.9/32"))
WIKI = ServiceAddress("wiki", IPv4Address("10.7.191.9"), (), (PortRange("tcp", 80, 80), PortRange("udp", 53, 55)))
EXCEPTED = ("0.0.0.0/0", "10.0.0.0/8", "10.7.0.0/24", "203.0.113.64/26", "192.0.2.7", "::/0", "2001:db8::/32")
EXCEPTIONS = ExitExceptions(tuple(map(ip_network, (*EXCEPTED[1:], "192.0.2.7"))), (1234, 1234, 60000))
"""They repeat and overlap each other, the meshes, the uplink and the shared networks."""
INTERFACES = ("all", "default", "wan", "lan", "docker0", HOME.interface, WORK.interface)
SEED_RANGES = [range(50), *long_cases(range(50, 150))]
"""The seeds of the random hosts."""


def sysctls(forwards: bool = False, rp_filter: int = 0, is_old: bool = False) -> dict[str, str]:
    """The settings of a kernel. `is_old`: before Linux 6.17."""
    found = {GLOBAL_FORWARDING[6]: str(int(forwards))}
    for name in INTERFACES:
        found |= {
            forwarding_sysctl(name, 4): str(int(forwards)),
            f"ipv4/conf/{name}/rp_filter": str(rp_filter),
            f"ipv4/conf/{name}/src_valid_mark": "0",
            f"ipv6/conf/{name}/accept_ra": "1",
        }
        found |= {} if is_old else {forwarding_sysctl(name, 6): "0"}
    return found


@dataclass(frozen=True)
class Case:
    """The arguments of `plan_host`."""

    exit: ExitOverride = field(default_factory=ExitOverride)
    shared: LocalShares = field(default_factory=LocalShares)
    advertised: frozenset[IPv6Network] = frozenset()
    mode: Mode = Mode.MESH
    meshes: tuple[MeshOnHost, ...] = (HOME,)
    facts: HostFacts = field(default_factory=lambda: HostFacts((UPLINK, INSIDE), sysctls=sysctls()))
    accepts_defaults: bool = False
    answers_containers: bool = False

    @property
    def settings(self) -> HostSettings:
        behind = self.advertised.union(self.shared.ipv6, [DEFAULT_ROUTE] if self.exit.offer else [])
        routes = RoutePolicy(behind, shares=self.shared.ipv4)
        return HostSettings(routes, self.exit, self.shared, self.mode, answers_containers=self.answers_containers)

    def planned(self, is_filtered: bool = True) -> tuple[Layout, HostPlan]:
        shares = tuple(
            replace(each, mapped_subnet=each.mapped_subnet or 130 + at) for at, each in enumerate(self.shared.ipv4)
        )
        meshes = [replace(mesh, local_subnets=shares) for mesh in self.meshes]
        has_kill_switch = bool(self.exit.use_now or self.accepts_defaults)
        return plan_host(self.settings, meshes, self.facts, has_kill_switch, False, [51800], is_filtered)

    def plan(self, is_filtered: bool = True) -> HostPlan:
        return self.planned(is_filtered)[1]

    def with_facts(self, **changes: object) -> Case:
        return replace(self, facts=replace(self.facts, **changes))


def random_case(random: Random) -> Case:
    def some(*choices: object) -> tuple:
        return tuple(each for each in choices if random.random() < 0.5)

    def maybe() -> bool:
        return random.random() < 0.5

    ipv4 = some(Share(LAN, "oslo", translated=maybe()), Share(IPv4Network("192.168.1.20/32"), "bern"))
    ipv6 = {network: maybe() for network in some(LAN_6)}
    meshes = tuple(
        replace(
            mesh,
            address=mesh.address if random.random() < 0.8 else None,
            has_ipv4_exit=maybe(),
            remote_subnets=some(FAR_LAN, LAN, PUBLIC, IPv4Network("192.168.0.0/16"), FAR_LAN_6, LAN_6),
            bridged=some(IPv6Network("fd0c::/64")),
            device_network=IPv4Network((mesh.address.network[0xC000], 18)) if maybe() else None,
            **(
                dict.fromkeys(("devices", "exit_devices", "foreign_devices")[: random.randrange(4)], DEVICE)
                if mesh is HOME
                else {}
            ),
            has_dns_fallback=maybe(),
            forwards_between_members=maybe(),
            is_bridged=maybe(),
            forbidden=some(LAN, LAN_6, DEFAULT_ROUTE) if maybe() else (),
        )
        for mesh in some(HOME, HOME, WORK)[-2:]
    )
    facts = HostFacts(
        links=some(UPLINK, INSIDE, CONTAINERS),
        mesh_addresses=some(ip_address("fd0a::1")),
        servers=some(ip_address("192.168.7.1"), ip_address("2001:db8:7::53")),
        sysctls=sysctls(maybe(), random.randrange(3), maybe()),
        can_rewrite_packets=maybe(),
    )
    case = Case(
        ExitOverride(maybe() or None, "", maybe() and maybe(), maybe(), maybe()),
        LocalShares(ipv4, ipv6, both_ways=frozenset(some(*(each.network for each in ipv4), *ipv6))),
        frozenset(some(ADVERTISED)),
        random.choice(list(Mode)),
        tuple({mesh.id: mesh for mesh in meshes}.values()),
        facts,
        accepts_defaults=maybe() and maybe(),
    )
    exceptions = ExitExceptions(some(*map(ip_network, EXCEPTED)), some(1234, 60000))
    return replace(case, exit=replace(case.exit, exceptions=exceptions)) if maybe() else case
