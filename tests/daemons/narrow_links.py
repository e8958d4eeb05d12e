"""Links with a smaller MTU than both ends assume. The switch drops larger packets, and sends no ICMP error."""

from collections.abc import Iterable

from scenarios.real.hosts import Host, World
from smeg.model.host_setup.kernel_routing import PROTOCOL

NARROW, WIDE = 1440, 1500
"""MTUs of a link. With the default MTU of the meshes, a tunnel's packets have up to 1,480 bytes over IPv4."""


def without_gso(host: Host) -> None:
    """Virtual links forward GSO batches without segmenting them, so these would bypass the MTU."""
    host.run(["ip", "link", "set", "eth0", "gso_max_segs", "1"])


def set_link_mtu(world: World, hosts: Iterable[Host], mtu: int) -> None:
    for host in hosts:
        world.run(["ip", "link", "set", host.link, "mtu", str(mtu)]).check_returncode()


def routes_with_mtu(host: Host) -> list[str]:
    """The daemon's routes of both families that have a path MTU."""
    routes = host.run(["ip", "route", "show", "table", "all", "proto", str(PROTOCOL)]).stdout
    return [line for line in routes.splitlines() if " mtu " in line]
