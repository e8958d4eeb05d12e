"""Translates the range of a site to its shared network, in step 3 of `packet_path.py`.

The kernel translates the destination of a connection only once. Another program may have to do that, as Kubernetes does
for the address of a service. So the first packet is given its address in the shared network before the chains of other
programs see it, and the connection is translated only after those chains.
"""

from __future__ import annotations

from smeg.host.layout import Layout
from smeg.host.nft_text import MESHES, Chains, only


def mapped_subnet_chains(layout: Layout) -> Chains:
    networks = dict(sorted((part, share.network) for _, share, part in layout.ranges()))
    pairs = ", ".join(f"{part} : {network}" for part, network in networks.items())
    rewriting = [
        f"ip daddr {part} ip daddr set ip daddr & {network.hostmask} | {network.network_address}"
        for part, network in networks.items()
    ]
    translating = [f"ct original ip daddr {part} dnat ip to ip daddr" for part in networks]
    if pairs and not layout.facts.can_rewrite_packets:
        # A published port still answers at this host's own address in a range, which is a local address.
        rewriting, translating = [], [f"dnat ip prefix to ip daddr map {{ {pairs} }}"]
    for name, priority, rules in (("rewriting_ranges", -105, rewriting), ("ranges", -90, translating)):
        senders = (f"iifname {MESHES}", f"{only(4)} iifname @inside")
        yield name, f"nat hook prerouting priority {priority}", [f"{each} {rule}" for each in senders for rule in rules]
        yield f"own_{name}", f"nat hook output priority {priority}", rules
