"""Translates the packets of devices whose file has two peers (`smeg/model/devices/failover.py`).

The rewriting is stateless, and comes first and last. So conntrack, the access rules and the log see only real
addresses. A rewritten packet matches no rule again, because it also passes the table's owned copy.
"""

from collections.abc import Iterator, Mapping
from ipaddress import IPv4Network, IPv6Address, IPv6Network

from actors.host.layout import Layout
from smeg import messages as m
from smeg.documents.addresses import host_prefix, overlay_address
from smeg.model.addressing.ipv4 import unmapped
from smeg.model.devices.failover import SPARE_RANGE, TWIN_BIT, twin
from smeg.model.host_setup.host_plan import MeshOnHost
from smeg.model.host_setup.nft_text import Chains, only_ipv
from smeg.util.replacing import replace

_QUERY = "meta l4proto { tcp, udp } th dport 53"
_ANSWER = "meta l4proto { tcp, udp } th sport 53"
_ANSWER_SECONDS = 10
_TWIN_MASK = IPv6Address(2**128 - 1 - int(TWIN_BIT))
_ICMP_ERROR = "icmp type { destination-unreachable, time-exceeded }"
_UNUSED, _QUOTED_SOURCE, _QUOTED_DESTINATION = "@th,32,16", "@th,160,16", "@th,192,16"
"""Fields of an ICMP error (RFC 792): an unused one, and the first halves of the addresses that it quotes."""


def with_failover(
    mesh: MeshOnHost, served: m.DevicesServed, device_ipv4: Mapping[IPv6Network, IPv6Network]
) -> MeshOnHost:
    """`device_ipv4` has the IPv4 addresses that the mesh routes, as IPv4-mapped prefixes."""
    devices = {host_prefix(overlay_address(mesh.id, each.wireguard)): each for each in served.with_failover}
    backed_up = {address: each for address, each in devices.items() if each.primary_peer is not None}
    taken_over = (address for address, each in backed_up.items() if each.wireguard not in served.standby)
    carried = tuple(unmapped(device_ipv4[each]) for each in taken_over if each in device_ipv4)
    return replace(mesh, failover_devices=tuple(devices), backed_up_devices=tuple(backed_up), carried_devices=carried)


def failover_chains(layout: Layout) -> Chains:
    arriving: list[str] = []
    leaving: list[str] = []
    for mesh in layout.meshes:
        if not mesh.failover_devices:
            continue
        if layout.facts.can_rewrite_packets:
            arriving += _from_devices(mesh)
            leaving += _to_devices(mesh)
        twins = f"{twin(mesh.overlay.network_address)}/{mesh.overlay.prefixlen}"
        arriving.append(f'iifname "{mesh.interface}" ip6 saddr {twins} drop')
    yield "from_failover", "filter hook prerouting priority raw - 20", arriving
    yield "to_failover", "filter hook postrouting priority 1000", leaving


def _from_devices(mesh: MeshOnHost) -> Iterator[str]:
    arriving = f'iifname "{mesh.interface}"'
    real_source = f"ip6 saddr set ip6 saddr | {TWIN_BIT}"
    real_destination = f"ip6 daddr set ip6 daddr | {TWIN_BIT}"
    yield f"saddr @twins daddr @own_twins {arriving} {_QUERY} {real_source} {real_destination}"
    # A system that takes the twin as its source for everything must still get answers from its first peer.
    remember = f"update @asked_as_twin6 {{ ip6 saddr timeout {_ANSWER_SECONDS}s }}"
    yield f"saddr @twins daddr @own {arriving} {_QUERY} {real_source} {remember}"

    if mesh.address is not None:
        carried = f"{only_ipv(4)} saddr @carried {arriving} ip daddr {SPARE_RANGE}"
        yield _translate_quoted(carried, _QUOTED_SOURCE, SPARE_RANGE, mesh.address.network)
        yield f"{carried} {_translate('daddr', mesh.address.network)}"


def _to_devices(mesh: MeshOnHost) -> Iterator[str]:
    leaving = f'oifname "{mesh.interface}"'
    twin_source = f"ip6 saddr set ip6 saddr & {_TWIN_MASK}"
    twin_destination = f"ip6 daddr set ip6 daddr & {_TWIN_MASK}"
    yield f"daddr @backed_up saddr @own {leaving} {_ANSWER} {twin_source} {twin_destination}"
    has_asked_as_twin = f"ip6 daddr | {TWIN_BIT} @asked_as_twin6"
    yield f"{only_ipv(6)} saddr @own {leaving} {_ANSWER} {has_asked_as_twin} {twin_destination}"

    if mesh.address is not None:
        carried = f"{only_ipv(4)} daddr @carried {leaving} ip saddr {mesh.address.network}"
        yield _translate_quoted(carried, _QUOTED_DESTINATION, mesh.address.network, SPARE_RANGE)
        yield f"{carried} {_translate('saddr', SPARE_RANGE)}"


def _translate(field: str, network: IPv4Network) -> str:
    return f"ip {field} set ip {field} & {network.hostmask} | {network.network_address}"


def _translate_quoted(match: str, field: str, old: IPv4Network, new: IPv4Network) -> str:
    """nftables updates no checksum for such a field, so the unused one takes the difference (RFC 1624)."""
    before, after = (int(each.network_address) >> 16 for each in (old, new))
    difference = (before - after) % 0xFFFF
    return f"{match} {_ICMP_ERROR} {_UNUSED} 0 {field} {before} {field} set {after} {_UNUSED} set {difference}"
