"""A VPN for all traffic of the host, with the routing rules of wg-quick.

The provider is the host's router, and lets the host keep its public addresses. So the model holds with and without the
VPN. The router drops the packets that the host sends beside the tunnel.
"""

from scenarios.real.hosts import Host, World
from smeg.documents.keys import Secret, wireguard_text, x25519_public
from tests.helpers.wireguard_files import wg_quick_file
from tests.random_hosts.network import FIXED, LAN, shell

_HOST = f"{FIXED['host', 4]}/32, {FIXED['host', 6]}/128"
_ON_HOST = f"""
Address = {_HOST}
FwMark = 7
Table = 7
PostUp = for f in -4 -6; do ip $f rule add not fwmark 7 table 7; ip $f rule add table main suppress_prefixlength 0; done
PreDown = for f in -4 -6; do ip $f rule delete table 7; done
PreDown = for f in -4 -6; do for _ in $(seq 50); do ip $f rule delete suppress_prefixlength 0 || break; done; done
"""
_ON_ROUTER = f"""
Table = 7
PostUp = ip -4 rule add table 7; ip -6 rule add table 7
PreDown = ip -4 rule delete table 7; ip -6 rule delete table 7
PostUp = iptables -A FORWARD -i host0 -s {FIXED["host", 4]} -j DROP
PostUp = ip6tables -A FORWARD -i host0 -s {FIXED["host", 6]},{LAN[1]} -j DROP
PreDown = iptables -F FORWARD; ip6tables -F FORWARD
"""


def start_vpn(world: World) -> None:
    _start(world.hosts["resolver"], "host0", (1, 2), _ON_ROUTER, f"{_HOST}, {LAN[1]}")
    _start(world.hosts["host"], "eth0", (2, 1), _ON_HOST, "0.0.0.0/0, ::/0")


def stop_vpn(world: World) -> None:
    for name in ("host", "resolver"):
        shell(world.hosts[name], "wg-quick down vpn0")


def _start(machine: Host, uplink: str, numbers: tuple[int, int], settings: str, allowed: str) -> None:
    """`numbers` make the keys and the addresses of this end and of the other end."""
    own, other = numbers
    wg_quick_file(machine, "vpn0").write_text(f"""
[Interface]
PrivateKey = {wireguard_text(bytes([own]) * 32)}
ListenPort = 51899
MTU = 1500
PreUp = ip address add 198.19.0.{own}/30 dev {uplink}
PostDown = ip address delete 198.19.0.{own}/30 dev {uplink}
{settings}
[Peer]
PublicKey = {wireguard_text(x25519_public(Secret(bytes([other]) * 32)))}
Endpoint = 198.19.0.{other}:51899
AllowedIPs = {allowed}
""")
    shell(machine, "wg-quick up vpn0")
