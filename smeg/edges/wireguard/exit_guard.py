"""Keeps this host's internet traffic inside the tunnel to an exit, also while there is no exit.

Routes alone do not keep it in: a DHCP server or a router can announce more specific ones, and other programs remove
them. So a table of nftables marks each packet that has to take the exit, and drops it if it would leave by another
interface. Programs still choose their source address by the host's own routes.

- `EXIT_MARK` is on packets for the exit. A routing rule for it comes before all others. On a connection, it says
  that the connection runs through a mesh.
- `MARK` is on packets that leave directly: those of WireGuard and of gossip, and answers to requests from outside.

The guard outlives the daemon: the table, an unreachable route behind the one to the exit, and a file from which
`smeg-exit.service` loads the table at boot, before there is a network. `lift` removes all of it.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from contextlib import closing
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, collapse_addresses, ip_network
from pathlib import Path

from smeg.edges.disk.keyfiles import PRIVATE_FILE, write_file
from smeg.edges.system.commands import run
from smeg.edges.system.filter_table import FilterTable
from smeg.edges.system.interfaces import HostAddress, ipv4_addresses, ipv6_addresses
from smeg.edges.system.packet_filters import OWN_TABLES
from smeg.edges.wireguard.host_ipv4 import apply, first_client_port
from smeg.edges.wireguard.policy_routing import EXIT_RULE, PROTOCOL, UNMARKED_TABLE
from smeg.edges.wireguard.routes import METRIC, Routes
from smeg.edges.wireguard.rtnetlink import RouteSocket
from smeg.errors import LocalError, Problem
from smeg.model.device import EXIT_MARK, MARK
from smeg.model.exits import GOSSIP_DSCP
from smeg.model.host_plan import Attachment, GuardSettings

FILE = "exit.nft"
"""In the state folder. It exists while traffic can leave only by an exit."""
OPEN = "exit-open"
"""The code of the problem that traffic can leave without the exit."""
INSTALL = "install nftables (on Debian: `sudo apt install nftables`)"
_OURS = f"table {UNMARKED_TABLE} proto {PROTOCOL}"
_BLOCKED = f"unreachable default metric 4200000000 {_OURS}"
"""The route while there is no exit. Any other default route comes before it."""
_LAST_RULE = 32770
"""The priority of the rule for hosts without a default route of their own. It comes after that for the main table."""
_IPV4_RULES = (
    f"rule {{}} priority {EXIT_RULE} fwmark {EXIT_MARK} lookup {UNMARKED_TABLE} protocol {PROTOCOL}",
    f"rule {{}} priority {_LAST_RULE} lookup {UNMARKED_TABLE} protocol {PROTOCOL}",
)

TABLE = f"{OWN_TABLES}exit"
FAMILY = "inet"
_NEAR_4 = ("10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.168.0.0/16",
           "224.0.0.0/4", "255.255.255.255")  # fmt: skip
_NEAR_6 = ("::1", "fc00::/7", "fe80::/10", "ff00::/8")
"""Destinations that are not on the internet: RFC 1918, RFC 3927, RFC 6598, RFC 4193, RFC 4291."""
MESHES = f'"{OWN_TABLES}*"'
"""The interfaces of all meshes."""
_STALE = EXIT_MARK + 1
"""The mark of a connection that began directly, and now would have to take the exit. Its next packet resets it: only
the last chain knows the route of a packet, but nftables cannot reject there."""
_DIRECT = f"ct mark set {MARK:#x} meta mark set {MARK:#x} accept"
_TO_EXIT = f"meta mark set {EXIT_MARK:#x}"
_PORTS = "meta l4proto { tcp, udp }"


class ExitGuard:
    """`folder` is the state folder."""

    def __init__(self, folder: Path) -> None:
        self._file = folder / FILE
        self._table = FilterTable(FAMILY, TABLE)
        self._saved = b""
        """The text that was last written into the file."""

    @property
    def is_active(self) -> bool:
        """Whether this host is guarded, perhaps since an earlier daemon."""
        return self._file.exists()

    def keep(self, settings: GuardSettings, attachments: Sequence[Attachment]) -> Problem | None:
        """Set up everything that is missing. Returns the problem if traffic can bypass the exit. IPv4 takes the first
        of `attachments`."""
        run(["ip", "-6", "route", "del" if settings.or_direct else "replace", *_BLOCKED.split()])
        if settings.ipv4:
            _route_ipv4(attachments[0] if attachments else None, settings.or_direct)
        links = collapse_addresses(link for link in own_networks() if isinstance(link, IPv6Network))
        rules = _filter(settings, os.geteuid(), first_client_port(), links)
        if error := self._table.keep(rules):
            return _open(error)
        text = self._table.text(rules).encode()
        if text == self._saved:
            return None
        try:
            write_file(self._file, text, PRIVATE_FILE)
        except LocalError as failure:
            message = f"internet traffic can leave directly at the next boot: {failure.problem.message}"
            return Problem(OPEN, message, failure.problem.hint)
        self._saved = text
        return None

    def lift(self, alone: bool = False) -> None:
        """Let traffic leave directly again. Raises `LocalError` if that failed. `alone`: no daemon runs, so the default
        routes that one has left are removed, too."""
        error = self._table.keep("")
        if error and self.is_active:
            raise LocalError("exit-stays", f"the rules of the exit stay: {error}", "run this as root")
        self._saved = b""
        self._file.unlink(missing_ok=True)
        run(["ip", "-6", "route", "del", *_BLOCKED.split()])
        apply([*(rule.format("del") for rule in _IPV4_RULES), f"route flush {_OURS}"])
        with closing(RouteSocket()) as ip:
            routes = Routes(ip)
            if alone:
                routes.leave_exits()
            routes.remove_unused_rules()


def blocks() -> bool:
    """Whether traffic can leave only by an exit, as far as this user can see."""
    routes = run(["ip", "-6", "route", "show", "type", "unreachable", "table", str(UNMARKED_TABLE)])
    return "default" in routes.output or run(["nft", "list", "table", FAMILY, TABLE]).worked


def own_networks() -> list[IPv4Network | IPv6Network]:
    """The networks in which this host has an address, without the meshes."""
    addresses: list[HostAddress[IPv4Address] | HostAddress[IPv6Address]] = [*ipv4_addresses(), *ipv6_addresses()]
    found = (each for each in addresses if each.is_routable and not each.in_mesh)
    return sorted({ip_network((each.address, each.length), strict=False) for each in found}, key=str)


def _open(error: str) -> Problem:
    message = f"internet traffic leaves directly when the exit fails, because nftables did not accept rules: {error}"
    return Problem(OPEN, message, INSTALL)


def _route_ipv4(attachment: Attachment | None, or_direct: bool) -> None:
    """Send marked IPv4 packets into the mesh. `or_direct`: while there is no exit, they take the host's own routes."""
    blocked = f"route {'del' if or_direct else 'replace'} {_BLOCKED}"
    wanted = [*(rule.format("add") for rule in _IPV4_RULES), blocked]
    if attachment is not None:
        # Without an exit, the route of an earlier one may lead into another mesh.
        change = f"replace default dev {attachment.interface}" if attachment.has_exit else "del default"
        wanted.append(f"route {change} metric {METRIC} {_OURS}")
    apply(wanted)


def _filter(settings: GuardSettings, user: int, client_port: int, links: Iterable[IPv6Network]) -> str:
    """The rules of the table `TABLE`. `user` runs the daemon. `links` are the IPv6 networks of this host: if IPv4 does
    not take the exit, DNS servers there are asked directly.

    Programs that connect to others get ports from `client_port` on. Only the SYN of TCP counts as a request to such a
    port. Otherwise the next packet of an open download would count as one, or a datagram that a neighbour has forged,
    and the rest of that connection would leave directly."""
    skipped = "" if settings.ipv4 else "meta nfproto ipv4 accept"
    dns = f'{_PORTS} th dport 53 {_TO_EXIT} accept comment "the exit asks its own server"'
    if not settings.ipv4:
        own = ", ".join(map(str, links))
        dns = f"{_PORTS} th dport 53 ip6 daddr {{ {own} }} meta mark set {MARK:#x} accept" if own else ""
    request = "ct direction original ct state new,established fib daddr type local"
    last = "accept" if settings.or_direct else 'counter drop comment "would leave outside the exit"'
    return f"""{near(settings.offered)}  chain arriving {{
    type filter hook prerouting priority mangle; policy accept;
    {skipped}
    iifname {MESHES} ct direction original ct mark set {EXIT_MARK:#x}
    iifname {{ "lo", {MESHES} }} accept
    {request} tcp flags & (syn | ack) == syn {_DIRECT} comment "requests from outside"
    {request} {_PORTS} th dport < {client_port} {_DIRECT}
    {request} meta l4proto != {{ tcp, udp }} {_DIRECT}
    ct mark {MARK:#x} {_DIRECT}
    fib daddr type local accept
    {dns}
    ip saddr @near4 ip daddr != @near4 {_TO_EXIT} comment "containers"
    ip6 saddr @near6 ip6 daddr != @near6 {_TO_EXIT}
  }}
  chain forwarded {{
    type filter hook forward priority mangle; policy accept;
    iifname {MESHES} meta mark set {MARK:#x} comment "from members to what this host offers"
    ip saddr != @near4 meta mark set {MARK:#x} comment "from networks with public addresses of their own"
    ip6 saddr != @near6 meta mark set {MARK:#x}
  }}
  chain leaving {{
    type route hook output priority mangle; policy accept;
    {skipped}
    oifname "lo" accept
    ct mark {MARK:#x} {_DIRECT} comment "answers"
    oifname {MESHES} accept
    meta mark {MARK:#x} {_DIRECT} comment "WireGuard, and the daemon"
    {dns}
    ip daddr @near4 accept
    ip6 daddr @near6 accept
    icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} meta mark set {MARK:#x} accept
    udp sport . udp dport {{ 68 . 67, 546 . 547 }} meta mark set {MARK:#x} accept comment "DHCP"
    ip dscp {GOSSIP_DSCP} meta skuid {user} {_DIRECT} comment "gossip"
    ip6 dscp {GOSSIP_DSCP} meta skuid {user} {_DIRECT}
    ct mark != {EXIT_MARK:#x} tcp sport < {client_port} jump serving
    {_TO_EXIT}
  }}
  chain serving {{
    ct direction reply {_DIRECT} comment "answers to requests from before this table, such as those of ssh"
    ct state new tcp flags & (syn | rst) == 0 {_DIRECT}
  }}
  chain ending {{
    type filter hook output priority filter; policy accept;
    oifname "lo" accept
    ct mark {_STALE:#x} meta l4proto tcp reject with tcp reset
    ct mark {_STALE:#x} reject
  }}
  chain source {{
    type nat hook postrouting priority srcnat - 10; policy accept;
    {skipped}
    oifname {MESHES} ct mark set {EXIT_MARK:#x}
    oifname {MESHES} meta mark {EXIT_MARK:#x} masquerade
    oifname {MESHES} ip daddr != @near4 fib saddr type local masquerade comment "to shared public networks"
  }}
  chain last {{
    type filter hook postrouting priority srcnat + 100; policy accept;
    {skipped}
    oifname {MESHES} meta mark {EXIT_MARK:#x} ct mark != {EXIT_MARK:#x} ct mark set {_STALE:#x} drop
    oifname {MESHES} meta mark {EXIT_MARK:#x} tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu
    oifname {{ "lo", {MESHES} }} accept
    meta mark {MARK:#x} accept
    meta mark != {EXIT_MARK:#x} ip daddr @near4 accept
    meta mark != {EXIT_MARK:#x} ip6 daddr @near6 accept
    {last}
  }}
"""


def near(more: Iterable[IPv4Network | IPv6Network]) -> str:
    """The sets of destinations that are not on the internet, with these networks added."""
    found = [network for network in more if network.prefixlen]
    four = sorted(str(network) for network in found if network.version == 4)
    six = sorted(str(network) for network in found if network.version == 6)
    return "".join(
        f"""  set near{number} {{
    type {kind}
    flags interval
    auto-merge
    elements = {{ {", ".join(elements)} }}
  }}
"""
        for number, kind, elements in ((4, "ipv4_addr", [*_NEAR_4, *four]), (6, "ipv6_addr", [*_NEAR_6, *six]))
    )
