"""Confines disabled and expired devices: the main nftables table drops all their packets but those of DNS queries.

The WireGuard device actor decides who is confined (`actors/wireguard_device/disabled_devices.py`). A tunnel outlives
that actor and the daemon, so a confinement stays until that actor lifts it, or the mesh has left the host.
The rules need only IPv6, because WireGuard passes no IPv4 packets from or to such a device.
"""

from collections.abc import Collection, Iterable, Iterator
from ipaddress import IPv6Network

from smeg import messages as m
from smeg.documents.addresses import host_prefix, overlay_address, overlay_prefix
from smeg.model.host_setup.firewall_openings import DNS_LISTENER_PORT
from smeg.model.host_setup.kernel_routing import Address
from smeg.model.host_setup.nft_text import MESHES, REPLY, Chains, only_ipv
from smeg.model.routes.load_balancing import OVERLAY_BITS

CONFINING_CHAIN = "confining"
CONFINED_SET = "confined6"
"""The name of `@confined` in the kernel."""


class Confinement:
    """The confined addresses. `inherited` are those in the tables of the previous daemon."""

    def __init__(self, inherited: Iterable[IPv6Network]) -> None:
        self.addresses = frozenset(inherited)
        self.requests: dict[str, m.ConfinementWanted] = {}
        """By the id of each running mesh."""

    def update(self, message: m.ConfinementWanted | m.MeshStopped) -> None:
        if isinstance(message, m.MeshStopped):
            self.requests.pop(message.mesh, None)
            return
        self.requests[message.mesh] = message
        overlay = overlay_prefix(message.mesh)
        of_other_meshes = frozenset(each for each in self.addresses if not each.subnet_of(overlay))
        self.addresses = of_other_meshes.union(host_prefix(overlay_address(message.mesh, key)) for key in message.keys)

    def forget_gone_meshes(self, own_addresses: Collection[Address]) -> None:
        """A mesh is gone if it does not run, and no interface has one of `own_addresses` in it."""
        running = set(map(overlay_prefix, self.requests))

        def is_needed(device: IPv6Network) -> bool:
            overlay = device.supernet(new_prefix=OVERLAY_BITS)
            return overlay in running or any(each in overlay for each in own_addresses)

        self.addresses = frozenset(filter(is_needed, self.addresses))

    def answers(self, loaded: Collection[IPv6Network], is_held: bool) -> Iterator[m.ConfinementChecked]:
        """`loaded` are the addresses of the last reconciliation. `is_held`: its table has an owned copy."""
        if loaded != self.addresses:
            return
        for request in self.requests.values():
            yield m.ConfinementChecked(request.mesh, request, has_failed=bool(request.keys) and not is_held)


def confining_chains() -> Chains:
    """No rule accepts a packet for its connection's state alone, so open connections end, too."""
    from_device = f"{only_ipv(6)} saddr @confined"
    to_device = f"{only_ipv(6)} daddr @confined"
    transport = "meta l4proto { tcp, udp }"
    query = f"{from_device} daddr @own iifname {MESHES} {transport} th dport 53"
    yield CONFINING_CHAIN, "filter hook prerouting priority raw - 1", [f"{query} accept", f"{from_device} drop"]

    # A query that was not redirected to the daemon would reach a DNS server of this host.
    redirected = f"{from_device} {transport} th dport {DNS_LISTENER_PORT} ct status dnat"
    yield "confined_input", "filter hook input priority filter - 30", [f"{redirected} accept", f"{from_device} drop"]

    answer = f"{to_device} {transport} th sport {DNS_LISTENER_PORT} {REPLY} ct status dnat"
    yield "confined_output", "filter hook output priority filter - 30", [f"{answer} accept", f"{to_device} drop"]
    forwarded = [f"{from_device} iifname {MESHES} drop", f"{to_device} oifname {MESHES} drop"]
    yield "confined_forward", "filter hook forward priority filter - 30", forwarded
