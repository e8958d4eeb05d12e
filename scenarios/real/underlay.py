"""Injects link faults at the switch of the real testbed, with nftables (bridge family) and netem.

nftables drops packets. Its ruleset is replaced as a whole after each change, so that it always matches `Links`. netem
delays, duplicates and reorders. Without netem, `slow_links.py` and nftables' `dup` do that. A link is identified by the
name of its port on the switch. Times are in seconds.
"""

import subprocess
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial
from itertools import permutations
from pathlib import Path
from subprocess import CompletedProcess
from typing import Literal

from scenarios.real import slow_links
from scenarios.real.hosts import Host, World
from smeg.errors import LocalError

RANDOM_RANGE = 10_000
"""The modulus for `numgen random`, which sets the resolution of probabilities."""
REORDER_DELAY = 0.02
"""Seconds by which a reordered packet is delayed."""
MAX_QUEUED = "10000"
"""netem's queue limit, in packets."""


@dataclass(slots=True)
class Link:
    """The faults of one host's link to the switch."""

    mute: bool = False
    """Whether all packets from the host are dropped."""
    deaf: bool = False
    """Whether all packets to the host are dropped."""
    without_udp: bool = False
    losses: dict[str, float] = field(default_factory=dict)
    """Loss probabilities, by cause."""
    delays: dict[str, float] = field(default_factory=dict)

    @property
    def loss(self) -> float:
        passes = 1.0
        for share in self.losses.values():
            passes *= 1.0 - share
        return 1.0 - passes

    @property
    def delay(self) -> float:
        return sum(self.delays.values())


@dataclass(slots=True)
class Links:
    """The faults of the whole network, and their translation into nftables rules and netem options."""

    by_name: dict[str, Link]
    sides: tuple[frozenset[str], ...] = ()
    blocked: set[tuple[str, str]] = field(default_factory=set)
    """Pairs of links between which nothing passes."""
    without_udp: set[tuple[str, str]] = field(default_factory=set)
    """Pairs of links between which no UDP passes."""
    duplicate: float = 0.0
    reordered: float = 0.0
    ports: dict[str, str] = field(default_factory=dict)
    """By link: its actual port on the switch, if `slow_links.py` has been inserted in between."""

    def port(self, name: str) -> str:
        return self.ports.get(name, name)

    def rules(self) -> str:
        """The nftables ruleset that drops packets at the switch."""
        lines = []
        for side in self.sides:
            if side:
                ports = _set(map(self.port, side))
                lines.append(f"iifname {ports} oifname != {ports} drop")
        for pairs, protocol_match in ((self.blocked, ""), (self.without_udp, "meta l4proto udp ")):
            for pair in sorted(pairs):
                for one, other in permutations(map(self.port, pair)):
                    lines.append(f'iifname "{one}" oifname "{other}" {protocol_match}drop')
        for name, link in self.by_name.items():
            lines += _drop_rules(self.port(name), link)

        body = "\n".join(f"    {line}" for line in lines)
        chain = f"  chain through {{\n    type filter hook forward priority 0\n{body}\n  }}\n"
        return f"add table bridge faults\ndelete table bridge faults\ntable bridge faults {{\n{chain}}}\n"

    def duplication_rules(self) -> str:
        """The nftables ruleset that duplicates packets if there is no netem."""
        chains = ""
        if self.duplicate > 0:
            match = _random_match(self.duplicate)
            chains = "".join(
                f'  chain {name} {{\n    type filter hook egress device "{name}" priority 0\n'
                f'    {match} dup to "{name}"\n  }}\n'
                for name in map(self.port, self.by_name)
            )
        return f"add table netdev doubles\ndelete table netdev doubles\ntable netdev doubles {{\n{chains}}}\n"

    def towards_host(self, name: str) -> list[str]:
        """The arguments of netem for the switch's end of a link. Empty if it is not needed."""
        options = self.from_host(name)
        if self.reordered > 0:
            # Without a delay, netem's `reorder` holds most packets back. With one, jitter reorders them.
            late = f"{REORDER_DELAY * 1000:g}ms"
            if options:
                options.append(late)
            else:
                options += ["delay", late, "reorder", f"{(1 - self.reordered) * 100:g}%"]
        if self.duplicate > 0:
            options += ["duplicate", f"{self.duplicate * 100:g}%"]
        return options

    def from_host(self, name: str) -> list[str]:
        """The arguments of netem for the host's end of a link."""
        delay = self.by_name[name].delay
        return ["delay", f"{delay * 1000:g}ms"] if delay > 0 else []


def _drop_rules(port: str, link: Link) -> list[str]:
    incoming = f'iifname "{port}"'
    outgoing = f'oifname "{port}"'
    rules = []
    if link.mute:
        rules.append(f"{incoming} drop")
    if link.deaf:
        rules.append(f"{outgoing} drop")
    if link.without_udp:
        rules += [f"{incoming} meta l4proto udp drop", f"{outgoing} meta l4proto udp drop"]
    if link.loss > 0:
        lost = f"{_random_match(link.loss)} drop"
        rules += [f"{incoming} {lost}", f"{outgoing} {lost}"]
    return rules


def _random_match(share: float) -> str:
    """An nftables condition that matches this fraction of the packets."""
    threshold = round(share * RANDOM_RANGE)
    return f"numgen random mod {RANDOM_RANGE} < {threshold}" if threshold < RANDOM_RANGE else "meta length > 0"


def _set(names: Iterable[str]) -> str:
    return "{ " + ", ".join(f'"{name}"' for name in sorted(names)) + " }"


class Underlay:
    """The switch of a world, and the hosts that are linked to it."""

    def __init__(self, world: World, hosts: Iterable[Host], netem: bool, can_delay: bool) -> None:
        """`can_delay`: whether delays must be possible. Without netem, this starts `slow_links.py`."""
        self._world = world
        self._hosts = {host.link: host for host in hosts}
        self._netem = netem
        self.links = Links({name: Link() for name in self._hosts})
        self._netem_options: dict[tuple[str, str], list[str]] = {}
        self._applied_duplicate = 0.0
        # The initial ruleset is empty and is not loaded, because the kernel may lack nftables for bridges.
        self._rules = self.links.rules()
        self._delay_process: subprocess.Popen[bytes] | None = None
        if can_delay and not netem:
            self._delay_process = self._start_slow_links()

    def apply(self) -> None:
        """Apply the state of `links`. Raises `LocalError`."""
        rules = self.links.rules()
        if rules != self._rules:
            self._check(self._world.run(["nft", rules]))
            self._rules = rules

        if self._netem:
            for name, host in self._hosts.items():
                self._set_netem(name, name, self.links.towards_host(name), self._world.run)
                self._set_netem(name, "eth0", self.links.from_host(name), partial(host.run, check=False))
            return

        if self.links.duplicate != self._applied_duplicate:
            self._applied_duplicate = self.links.duplicate
            self._check(self._world.run(["nft", self.links.duplication_rules()]))
        if self._delay_process is not None and self._delay_process.stdin is not None:
            for name, link in self.links.by_name.items():
                self._delay_process.stdin.write(f"{name} {link.delay} {self.links.reordered}\n".encode())
            self._delay_process.stdin.flush()

    def cut(self, name: str, state: Literal["up", "down"]) -> None:
        """Unplug a cable, or plug it in again."""
        self._check(self._world.run(["ip", "link", "set", name, state]))

    def _start_slow_links(self) -> subprocess.Popen[bytes]:
        for name, host in self._hosts.items():
            near = f"near{host.number}"
            far = f"far{host.number}"
            self.links.ports[name] = far
            for argv in (
                ("add", near, "type", "veth", "peer", "name", far),
                ("set", name, "nomaster"),
                ("set", near, "up"),
                ("set", far, "master", "underlay", "up"),
            ):
                self._check(self._world.run(["ip", "link", *argv]))

        pairs = [f"{name}:near{host.number}" for name, host in self._hosts.items()]
        slow = self._world.converse([sys.executable, "-I", "-S", str(Path(slow_links.__file__)), *pairs])
        assert slow.stdout is not None
        if slow.stdout.readline() != b"ready\n":
            raise LocalError("underlay-refused", "links cannot be slowed down", "play it where the kernel has netem")
        return slow

    def _set_netem(
        self, name: str, device: str, options: list[str], run: Callable[[list[str]], CompletedProcess[str]]
    ) -> None:
        if options == self._netem_options.get((name, device), []):
            return
        self._netem_options[name, device] = options
        if options:
            argv = ["tc", "qdisc", "replace", "dev", device, "root", "netem", "limit", MAX_QUEUED, *options]
        else:
            argv = ["tc", "qdisc", "delete", "dev", device, "root"]
        self._check(run(argv))

    def _check(self, result: CompletedProcess[str]) -> None:
        if result.returncode != 0:
            what = f"{result.args[0]} has refused a command: {' '.join(result.stderr.split())[:200]}"
            raise LocalError("underlay-refused", what, "see what this kernel has: nftables of the bridge family, netem")
