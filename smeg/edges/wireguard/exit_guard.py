"""Keeps this host's internet traffic inside the tunnel to an exit, also while there is no exit.

What it sets up outlives the daemon: a table of nftables, an unreachable route behind the one to the exit, and a file
from which `smeg-exit.service` loads the table at boot, before there is a network. `lift` removes all of it.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import closing
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, collapse_addresses, ip_network
from pathlib import Path

from smeg.edges.disk.keyfiles import PRIVATE_FILE, write_file
from smeg.edges.system.commands import run
from smeg.edges.system.filter_table import FilterTable
from smeg.edges.system.interfaces import HostAddress, ipv4_addresses, ipv6_addresses
from smeg.edges.wireguard.exit_filter import FAMILY, TABLE, exit_filter
from smeg.edges.wireguard.exit_ipv4 import BLOCKED, remove_exit_routes, route_to_exit
from smeg.edges.wireguard.host_ipv4 import first_client_port
from smeg.edges.wireguard.policy_routing import PROTOCOL, UNMARKED_TABLE
from smeg.edges.wireguard.routes import Routes
from smeg.edges.wireguard.rtnetlink import RouteSocket
from smeg.errors import LocalError, Problem
from smeg.model.host_plan import Attachment, GuardSettings

FILE = "exit.nft"
"""In the state folder. It exists while traffic can leave only by an exit."""
OPEN = "exit-open"
"""The code of the problem that traffic can leave by another way than the exit."""
INSTALL = "install nftables (on Debian: `sudo apt install nftables`)"
_SIX = ("ip", "-6", "route")
_BLOCKED_ROUTE = (*BLOCKED.split(), "table", str(UNMARKED_TABLE), "proto", str(PROTOCOL))


class ExitGuard:
    """`folder` is the state folder."""

    def __init__(self, folder: Path) -> None:
        self._file = folder / FILE
        self._table = FilterTable(FAMILY, TABLE)
        self._saved = b""
        """The text that was last written into the file."""

    @property
    def is_active(self) -> bool:
        """Whether this host is guarded, perhaps since an earlier daemon."""
        return self._file.exists()

    def keep(self, settings: GuardSettings, attachments: Sequence[Attachment]) -> Problem | None:
        """Set up everything that is missing. Returns the problem if traffic can bypass the exit. IPv4 takes the first
        of `attachments`."""
        run([*_SIX, "del" if settings.or_direct else "replace", *_BLOCKED_ROUTE])
        if settings.ipv4:
            route_to_exit(attachments[0] if attachments else None, settings.or_direct)
        links = collapse_addresses(link for link in own_networks() if isinstance(link, IPv6Network))
        rules = exit_filter(settings, os.geteuid(), first_client_port(), links)
        if error := self._table.keep(rules):
            return _open(error)
        text = self._table.text(rules).encode()
        if text == self._saved:
            return None
        try:
            write_file(self._file, text, PRIVATE_FILE)
        except LocalError as failure:
            message = f"internet traffic can leave directly at the next boot: {failure.problem.message}"
            return Problem(OPEN, message, failure.problem.hint)
        self._saved = text
        return None

    def lift(self, alone: bool = False) -> None:
        """Let traffic leave directly again. Raises `LocalError` if that failed. `alone`: no daemon runs, so the default
        routes that one has left are removed, too."""
        error = self._table.keep("")
        if error and self.is_active:
            raise LocalError("exit-stays", f"the rules of the exit stay: {error}", "run this as root")
        self._saved = b""
        self._file.unlink(missing_ok=True)
        run([*_SIX, "del", *_BLOCKED_ROUTE])
        remove_exit_routes()
        with closing(RouteSocket()) as ip:
            routes = Routes(ip)
            if alone:
                routes.leave_exits()
            routes.remove_unused_rules()


def blocks() -> bool:
    """Whether traffic can leave only by an exit, as far as this user can see."""
    routes = run(["ip", "-6", "route", "show", "type", "unreachable", "table", str(UNMARKED_TABLE)])
    return "default" in routes.output or run(["nft", "list", "table", FAMILY, TABLE]).worked


def own_networks() -> list[IPv4Network | IPv6Network]:
    """The networks in which this host has an address, without the meshes."""
    addresses: list[HostAddress[IPv4Address] | HostAddress[IPv6Address]] = [*ipv4_addresses(), *ipv6_addresses()]
    found = (each for each in addresses if each.is_routable and not each.in_mesh)
    return sorted({ip_network((each.address, each.length), strict=False) for each in found}, key=str)


def _open(error: str) -> Problem:
    message = f"internet traffic leaves directly when the exit fails, because nftables did not accept rules: {error}"
    return Problem(OPEN, message, INSTALL)
