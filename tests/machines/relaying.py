"""Forces clients in a bed to use a relay, and finds out whether its kernel or its daemon relays."""

import re
from collections.abc import Callable

from tests.machines.bed import Bed
from tests.machines.machine import Machine
from tests.machines.shell import Shell

_NO_DIRECT_PATH = """
table ip closed {{
  chain incoming {{ type filter hook prerouting priority raw; iifname outside ip saddr {{ {} }} drop; }}
}}
"""
_COUNTER = """
table ip sent {
  chain output { type filter hook output priority 0; udp length > 1000 @th,64,32 0x04000000 counter; }
}
"""
"""Counts large data packets of WireGuard. Those that the kernel relays do not pass this hook."""


def block_direct_paths(bed: Bed, *clients: Machine) -> None:
    """All NATs drop the packets from these machines."""
    closed = _NO_DIRECT_PATH.format(", ".join(client.public_address for client in clients))
    bed.router.run(f"for nat in /run/netns/nat*; do nsenter --net=$nat nft '{closed}'; done")


def packets_relayed_by_daemon(server: Shell, transfer: Callable[[], object]) -> int:
    server.run("nft -f -", stdin=_COUNTER.encode())
    transfer()
    return int(re.findall(r"packets (\d+)", server.run("nft list table ip sent; nft delete table ip sent"))[0])
