"""The rules of nftables for what this host offers to members: the internet, and networks behind it."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, collapse_addresses
from typing import Literal

from smeg.edges.system.packet_filters import OWN_TABLES
from smeg.edges.wireguard.exit_filter import MESHES, near
from smeg.model.device import EXIT_MARK
from smeg.model.host_plan import Network, Offered

TABLE = f"{OWN_TABLES}offer"
_FAMILIES = (("ip", 4), ("ip6", 6))


def offer_filter(
    offered: Offered,
    links: Iterable[Network],
    meshes: Collection[Network] = (),
    servers: Iterable[IPv4Address | IPv6Address] = (),
) -> str:
    """The rules. They translate the addresses of members, and keep members out of the networks that this host does not
    offer to them. `links` are the networks in which it has an address, and `meshes` those of its meshes.

    An exit sends the DNS queries of members to one of `servers`, whatever their destination is. Only those into one of
    the `meshes`, or to a network that this host offers, stay as they are."""
    exits, shares = offered.is_exit, offered.shares
    untranslated = offered.behind - offered.translated
    networks: list[Network] = [*offered.behind, *(share.network for share in shares)]
    ranges = ", ".join(f"{each} : {network}" for each, network in sorted(offered.ranges.items()))
    to_networks = [f"dnat ip prefix to ip daddr map {{ {ranges} }}"] if ranges else []
    guarded = [f'iifname {MESHES} ip daddr 127.0.0.0/8 drop comment "only DNS may get there, by the next chain"']
    names = _names([*meshes, *networks], servers) if exits else ()
    arriving = [f"iifname {MESHES} {rule}" for rule in (*to_networks, *names)]
    # Machines in a shared network cannot begin connections to members, but they may use the exit of this host.
    inwards = f"iifname != {MESHES} oifname {MESHES} meta mark != {EXIT_MARK:#x} ct direction original"
    passing = [
        *(f"{inwards} {rule}" for rule in _among("saddr", [share.network for share in shares], "reject")),
        f"iifname != {MESHES} accept",
        f"oifname {MESHES} accept",
        'ct status dnat accept comment "published ports of containers, and DNS"',
        *_among("daddr", networks, "accept"),
        *(['ip daddr @near4 reject comment "an exit does not open its own networks"'] if exits else ()),
        *(["ip6 daddr @near6 reject"] if exits else ()),
        *(["meta nfproto ipv4 reject"] if not exits else ()),
    ]
    source = [
        # Other members know only this host's own IPv4 address, not those of its devices.
        *(f"iifname {MESHES} oifname {MESHES} ip saddr {network} masquerade" for network in offered.devices),
        f"oifname {MESHES} accept",
        *_among("daddr", [*untranslated, *(each.network for each in shares if not each.translated)], "accept"),
        *_from_here([*meshes, *offered.devices], [each.network for each in shares if each.translated]),
        *_among("daddr", offered.translated, f"iifname {MESHES} masquerade"),
        *([f"iifname {MESHES} masquerade"] if exits else ()),
    ]
    return "".join(
        [
            near(links) if exits else "",
            _chain("guarded", "filter hook prerouting priority raw", guarded if exits else ()),
            _chain("arriving", "nat hook prerouting priority dstnat - 10", arriving),
            _chain("leaving", "nat hook output priority -110", to_networks),
            _chain("passing", "filter hook forward priority filter - 10", passing),
            _chain("source", "nat hook postrouting priority srcnat", source),
        ]
    )


def _names(own: Collection[Network], servers: Iterable[IPv4Address | IPv6Address]) -> Iterator[str]:
    known = list(servers)
    for family, version in _FAMILIES:
        networks = _set(own, version)
        server = next((each for each in known if each.version == version), None)
        if networks and server is not None:
            yield f"{family} daddr != {networks} meta l4proto {{ tcp, udp }} th dport 53 dnat {family} to {server}"


def _among(field: Literal["saddr", "daddr"], networks: Collection[Network], verdict: str) -> Iterator[str]:
    """Rules for packets from these networks, or to them."""
    for family, version in _FAMILIES:
        if found := _set(networks, version):
            yield f"{family} {field} {found} {verdict}"


def _set(networks: Iterable[Network], version: int) -> str:
    """The networks of one family as a set of nftables, which refuses overlapping ones. Empty if there are none."""
    four = collapse_addresses(each for each in networks if isinstance(each, IPv4Network))
    six = collapse_addresses(each for each in networks if isinstance(each, IPv6Network))
    found = ", ".join(map(str, four if version == 4 else six))
    return f"{{ {found} }}" if found else ""


def _from_here(meshes: Collection[Network], networks: Collection[IPv4Network]) -> Iterator[str]:
    """Translates the IPv4 addresses of members and devices, and also that of this host in a mesh."""
    own = _set(meshes, 4)
    return _among("daddr", networks, f"ip saddr {own} masquerade") if own else iter(())


def _chain(name: str, kind: str, rules: Collection[str]) -> str:
    lines = "".join(f"    {rule}\n" for rule in rules)
    return f"  chain {name} {{\n    type {kind}; policy accept;\n{lines}  }}\n" if rules else ""
