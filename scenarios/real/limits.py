"""Probes the kernel's features in temporary namespaces, and lists the parts of a script that the real testbed cannot
execute or observe on this machine. They are reported before the run starts."""

import sys
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Literal

from scenarios.real.hosts import World
from scenarios.runner.testbed import Limitation
from scenarios.script import actions as a
from scenarios.script import expectations as e
from scenarios.script.model import Script
from scenarios.script.selectors import OfRole, Selection
from scenarios.script.verb import LinkFeature

NO_NETEM = "this kernel has no netem, nor packet sockets: as root, modprobe sch_netem, or play it on another machine"
NO_REGIONS = "a real link has one latency, whatever the destination"
MAX_LATENCY = 0.4
"""One-way, in seconds. A gossip connection's handshake takes 3.5 round trips, and times out after 3 s."""
TOO_FAR = f"daemons cannot dial hosts that are more than {MAX_LATENCY:g} s away: a handshake has to end within 3 s"
USERSPACE_DELAY = "this kernel has no netem: a program delays each frame instead, and takes CPU time for it"
NO_DROPS = "there is no nftables that drops at a switch: install nftables, or modprobe nft_meta_bridge"
NO_RANDOM_DROPS = "this kernel's nftables have no random numbers: modprobe nft_numgen"
NO_DUPLICATION = "this kernel has neither netem nor nftables' dup: modprobe sch_netem or nft_dup_netdev"
NO_NAT = "this kernel translates no addresses: modprobe nft_masq"

NO_CERTIFICATE_EXPIRY = "real hosts join by an invitation, which does not limit their certificates"
NO_OTHER_VERSIONS = "only the simulated world has daemons of a later version"
NO_CPU_LIMITS = "only the simulated world gives hosts a share of a core"
NO_OFFLOAD_FAULTS = "only the simulated world has kernels that drop what they should relay"
NO_IGNORED_PINGS = "the traffic and the checks of real hosts are pings, too"

_BRIDGE = (
    "add table bridge probe; add chain bridge probe c { type filter hook forward priority 0 ; };"
    ' add rule bridge probe c iifname "host1" drop'
)
_LOSS = "add rule bridge probe c numgen random mod 100 < 5 drop"
_DUPLICATION = (
    'add table netdev probe; add chain netdev probe c { type filter hook egress device "host1" priority 0 ; };'
    ' add rule netdev probe c numgen random mod 100 < 5 dup to "host1"'
)
_VNET_HDR_SOCKET = "import socket; socket.socket(socket.AF_PACKET, socket.SOCK_RAW).setsockopt(263, 15, 1)"
_NAT = (
    "add table ip probe; add chain ip probe c { type nat hook postrouting priority 100 ; };"
    ' add rule ip probe c oifname "eth0" masquerade'
)


@dataclass(frozen=True, slots=True)
class KernelFeatures:
    backend: Literal["kernel", "userspace"]
    can_drop: bool
    """Whether nftables can drop packets at the switch (a Linux bridge)."""
    can_drop_randomly: bool
    netem: bool
    can_delay: bool
    """Whether packets can be delayed, by netem or by the user-space relay `slow_links.py`."""
    can_duplicate: bool
    """Whether packets can be duplicated, by netem or by nftables' `dup`."""
    can_nat: bool


def probe_kernel() -> KernelFeatures:
    """Raises `LocalError` if daemons with WireGuard cannot run in namespaces here at all."""
    with World() as world:
        host = world.host("probe")
        backend = world.wireguard()
        can_drop = _try_nft(world, _BRIDGE)
        netem = world.run(["tc", "qdisc", "add", "dev", host.link, "root", "netem", "delay", "1ms"]).returncode == 0
        can_drop_randomly = can_drop and _try_nft(world, _LOSS)
        can_delay = netem or world.run([sys.executable, "-I", "-S", "-c", _VNET_HDR_SOCKET]).returncode == 0
        can_duplicate = netem or _try_nft(world, _DUPLICATION)
        can_nat = host.run(["nft", _NAT], check=False).returncode == 0
        return KernelFeatures(backend, can_drop, can_drop_randomly, netem, can_delay, can_duplicate, can_nat)


def _try_nft(world: World, rules: str) -> bool:
    return world.run(["nft", rules]).returncode == 0


def limits(script: Script, features: KernelFeatures) -> list[Limitation]:
    return [*_host_limitations(script, features), *_action_limitations(script, features), *_check_limitations(script)]


def _host_limitations(script: Script, features: KernelFeatures) -> Iterator[Limitation]:
    for group in script.hosts:
        about = f"hosts.{group.name}"
        if group.certified:
            yield Limitation(group.line, f"{about}: certified", NO_CERTIFICATE_EXPIRY, fatal=True)
        if group.speaks != "this":
            yield Limitation(group.line, f"{about}: speaks {group.speaks}", NO_OTHER_VERSIONS, fatal=True)
        if group.region:
            yield Limitation(group.line, f"{about}: region", NO_REGIONS, fatal=True)
        if not group.pings:
            yield Limitation(group.line, f"{about}: pings", NO_IGNORED_PINGS, fatal=True)
        if group.processor:
            yield Limitation(group.line, f"{about}: processor", NO_CPU_LIMITS, fatal=True)
        if group.nat and not features.can_nat:
            yield Limitation(group.line, f"{about}: nat", NO_NAT, fatal=True)
        needs_drops = group.firewall or not group.udp
        if needs_drops and not features.can_drop:
            key = "firewall" if group.udp else "udp"
            yield Limitation(group.line, f"{about}: {key}", NO_DROPS, fatal=True)
        if group.latency and not features.netem:
            yield _delay_limitation(group.line, f"{about}: latency", features)
        if group.latency > MAX_LATENCY:
            yield Limitation(group.line, f"{about}: latency {group.latency:g} s", TOO_FAR, fatal=True)
        if group.loss and not features.can_drop_randomly:
            yield Limitation(group.line, f"{about}: loss", NO_RANDOM_DROPS, fatal=True)


def _action_limitations(script: Script, features: KernelFeatures) -> Iterator[Limitation]:
    for event in script.timeline:
        action = event.action
        verb = a.WORDS[type(event.action)]
        match action.needs:
            case LinkFeature.DELAY if not features.netem:
                yield _delay_limitation(event.line, verb, features)
            case LinkFeature.DUPLICATE if not features.can_duplicate:
                yield Limitation(event.line, verb, NO_DUPLICATION, fatal=True)
            case LinkFeature.DROP_AT_RANDOM if not features.can_drop_randomly:
                yield Limitation(event.line, verb, NO_RANDOM_DROPS, fatal=True)
            case LinkFeature.DROP if not features.can_drop:
                yield Limitation(event.line, verb, NO_DROPS, fatal=True)
        if isinstance(action, a.Throttle):
            yield Limitation(event.line, verb, NO_CPU_LIMITS, fatal=True)
        if isinstance(action, a.DropOffloaded):
            yield Limitation(event.line, verb, NO_OFFLOAD_FAULTS, fatal=True)
        if isinstance(action, a.Delay) and action.by > MAX_LATENCY:
            yield Limitation(event.line, verb, TOO_FAR, fatal=True)


def _delay_limitation(line: int, what: str, features: KernelFeatures) -> Limitation:
    if features.can_delay:
        return Limitation(line, f"{what} by the kernel", USERSPACE_DELAY, fatal=False)
    return Limitation(line, what, NO_NETEM, fatal=True)


def moves_peers(script: Script) -> bool:
    """Whether the script may change a peer's address, which the peer then has to discover and publish."""
    roams = (event.action for event in script.timeline if isinstance(event.action, a.Roam))
    selectors = (selector for roam in roams for selector in roam.hosts)
    moved = tuple(selector for selector in selectors if selector != OfRole("client"))
    return any(group.role == "peer" for group in script.possible_groups(Selection(moved)))


def needs_slow_links(script: Script) -> bool:
    delays = any(event.action.needs is LinkFeature.DELAY for event in script.timeline)
    return delays or any(group.latency for group in script.hosts)


def _check_limitations(script: Script) -> Iterator[Limitation]:
    for one in script.expect:
        match one.check:
            case e.Bounded():
                why = "queues are looked at only twice a second"
                yield Limitation(one.line, "bounded: queues in between", why, fatal=False, about=one.about)
            case e.Dropped() | e.Kept():
                yield Limitation(one.line, one.text, "real daemons do not show which records they have", fatal=True)
            case e.NoLoop():
                why = "only packets that are sent can loop, not all possible ones"
                yield Limitation(one.line, "no-loop: packets that nobody sends", why, fatal=False, about=one.about)
