"""Places the hosts of a script in networks, behind NATs and firewalls, as their groups say."""

from __future__ import annotations

from collections.abc import Mapping

from scenarios.script import actions as a
from scenarios.script import expectations as e
from scenarios.script.model import Group, Script
from scenarios.simulated.internet import Gate, Nat, Site

HOMES = 3
"""The number of private networks for hosts with a NAT of their own. As in real life, many of them have the same one."""


def needs_nats(script: Script) -> bool:
    """Whether the paths of packets depend on the networks, so that tunnels have to shake hands."""
    return script.uses(a.Block, e.ByPath) or any(is_special(group) for group in script.hosts)


def is_special(group: Group) -> bool:
    odd = group.ports != "kept" or group.lan != "own" or group.firewall
    return odd or not group.udp or group.families != "both"


def place(groups: Mapping[str, Group]) -> dict[str, Site]:
    """The position of each host in the networks."""
    found: dict[str, Site] = {}
    shared: dict[str, Nat] = {}
    for number, (name, group) in enumerate(groups.items(), 1):
        high, low = divmod(number, 256)
        four, six = f"10.{high >> 8}.{high & 255}.{low}", f"2001:db8:1::{number:x}"
        nat = None
        if group.nat:
            nat = shared.get(group.name) or Nat(outside=four, keeps_ports=group.ports == "kept")
            if group.lan == "shared":
                shared[group.name] = nat
            four = f"192.168.{len(shared) + HOMES if group.lan == 'shared' else number % HOMES}.{2 + len(nat.inside)}"
        # A host behind a NAT has no IPv6, unless it has nothing else.
        addresses = {"ipv4": (four,), "ipv6": (six,), "both": (four,) if group.nat else (four, six)}[group.families]
        site = found[name] = Site(name, addresses, nat, Gate() if group.firewall else None, group.udp)
        if nat is not None:
            nat.inside[four] = site
    return found
