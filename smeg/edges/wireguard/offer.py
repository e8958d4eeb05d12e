"""Sets up forwarding and a table of nftables for what this host offers to members: the internet, and networks behind
it."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, collapse_addresses
from typing import Literal

from smeg.edges.system.filter_table import FilterTable
from smeg.edges.system.forward_rules import FilterKeeper
from smeg.edges.system.nameservers import nameservers
from smeg.edges.system.packet_filters import OWN_TABLES
from smeg.edges.wireguard.exit_guard import FAMILY, INSTALL, MESHES, near, own_networks
from smeg.edges.wireguard.host_ipv4 import mesh_interfaces, route_shared, set_sysctl
from smeg.errors import Problem
from smeg.model.device import EXIT_MARK
from smeg.model.forwarding import Need
from smeg.model.host_plan import Attachment, Network, Offered

UNTRANSLATED = "exit-untranslated"
"""The code of the problem that members get no answers from what this host offers."""
TABLE = f"{OWN_TABLES}offer"
_FAMILIES = (("ip", 4), ("ip6", 6))


class HostOffer:
    """`manage`: other packet filters may be opened for what this host forwards. `forwards`: forwarding may be turned on
    for static clients."""

    def __init__(self, manage: bool, forwards: bool) -> None:
        self._manage = manage
        self._forwards = forwards
        self._table = FilterTable(FAMILY, TABLE)
        self._filters: dict[str, FilterKeeper] = {}
        """The keepers of the filters for IPv4, by interface. Those for IPv6 belong to the interface itself."""

    def keep(self, offered: Offered | None, attachments: Sequence[Attachment]) -> list[Problem]:
        """Set up what is missing, and return the problems that remain."""
        is_exit = offered is not None and offered.is_exit
        for interface in () if is_exit else mesh_interfaces():
            # Only the rules of an exit keep members away from this host's loopback addresses.
            set_sysctl(f"conf/{interface}/route_localnet", "0")
        if offered is None:
            self._table.keep("")
            self.remove_accept_rules()
            return []
        meshes = [network for each in attachments for network in (each.network, each.overlay)]
        servers = [each for each in nameservers() if not each.is_link_local and str(each) != "::1"]
        # The rules come before forwarding, which without them would open all networks of this host.
        error = self._table.keep(offer_filter(offered, own_networks(), meshes, servers))
        forwards = is_exit or offered.shares or (offered.static_clients and self._forwards)
        closed: list[Problem] = []
        for interface in (each.interface for each in attachments) if forwards else ():
            set_sysctl("ip_forward", "1")
            if is_exit and not error:
                # DNS queries may go to a server of this host that listens on a loopback address only.
                set_sysctl(f"conf/{interface}/route_localnet", "1")
            keeper = self._filters.setdefault(interface, FilterKeeper(interface, family=4))
            closed += keeper.keep(Need(between_members=False, beyond=True), self._manage)
        if not error or not (forwards or offered.translated):
            return closed[:1]
        message = f"this host cannot translate the addresses of members, because nftables did not accept rules: {error}"
        return [Problem(UNTRANSLATED, message, INSTALL), *closed[:1]]

    def remove_accept_rules(self) -> None:
        """Remove the rules that were added to the packet filters of other programs."""
        for keeper in self._filters.values():
            keeper.close()
        self._filters.clear()


def remove_unused() -> None:
    """Remove the table, and the routing rules for shared networks, if no mesh interface is left. Until then they stay,
    also without a daemon, because packets of members still arrive."""
    if not mesh_interfaces():
        FilterTable(FAMILY, TABLE).keep("")
        route_shared({})


def offer_filter(
    offered: Offered,
    links: Iterable[Network],
    meshes: Collection[Network] = (),
    servers: Collection[IPv4Address | IPv6Address] = (),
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
    dns = _redirect_dns([*meshes, *networks], servers) if exits else ()
    arriving = [f"iifname {MESHES} {rule}" for rule in (*to_networks, *dns)]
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
        # Other members know only this host's own IPv4 address, not those of its static clients.
        *(f"iifname {MESHES} oifname {MESHES} ip saddr {network} masquerade" for network in offered.static_clients),
        f"oifname {MESHES} accept",
        *_among("daddr", [*untranslated, *(each.network for each in shares if not each.translated)], "accept"),
        *_masquerade_members([*meshes, *offered.static_clients], [each.network for each in shares if each.translated]),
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


def _redirect_dns(own: Collection[Network], servers: Collection[IPv4Address | IPv6Address]) -> Iterator[str]:
    for family, version in _FAMILIES:
        networks = _set(own, version)
        server = next((each for each in servers if each.version == version), None)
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


def _masquerade_members(meshes: Collection[Network], networks: Collection[IPv4Network]) -> Iterator[str]:
    """Translates the IPv4 addresses of members and static clients, and also that of this host in a mesh."""
    own = _set(meshes, 4)
    return _among("daddr", networks, f"ip saddr {own} masquerade") if own else iter(())


def _chain(name: str, kind: str, rules: Collection[str]) -> str:
    lines = "".join(f"    {rule}\n" for rule in rules)
    return f"  chain {name} {{\n    type {kind}; policy accept;\n{lines}  }}\n" if rules else ""
