"""The small internet that `model.py` draws, and the names of its addresses.

The machine `resolver` is the router in its middle. It also routes the public IPv6 network of the host's LAN, and both
networks of the office. So the printer reaches the host without a tunnel, from an address that a member shares.
It routes the depot's networks, too, so a packet for them that misses the mesh gets an answer.
"""

import os
from functools import partial
from ipaddress import ip_interface

from scenarios.real.hosts import Host, World
from tests.daemons.narrow_links import NARROW, without_gso
from tests.helpers.nodes import all_at_once

Addresses = dict[tuple[str, int], str]
"""Addresses by their name and family."""

LAN = ("192.168.1.0/24", "2001:db8:a::/64")
OFFICE = ("192.168.2.0/24", "2001:db8:b::/64")
DEPOT = ("192.168.3.0/24", "2001:db8:c::/64")
CONTAINERS = ("172.17.0.0/16", "fd00:17::/64")
PRIVATE_UPLINK = "192.168.0.0/24"
RESOLVER = "192.0.2.53"
USER_ID = 65534
"""The host's user `nobody`."""
HAS_USER = os.geteuid() == 0
"""An ordinary user's namespace has no other user than root."""
EXCEPTED_NETWORKS = {
    "": (),
    "ipv4": ("198.18.6.0/24",),
    "ipv6": ("2001:db8:6::2/128",),
    "wide": ("10.0.0.0/8", "128.0.0.0/1", "198.18.6.0/24", "2000::/3", "fc00::/7"),
}
"""The narrow ones hold `web`. The wide ones overlap, and hold all machines, the meshes and the shared networks."""
_PUBLIC = ("host", "far", "laptop", "partner", "phone", "web", "depot")
"""Each of these machines has a link of its own to the router."""
_NAMED = {
    **{name: (f"198.18.{n}.2/24", f"2001:db8:{n}::2/64") for n, name in enumerate(_PUBLIC, 1)},
    **{f"resolver.{name}": (f"198.18.{n}.1/24", f"2001:db8:{n}::1/64") for n, name in enumerate(_PUBLIC, 1)},
    "neighbour": ("198.18.1.3/24", "2001:db8:1::3/64"),
    "vm": ("198.18.1.4/24", "2001:db8:1::4/64"),
    "neighbour.private": ("192.168.0.3/24",),
    "host.private": ("192.168.0.2/24",),
    "host.lan": ("192.168.1.1/24", "2001:db8:a::1/64"),
    "desktop": ("192.168.1.20/24", "2001:db8:a::20/64"),
    "far.office": ("192.168.2.1/24", "2001:db8:b::1/64"),
    "printer": ("192.168.2.20/24", "2001:db8:b::20/64"),
    "depot.lan": ("192.168.3.1/24", "2001:db8:c::1/64"),
    "host.bridge": ("172.17.0.1/16", "fd00:17::1/64"),
    "container": ("172.17.0.2/16", "fd00:17::2/64"),
}
FIXED: Addresses = {
    (name, each.version): str(each.ip) for name, texts in _NAMED.items() for each in map(ip_interface, texts)
}
_DEFAULT = ("0.0.0.0/0", "::/0")
_FORWARD = "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1"
_FRESH = f"""
ip link delete eth0
sysctl -qw net.ipv4.ip_forward=0 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0
echo nameserver {RESOLVER} >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
"""


def shell(host: Host, *lines: str) -> str:
    done = host.run(["sh", "-ec", "\n".join(lines)], check=False)
    assert done.returncode == 0, f"{host.name}: {lines}: {done.stderr}"
    return done.stdout


def assigning(name: str, interface: str, verb: str = "add") -> str:
    """The commands that give an interface the addresses with this name, or take them away."""
    return "\n".join(f"ip address {verb} {each} dev {interface}" for each in _NAMED[name])


def _routing(networks: tuple[str, ...], gateway: str) -> str:
    return "\n".join(f"ip route add {each} via {FIXED[gateway, 6 if ':' in each else 4]}" for each in networks)


def _plugging(machine: str, interface: str, switch: str, name: str = "") -> str:
    """The commands that connect a machine to a switch, with the addresses called `name`."""
    port = f"{machine[:4]}-{switch}"
    return f"""
        ip link add {interface} type veth peer name {port} netns 1
        nsenter --target=1 --net ip link set {port} master to-{switch} up
        ip link set {interface} up
        {assigning(name, interface) if name else ""}"""


def _behind(machine: str, switch: str, gateway: str) -> list[str]:
    return [_plugging(machine, "eth0", switch, machine), _routing(_DEFAULT, gateway)]


def configuring_uplink() -> str:
    """The commands that give the host's `eth0` its addresses and routes."""
    return "\n".join(["ip link set eth0 up", assigning("host", "eth0"), _routing(_DEFAULT, "resolver.host")])


def set_narrow_link(world: World, is_narrow: bool) -> None:
    """The router drops large UDP packets from and to the host. TCP outside the meshes passes, as with MSS clamping."""
    rules = (
        f'{end} {{ "host0", "vpn0" }} meta l4proto udp meta length > {NARROW} drop;' for end in ("iifname", "oifname")
    )
    table = f"table inet narrow {{ chain passing {{ type filter hook forward priority 0; {' '.join(rules)} }}; }}"
    for name in _PUBLIC:
        without_gso(world.hosts[name])
    world.hosts["resolver"].run(["nft", table if is_narrow else "delete table inet narrow"])


def build(world: World) -> None:
    for switch in (*_PUBLIC, "lan", "office", "store", "docker", "vm"):
        bridge = ["type", "bridge", "stp_state", "0", "forward_delay", "0", "mcast_snooping", "0"]
        world.run(["ip", "link", "add", f"to-{switch}", "up", *bridge]).check_returncode()
    scripts = {name: _behind(name, name, f"resolver.{name}") for name in _PUBLIC}
    scripts["host"] += [_plugging("host", "lan0", "lan", "host.lan"), _plugging("host", "veth0", "docker")]
    scripts["host"] += [_plugging("host", "tap0", "vm")]
    scripts["far"] += [_plugging("far", "lan0", "office", "far.office"), _FORWARD]
    scripts["depot"] += [_plugging("depot", "lan0", "store", "depot.lan")]
    scripts["desktop"] = _behind("desktop", "lan", "host.lan")
    scripts["container"] = _behind("container", "docker", "host.bridge")
    scripts["printer"] = _behind("printer", "office", "far.office")
    scripts["neighbour"] = [
        *_behind("neighbour", "host", "resolver.host"),
        assigning("neighbour.private", "eth0"),
        _routing(("10.0.0.0/8", "fc00::/7", *LAN), "host"),
    ]
    scripts["vm"] = [*_behind("vm", "vm", "resolver.host"), _routing(("10.0.0.0/8", "fc00::/7"), "host")]
    scripts["resolver"] = [
        *(_plugging("resolver", f"{name}0", name, f"resolver.{name}") for name in _PUBLIC),
        f"ip address add {RESOLVER} dev lo",
        _routing(LAN[1:], "host"),
        _routing(OFFICE, "far"),
        _routing(DEPOT, "depot"),
        _FORWARD,
    ]
    all_at_once([partial(shell, world.host(name), _FRESH, *lines) for name, lines in scripts.items()])
