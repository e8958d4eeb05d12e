"""Addresses beyond an exit, and whether and how a host reaches them."""

from scenarios.real.hosts import Host

FAR, WEB, SITE = "2001:db8:7::7", "2001:db8:99::99", "2001:db8:7::/48"


def ip(host: Host, *argv: str) -> str:
    return host.run(["ip", "-6", *argv]).stdout


def pings(host: Host, address: str) -> bool:
    return host.run(["ping", "-c1", "-i0.2", "-w1", address], check=False).returncode == 0


def interface_to(host: Host, *to: str) -> str:
    """The interface through which packets to this destination leave the host."""
    words = ip(host, "route", "get", *to).split()
    return words[words.index("dev") + 1]
