"""The machines of a small company, and the ways in which their network changes.

The underlay of the world stands for the internet. The servers and the routers of the NATs are connected to it, and so
is `web`: their gateway, their DNS server, and a site with public addresses. `desktop` is behind `office`.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from scenarios.real.hosts import Host, World
from scenarios.real.nat import Nat
from tests.daemons.lans import plug
from tests.daemons.narrow_links import without_gso
from tests.daemons.phones import Phone
from tests.random_hosts.network import RESOLVER, Addresses, shell

ADMINS = ("paris", "oslo")
SERVERS = (*ADMINS, "office")
LAPTOPS = ("ada", "bo", "cy")
MEMBERS = (*SERVERS, *LAPTOPS)
OFFICE_LAN, LAB_LAN = "192.168.44.0/24", "192.168.45.0/24"
_SITE = {4: "192.0.2.99", 6: "2001:db8:99::1"}


class Network:
    def __init__(self, world: World) -> None:
        self.world = world
        self.hosts = {name: world.host(name) for name in (*MEMBERS, "job", "desktop", "web")}
        self.phone = Phone(world)
        self.hosts["phone"] = self.phone.host
        self.places: dict[str, Nat] = {
            "house": Nat(world, self.hosts["ada"], "house", 1),
            "cafe": Nat(world, self.hosts["bo"], "cafe", 2),
            "hotel": Nat(world, self.hosts["cy"], "hotel", 3, keeps_ports=False),
            "mobile": self.phone.nat,
        }
        self.place_of = {"ada": "house", "bo": "cafe", "cy": "hotel", "phone": "mobile"}
        self.move("job", "cafe")
        for host in world.hosts.values():
            without_gso(host)
        self._build_internet()
        self._build_office()

    def _build_internet(self) -> None:
        web = self.hosts["web"]
        shell(web, *(f"ip address add {address} dev lo" for address in (*_SITE.values(), RESOLVER)))
        for host in [*(self.hosts[name] for name in SERVERS), *(nat.router for nat in self.places.values())]:
            shell(host, *(f"ip route add default via {web.address(family)}" for family in (4, 6)))
        for name in (*MEMBERS, "job"):
            # The daemon of `bo` is its DNS server.
            (self.hosts[name].folder / "resolv.conf").write_text(f"nameserver {'::1' if name == 'bo' else RESOLVER}\n")
            shell(self.hosts[name], "mount --bind resolv.conf /etc/resolv.conf")

    def _build_office(self) -> None:
        office, desktop = self.hosts["office"], self.hosts["desktop"]
        plug(self.world, office, "192.168.44.1/24")
        plug(self.world, desktop, "192.168.44.20/24")
        shell(office, "ip address add 192.168.45.1/24 dev lan")
        shell(
            desktop,
            "ip link delete eth0",
            "ip address add 192.168.45.20/24 dev lan",
            "ip route add default via 192.168.44.1",
        )

    def fixed_addresses(self) -> Addresses:
        """The addresses outside the mesh that never change."""
        return {
            **{("web", family): address for family, address in _SITE.items()},
            **{(name, family): str(self.hosts[name].address(family)) for name in ADMINS for family in (4, 6)},
            ("web.resolver", 4): RESOLVER,
            ("desktop", 4): "192.168.44.20",
            ("desktop.lab", 4): "192.168.45.20",
        }

    def move(self, name: str, place: str) -> None:
        """Put a machine behind the NAT of another place, where it gets another address."""
        self.places[place].add_host(self.hosts[name])
        self.place_of[name] = place

    def renumber(self, place: str) -> None:
        """Give a NAT another outer address. The kernel removes the default route together with the old address."""
        nat = self.places[place]
        nat.move()
        shell(nat.router, f"ip route replace default via {self.hosts['web'].address(4)}")

    @contextmanager
    def cut_off(self, host: Host) -> Iterator[None]:
        """The switch passes no packet from or to this host. Its link stays up, so the host is not told."""
        self.world.run(["bridge", "link", "set", "dev", host.link, "state", "0"]).check_returncode()
        yield
        self.world.run(["bridge", "link", "set", "dev", host.link, "state", "3"]).check_returncode()
