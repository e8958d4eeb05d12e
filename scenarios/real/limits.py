"""Lists what the real world cannot do or observe of a script on this machine. This is reported before anything is
started."""

from __future__ import annotations

from collections.abc import Iterator

from scenarios.playing.stage import Limit
from scenarios.real.abilities import Abilities
from scenarios.script import actions as a
from scenarios.script import expectations as e
from scenarios.script.model import Event, Script
from scenarios.script.selectors import OfRole, Selection

NO_NETEM = "this kernel has no netem, nor packet sockets: as root, modprobe sch_netem, or play it on another machine"
FARTHEST = 0.4
"""seconds in one direction. The handshake of a connection takes three and a half round trips, and may take 3 s at
most."""
TOO_FAR = f"daemons cannot dial hosts that are more than {FARTHEST:g} s away: a handshake has to end within 3 s"
BY_PROGRAM = "this kernel has no netem: a program delays each frame instead, and takes processor time for it"
NO_DROPS = "there is no nftables that drops at a switch: install nftables, or modprobe nft_meta_bridge"
NO_CHANCE = "this kernel's nftables have no random numbers: modprobe nft_numgen"
NO_DOUBLES = "this kernel has neither netem nor nftables' dup: modprobe sch_netem or nft_dup_netdev"
NO_NAT = "this kernel translates no addresses: modprobe nft_masq"

NO_TERMS = "real hosts join by an invitation, which does not limit their certificates"
NO_OTHERS = "only the simulated world has daemons of a later version"


def limits(script: Script, able: Abilities) -> list[Limit]:
    return [*_of_hosts(script, able), *_of_acts(script, able), *_of_checks(script)]


def _of_hosts(script: Script, able: Abilities) -> Iterator[Limit]:
    for group in script.hosts:
        about = f"hosts.{group.name}"
        if group.certified:
            yield Limit(group.line, f"{about}: certified", NO_TERMS, True)
        if group.speaks != "this":
            yield Limit(group.line, f"{about}: speaks {group.speaks}", NO_OTHERS, True)
        if group.nat and not able.translates:
            yield Limit(group.line, f"{about}: nat", NO_NAT, True)
        if (group.firewall or not group.udp) and not able.drops:
            yield Limit(group.line, f"{about}: {'udp' if not group.udp else 'firewall'}", NO_DROPS, True)
        if group.latency and not able.netem:
            yield _slow(group.line, f"{about}: latency", able)
        if group.latency > FARTHEST:
            yield Limit(group.line, f"{about}: latency {group.latency:g} s", TOO_FAR, True)
        if group.loss and not able.loses:
            yield Limit(group.line, f"{about}: loss", NO_CHANCE, True)


def _of_acts(script: Script, able: Abilities) -> Iterator[Limit]:
    for event in script.timeline:
        if isinstance(event.action, a.Delay | a.Reorder) and not able.netem:
            yield _slow(event.line, a.WORDS[type(event.action)], able)
        why = _impossible(event, able)
        if why:
            yield Limit(event.line, a.WORDS[type(event.action)], why, True)


def _slow(line: int, what: str, able: Abilities) -> Limit:
    return Limit(line, f"{what} by the kernel", BY_PROGRAM, False) if able.slows else Limit(line, what, NO_NETEM, True)


def moves_peers(script: Script) -> bool:
    """Whether the script may change the address of a peer. Peers are dialled, so others have to learn the new
    address."""
    roams = (event.action for event in script.timeline if isinstance(event.action, a.Roam))
    moved = tuple(selector for roam in roams for selector in roam.hosts if selector != OfRole("client"))
    return any(group.role == "peer" for group in script.possible_groups(Selection(moved)))


def needs_slow_links(script: Script) -> bool:
    return script.uses(a.Delay, a.Reorder) or any(group.latency for group in script.hosts)


def _impossible(event: Event, able: Abilities) -> str:
    match event.action:
        case a.Delay(by) if by > FARTHEST:
            return TOO_FAR
        case a.Duplicate() if not able.doubles:
            return NO_DOUBLES
        case a.Loss() if not able.loses:
            return NO_CHANCE
        case a.Partition() | a.Isolate() | a.Block() if not able.drops:
            return NO_DROPS
    return ""


def _of_checks(script: Script) -> Iterator[Limit]:
    for one in script.expect:
        match one.check:
            case e.Bounded():
                why = "queues are looked at only twice a second"
                yield Limit(one.line, "bounded: queues in between", why, False, one.about)
            case e.NoLoop():
                why = "only packets that are sent can go in a circle, not all possible ones"
                yield Limit(one.line, "no-loop: packets that nobody sends", why, False, one.about)
