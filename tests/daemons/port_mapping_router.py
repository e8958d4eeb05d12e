"""A home router that opens ports when the hosts behind it ask with PCP, NAT-PMP or UPnP."""

import re
import shutil
import sys

import pytest

from scenarios.real.hosts import Process
from tests.daemons.natted import Nat

OUTSIDE = "11.0.0.{}"
"""Public addresses in a network that is not connected to the internet. The router opens ports only if it has a public
address."""
PROTOCOLS = "PCP", "NAT-PMP", "UPnP"
TABLES = """
table inet filter
delete table inet filter
table inet filter {
  chain miniupnpd {}
  chain prerouting_miniupnpd {}
  chain postrouting_miniupnpd {}
  chain in { type nat hook prerouting priority -100; jump prerouting_miniupnpd; }
}
"""
OPENED_PASS = "insert rule ip filter through ct status dnat accept"
OLD = """
table ip old {
  chain in { type nat hook prerouting priority -110; iifname "eth1" udp dport 5351 @th,64,8 2 redirect to :5350; }
}
"""
"""Redirects PCP packets, which have version 2, to the program `NO_PCP`, which does not support PCP."""
NO_PCP = """
import socket
one = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
one.bind(("", 5350))
while True:
    packet, sender = one.recvfrom(1100)
    one.sendto(bytes((0, 0x80 | packet[1], 0, 1, 0, 0, 0, 9)), sender)
"""
"""Answers as in RFC 6886, section 3.5, that only version 0 is supported."""
SETTINGS = "ext_ifname=eth0", "listening_ip=eth1", "secure_mode=yes"


class OpeningRouter:
    def __init__(self, nat: Nat, protocol: str) -> None:
        """The router of `nat` opens ports with this protocol after `start` has been called."""
        if shutil.which("miniupnpd") is None:
            pytest.skip("there is no miniupnpd")
        self._host = nat.router
        self._enabled = ("no", "yes") if protocol == "UPnP" else ("yes", "no")
        self._daemon: Process | None = None
        self._host.run(["nft", OPENED_PASS])
        if protocol == "NAT-PMP":
            self._host.run(["nft", "-f", "-"], input=OLD)
            self._host.start([sys.executable, "-c", NO_PCP])

    def start(self, number: int, *settings: str) -> None:
        """Start or restart the router with the address `OUTSIDE` of this number. A restarted router has forgotten all
        open ports."""
        if self._daemon is not None:
            self._daemon.kill9()
        self._host.run(["ip", "address", "flush", "dev", "eth0"])
        self._host.run(["ip", "address", "add", f"{OUTSIDE.format(number)}/24", "dev", "eth0"])
        self._host.run(["nft", "-f", "-"], input=TABLES)
        by_packets, upnp = self._enabled
        lines = (*SETTINGS, f"enable_natpmp={by_packets}", f"enable_upnp={upnp}", *settings)
        (self._host.folder / "miniupnpd.conf").write_text("\n".join(lines) + "\n")
        self._daemon = self._host.start(["miniupnpd", "-d", "-f", "/run/home/miniupnpd.conf"])

    def opened(self) -> set[str]:
        """The inner addresses and ports to which the open ports lead."""
        rules = self._host.run(["nft", "list", "chain", "inet", "filter", "prerouting_miniupnpd"]).stdout
        return set(re.findall(r"dnat ip to ([\d.:]+)", rules))
