"""Puts hosts of the real testbed behind a NAT router: a private IPv4 subnet with nftables masquerading.

The router drops inbound packets that belong to no tracked connection. `FIREWALL` does the same on a single host.
"""

import subprocess
from ipaddress import IPv4Address

from scenarios.real.hosts import Host, World
from smeg.errors import LocalError

RULES = """
table ip nat {
  chain out {
    type nat hook postrouting priority 100
    oifname "eth0" masquerade@
  }
}
table ip filter {
  chain in {
    type filter hook input priority 0
    ct state new iifname "eth0" meta l4proto { tcp, udp } drop
  }
  chain through {
    type filter hook forward priority 0
    ct state invalid drop
    ct state established,related accept
    iifname "eth0" drop
  }
}
"""
"""The router's ruleset. `@` is a placeholder for masquerade flags."""
FIREWALL = """
table inet filter {
  chain in {
    type filter hook input priority 0
    ct state established,related accept
    iifname "eth0" meta l4proto { tcp, udp } drop
  }
}
"""
"""A stateful firewall that drops unsolicited inbound TCP and UDP."""
GATEWAY = "192.168.7.1"
INSIDE = "192.168.7.2"
"""The address of the first host behind a NAT."""


class Nat:
    def __init__(self, world: World, host: Host, router: str, number: int, keeps_ports: bool = True) -> None:
        """Put a host behind a new NAT, whose router is named `router`. `number` is unique to this NAT. Without
        `keeps_ports` the NAT is symmetric. Raises `LocalError` `no-nat` if the kernel has no NAT."""
        self._world = world
        self.router = world.host(router)
        self.host = host
        self._address_changes = 0
        self._host_count = 0
        self._lan = lan = f"lan{number}"
        inside = f"inside{number}"
        self.router.run(["ip", "link", "add", "eth1", "type", "veth", "peer", "name", inside, "netns", "1"])
        for argv in (
            ("ip", "link", "add", lan, "type", "bridge", "stp_state", "0", "forward_delay", "0"),
            ("ip", "link", "set", lan, "up"),
            ("ip", "link", "set", inside, "master", lan, "up"),
        ):
            self._world.run(argv).check_returncode()
        self.router.run(["ip", "address", "add", f"{GATEWAY}/24", "dev", "eth1"])
        self.router.run(["ip", "link", "set", "eth1", "up"])
        self.router.run(["sysctl", "-qw", "net.ipv4.ip_forward=1"])
        try:
            self.router.run(["nft", "-f", "-"], input=RULES.replace("@", "" if keeps_ports else " fully-random"))
        except subprocess.CalledProcessError as error:
            if "Could not process rule" not in error.stderr:
                raise
            what = f"this kernel translates no addresses: {error.stderr.strip()[:200]}"
            raise LocalError("no-nat", what, "as root: modprobe nft_masq; or do without a NAT") from error
        self.add_host(host)

    def add_host(self, host: Host) -> None:
        """Put another host behind this NAT."""
        self._world.run(("ip", "link", "set", host.link, "master", self._lan)).check_returncode()
        for argv in (
            ("ip", "address", "flush", "dev", "eth0"),
            ("ip", "address", "add", f"{IPv4Address(INSIDE) + self._host_count}/24", "dev", "eth0"),
            ("ip", "route", "add", "default", "via", GATEWAY),
        ):
            host.run(argv)
        self._host_count += 1

    @property
    def outside(self) -> str:
        """The NAT's current public address."""
        return str(self.router.address(4) + 256 * self._address_changes)

    def move(self) -> None:
        """Give the NAT another public address. Open connections break, and their remote ends are not notified."""
        # With loose tracking, a mid-stream packet would create a new mapping, and the remote end would send a reset.
        self.router.run(["sysctl", "-qw", "net.netfilter.nf_conntrack_tcp_loose=0"])
        before = self.outside
        self._address_changes += 1
        self.router.run(["ip", "address", "add", f"{self.outside}/16", "dev", "eth0"])
        self.router.run(["ip", "address", "del", f"{before}/16", "dev", "eth0"])
        # The second address was a secondary one of the first, so the kernel has removed both.
        self.router.run(["ip", "address", "replace", f"{self.outside}/16", "dev", "eth0"])
