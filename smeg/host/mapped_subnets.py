"""Generates the 1:1 destination NAT from mapped subnets to this host's shared subnets (step 3 of `packet_path.py`).

The kernel applies DNAT only once per connection, and another tool may need it, as Kubernetes does for a service
address. So the first packet's destination is rewritten statelessly before foreign NAT chains see it, and the
connection's DNAT is set up only after those chains.
"""

from __future__ import annotations

from smeg.host.layout import Layout
from smeg.host.nft_text import MESHES, Chains, only_ipv

_BEFORE_DSTNAT, _AFTER_DSTNAT = -105, -90  # Foreign NAT chains have the hook priority `dstnat`, which is -100.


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
        rewriting, translating = [], [f"dnat ip prefix to ip daddr map {{ {pairs} }}"]
    # The nftables set `@inside` has the interfaces of the LANs whose gateway is this host.
    senders = (f"iifname {MESHES}", f"{only_ipv(4)} iifname @inside")
    steps = (("rewriting_ranges", _BEFORE_DSTNAT, rewriting), ("ranges", _AFTER_DSTNAT, translating))
    for name, priority, rules in steps:
        yield name, f"nat hook prerouting priority {priority}", [f"{each} {rule}" for each in senders for rule in rules]
        yield f"own_{name}", f"nat hook output priority {priority}", rules
