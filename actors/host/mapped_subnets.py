"""Generates the 1:1 destination NAT from mapped subnets to this host's shared subnets (step 3 of `packet_path.py`).

The kernel applies DNAT only once per connection, and another tool may need it, as Kubernetes does for a service
address. So the first packet's destination is rewritten statelessly before foreign NAT chains see it, and the
connection's DNAT is set up only after those chains.

A service address is translated in the same way, to this host's mesh address. It is on no interface. There it would
expose every port, and a UDP server that listens on all addresses would reply from the wrong one.
"""

from collections.abc import Iterator, Sequence

from actors.host.layout import Layout
from smeg.model.host_setup.nft_text import FROM_CONTAINERS, MESHES, NO_HOOK, Chains, only_ipv
from smeg.model.settings.service_addresses import ServiceAddress

_BEFORE_DSTNAT, _AFTER_DSTNAT = -105, -90  # Foreign NAT chains have the hook priority `dstnat`, which is -100.
_BEFORE_NAT = -120
_SENDERS = (f"iifname {MESHES}", *(f"{only_ipv(4)} {each}" for each in (*FROM_CONTAINERS, "saddr @invited")))
"""Members, this host's containers, and the subnets that it shares in both directions."""
_OWN_USERS = (f"iifname != {MESHES}", f"{only_ipv(4)} saddr @devices")
"""The senders that use the provider which this host has chosen. Members choose for themselves."""


def mapped_subnet_chains(layout: Layout) -> Chains:
    networks = dict(sorted((mapped, share.network) for _, share, mapped in layout.mapped_subnets()))
    pairs = ", ".join(f"{mapped} : {network}" for mapped, network in networks.items())
    rewriting = [
        f"ip daddr {mapped} ip daddr set ip daddr & {network.hostmask} | {network.network_address}"
        for mapped, network in networks.items()
    ]
    translating = [f"ct original ip daddr {mapped} dnat ip to ip daddr" for mapped in networks]
    if pairs and not layout.facts.can_rewrite_packets:
        # Fall back to plain DNAT. Published container ports still work at this host's mapped address, which is local.
        rewriting = []
        translating = [f"dnat ip prefix to ip daddr map {{ {pairs} }}"]
    yield from _nat_chains("ranges", rewriting, translating)


def service_address_chains(layout: Layout) -> Chains:
    checking = []
    rewriting = []
    translating = []
    for service, own in layout.service_addresses():
        ports_chain = f"service_{service.address.packed.hex()}"
        yield ports_chain, NO_HOOK, list(_only_served_ports(service))
        checking.append(f"ip daddr {service.address} goto {ports_chain}")
        if layout.facts.can_rewrite_packets:
            rewriting.append(f"ip daddr {service.address} ip daddr set {own}")
        translating.append(f"ct original ip daddr {service.address} dnat ip to {own}")

    deferred = [f"ip daddr {address}" for mesh in layout.meshes for address in mesh.deferred_services]
    # A connection keeps its NAT, so a pool of connections would otherwise stay with this host after a failback.
    ending = [f"{match} meta l4proto tcp ct status dnat reject with tcp reset" for match in deferred]
    arriving = [*_from(_OWN_USERS, ending), *_from(_SENDERS, checking)]
    yield "service_ports", f"filter hook prerouting priority {_BEFORE_NAT}", arriving
    yield "own_service_ports", f"filter hook output priority {_BEFORE_NAT}", [*ending, *checking]
    yield from _nat_chains("services", rewriting, translating, [f"{match} accept" for match in deferred])


def _only_served_ports(service: ServiceAddress) -> Iterator[str]:
    yield from (f"{each.protocol} dport {each.ports} accept" for each in service.ports)
    yield "icmp type echo-request accept"
    yield "ip protocol icmp ct state related accept"  # Path MTU discovery needs these errors.
    yield "meta l4proto tcp reject with tcp reset"
    yield "reject"


def _from(senders: Sequence[str], rules: Sequence[str]) -> list[str]:
    return [f"{sender} {rule}" for sender in senders for rule in rules]


def _nat_chains(subject: str, rewriting: list[str], translating: list[str], exempting: Sequence[str] = ()) -> Chains:
    """The rules `exempting` come first, and apply only to this host and `_OWN_USERS`."""
    steps = ((f"rewriting_{subject}", _BEFORE_DSTNAT, rewriting), (subject, _AFTER_DSTNAT, translating))
    for name, priority, rules in steps:
        arriving = [*_from(_OWN_USERS, exempting), *_from(_SENDERS, rules)]
        yield name, f"nat hook prerouting priority {priority}", arriving
        yield f"own_{name}", f"nat hook output priority {priority}", [*exempting, *rules]
