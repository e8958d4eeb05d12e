"""Generates nftables chains that prevent tunnel loops: WireGuard packets that are routed back into a mesh.

An overlay such as VXLAN may run over the mesh. Its addresses then answer probes, but a tunnel that used them would
encapsulate its own packets endlessly. So WireGuard's packets get a tag, which survives encapsulation in the kernel, and
tagged packets are dropped on their way into a mesh.

The firewall mark cannot be that tag, because ordinary replies get the same mark while an exit node is in use. So the
tag is the packet's priority. Userspace overlays lose any tag, so `smeg/paths/member_endpoints.py` avoids them.
"""

from actors.host.layout import Layout
from smeg.model.host_setup.nft_text import MESHES, Chains
from smeg.model.tunnels.interface import DIRECT_MARK
from smeg.wire.own_pings import MAGIC
from smeg.wire.wireguard import COOKIE, DATA, INITIATION, RESPONSE

_TAG = "5300:0"
"""A tc class id that no qdisc is likely to have. Qdiscs treat it like the default priority, 0."""
_MESSAGE_TYPES = ", ".join(f"{int.from_bytes(kind):#x}" for kind in (INITIATION, RESPONSE, COOKIE, DATA, MAGIC))
"""The first four bytes of WireGuard packets and of path probes. Matching by port would need a rule for each interface,
including those kept during a key rotation."""


def loop_chains(layout: Layout) -> Chains:
    """`layout` is unused, but every step of `packet_path.py` takes it."""
    # At this priority, only the sockets of WireGuard and of the daemon have marked a packet.
    tunnel_packet = f"meta mark {DIRECT_MARK:#x} meta l4proto udp @th,64,32 {{ {_MESSAGE_TYPES} }}"
    yield "tagging_tunnels", "filter hook output priority raw", [f"{tunnel_packet} meta priority set {_TAG}"]
    looping = f'meta priority {_TAG} oifname {MESHES} counter drop comment "a tunnel would run through a mesh"'
    yield "loops", "filter hook postrouting priority raw", [looping]
