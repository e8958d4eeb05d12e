"""The rules of nftables that keep traffic to the internet inside the tunnel to an exit.

Routes alone do not keep it in: a DHCP server or a router can announce more specific ones, and other programs remove
them. So one table gives a mark to each packet that has to take the exit, and drops it if it would leave by another way:

- `EXIT_MARK` is on packets for the exit. A routing rule for it comes before all others. On a connection, it says
  that the connection runs through a mesh.
- `MARK` is on packets that leave directly: those of WireGuard and of gossip, and answers to requests from outside.
"""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Network

from smeg.edges.system.packet_filters import OWN_TABLES
from smeg.model.device import EXIT_MARK, MARK
from smeg.model.exits import GOSSIP_DSCP
from smeg.model.host_plan import GuardSettings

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


def exit_filter(settings: GuardSettings, user: int, client_port: int, links: Iterable[IPv6Network] = ()) -> str:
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
