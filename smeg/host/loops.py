"""Keeps the tunnels of the meshes from running through a mesh.

An overlay such as VXLAN may run over the mesh. Its addresses then answer probes, but a tunnel that used them would wrap
its own packets again and again. So the packets of the tunnels get a tag, which the kernel keeps when it wraps a packet,
and tagged packets are dropped on their way into a mesh.

The firewall mark cannot be that tag, because beside an exit ordinary answers get the same mark. So the tag is the
packet's priority. An overlay in userspace loses any tag: `smeg/paths/member_endpoints.py` avoids those overlays.
"""

from __future__ import annotations

from smeg.host.layout import Layout
from smeg.host.nft_text import MESHES, Chains
from smeg.model.tunnels.interface import DIRECT_MARK
from smeg.paths.evidence.path_probes import MAGIC
from smeg.relaying.table import COOKIE, DATA, INITIATION, RESPONSE

_TAG = "5300:0"
"""A class of traffic control that no queue is likely to have. Queues treat it like the usual priority, 0."""
_KINDS = ", ".join(f"{int.from_bytes(kind):#x}" for kind in (INITIATION, RESPONSE, COOKIE, DATA, MAGIC))
"""The first four octets of WireGuard's packets and of the probes. They stand for the ports, of which each mesh and each
former key has another."""


def loop_chains(layout: Layout) -> Chains:
    # At this priority, only the sockets of WireGuard and of the daemon have marked a packet.
    of_tunnels = f"meta mark {DIRECT_MARK:#x} meta l4proto udp @th,64,32 {{ {_KINDS} }}"
    yield "tagging_tunnels", "filter hook output priority raw", [f"{of_tunnels} meta priority set {_TAG}"]
    looping = f'meta priority {_TAG} oifname {MESHES} counter drop comment "a tunnel would run through a mesh"'
    yield "loops", "filter hook postrouting priority raw", [looping]
