"""Blocks packets to this host's mesh addresses that come from outside the meshes.

Linux accepts a packet for any of its addresses on every interface. So a neighbour on the local network could reach a
service that listens on a mesh address only. A small nftables table drops such packets, as wg-quick does.
"""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv6Address, IPv6Network
from typing import Literal

from smeg.edges.system.nftables import MESHES, NftablesTable, base_chain, table_name
from smeg.errors import Problem
from smeg.model.forwarding import MESH_ADDRESSES_OPEN


class AddressGuard:
    """The nftables table of one mesh interface, for addresses of one family. If the interface outlives the daemon, so
    does the table."""

    def __init__(self, interface: str, family: Literal["ip", "ip6"] = "ip6") -> None:
        self._table = NftablesTable(family, table_name(interface))
        self._family = family

    def ensure(
        self, addresses: Iterable[IPv4Address | IPv6Address], offered: Iterable[IPv6Network] = ()
    ) -> list[Problem]:
        """Admit to these addresses only packets from meshes, from this host itself, and from the networks that it
        offers to members."""
        rules = _rules(self._family, addresses, offered)
        error = self._table.ensure(rules)
        return [_unguarded(error)] if error and rules else []

    def close(self) -> None:
        """Remove the table."""
        self._table.ensure("")


def _rules(family: str, addresses: Iterable[IPv4Address | IPv6Address], offered: Iterable[IPv6Network]) -> str:
    """The rules of the table. Empty if there is no address."""
    own = ", ".join(sorted(map(str, addresses)))
    if not own:
        return ""
    # An exit offers `::/0`. That would also admit the neighbours on the local network, so it is left out.
    networks = ", ".join(str(each) for each in sorted(offered) if each.prefixlen)
    outside = f'iifname != "lo" iifname != {MESHES}'
    if networks:
        outside += f" ip6 saddr != {{ {networks} }}"
    drop = f'{outside} {family} daddr {{ {own} }} drop comment "only members may come by this address"'
    return base_chain("prerouting", "filter hook prerouting priority raw", [drop])


def _unguarded(error: str) -> Problem:
    message = f"hosts on the local network can reach what listens on the mesh addresses of this host: {error}"
    return Problem(MESH_ADDRESSES_OPEN, message, "install nftables, or have your firewall admit only smeg-* to them")
