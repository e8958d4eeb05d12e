"""Sets up what this host offers to members: the internet, and networks behind it."""

from __future__ import annotations

from collections.abc import Sequence

from smeg.edges.system.filter_keeper import FilterKeeper
from smeg.edges.system.filter_table import FilterTable
from smeg.edges.system.nameservers import nameservers
from smeg.edges.wireguard.exit_filter import FAMILY
from smeg.edges.wireguard.exit_guard import INSTALL, own_networks
from smeg.edges.wireguard.host_ipv4 import mesh_interfaces, route_shared, set_sysctl
from smeg.edges.wireguard.offer_filter import TABLE, offer_filter
from smeg.errors import Problem
from smeg.model.forwarding import Need
from smeg.model.host_plan import Attachment, Offered

UNTRANSLATED = "exit-untranslated"
"""The code of the problem that members get no answers from what this host offers."""


class HostOffer:
    """`manage`: other packet filters may be opened for what this host forwards. `forwards`: forwarding may be turned on
    for devices without a daemon."""

    def __init__(self, manage: bool, forwards: bool) -> None:
        self._manage = manage
        self._forwards = forwards
        self._table = FilterTable(FAMILY, TABLE)
        self._filters: dict[str, FilterKeeper] = {}
        """The keepers of the filters for IPv4, by interface. Those for IPv6 belong to the interface itself."""

    def keep(self, offered: Offered | None, attachments: Sequence[Attachment]) -> list[Problem]:
        """Set up what is missing, and return the problems that remain."""
        is_exit = offered is not None and offered.is_exit
        for interface in () if is_exit else mesh_interfaces():
            # Only the rules of an exit keep members away from this host's loopback addresses.
            set_sysctl(f"conf/{interface}/route_localnet", "0")
        if offered is None:
            self._table.keep("")
            self.close_passages()
            return []
        meshes = [network for each in attachments for network in (each.network, each.overlay)]
        servers = [each for each in nameservers() if not each.is_link_local and str(each) != "::1"]
        # The rules come before forwarding, which without them would open all networks of this host.
        error = self._table.keep(offer_filter(offered, own_networks(), meshes, servers))
        forwards = is_exit or offered.shares or (offered.devices and self._forwards)
        closed: list[Problem] = []
        for interface in (each.interface for each in attachments) if forwards else ():
            set_sysctl("ip_forward", "1")
            if is_exit and not error:
                # DNS queries may go to a server of this host that listens on a loopback address only.
                set_sysctl(f"conf/{interface}/route_localnet", "1")
            keeper = self._filters.setdefault(interface, FilterKeeper(interface, family=4))
            closed += keeper.keep(Need(between_members=False, beyond=True), self._manage)
        if not error or not (forwards or offered.translated):
            return closed[:1]
        message = f"this host cannot translate the addresses of members, because nftables did not accept rules: {error}"
        return [Problem(UNTRANSLATED, message, INSTALL), *closed[:1]]

    def close_passages(self) -> None:
        """Remove the rules that were added to the packet filters of other programs."""
        for keeper in self._filters.values():
            keeper.close()
        self._filters.clear()


def remove_unused() -> None:
    """Remove the table, and the routing rules for shared networks, if no mesh interface is left. Until then they stay,
    also without a daemon, because packets of members still arrive."""
    if not mesh_interfaces():
        FilterTable(FAMILY, TABLE).keep("")
        route_shared({})
