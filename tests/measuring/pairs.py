"""Measures how two hosts reach each other, for each pair of networks that they may be in.

A public peer and the first host are in a mesh. The second host joins, and pings the first one ten times a second. This
ends when packets have taken a direct path for a while, or when that has become unlikely. Then the second host sends as
much data as it can, and the counters of the hosts' interfaces show which path it took. All of them are real daemons on
a private network of this machine.
"""

import json
import re
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import combinations_with_replacement
from pathlib import Path
from typing import Any

from actors.control.edges.server import call
from scenarios.real.hosts import Host, World
from scenarios.real.nat import FIREWALL, Nat
from smeg.errors import LocalError
from tests.measuring.processes import speed

PUBLIC, KEPT, DRAWN, SHARED, IPV6, NO_UDP, WALLED = KINDS = (
    "public",
    "ordinary NAT",
    "symmetric NAT",
    "same NAT",
    "IPv6 only",
    "UDP blocked",
    "firewall",
)
CLIENTS = {KEPT, DRAWN, SHARED, NO_UDP, WALLED}
"""The networks of hosts to which others cannot connect."""
BLOCKED = """
table inet blocked {
  chain in { type filter hook input priority 0; iifname "eth0" meta l4proto udp drop; }
  chain out { type filter hook output priority 0; oifname "eth0" meta l4proto udp drop; }
}
"""
MESH = "pairs"
PATIENCE = 60.0
"""Seconds until a daemon answers, and until the first ping is answered."""
TRIES, STAYS = 15.0, 3.0
"""Seconds that the two hosts have to find a direct path after the first answer, and seconds for which they are watched
on it."""
TRANSFER = 3
"""Seconds for which the second host sends."""


@dataclass(frozen=True, slots=True)
class Ping:
    number: int
    at: float
    milliseconds: float


def answered_pings(log: Path) -> list[Ping]:
    """The answers in the output of `ping -D` so far."""
    found = re.findall(r"\[([\d.]+)\].* icmp_seq=(\d+) ttl=\d+ time=([\d.]+) ms", log.read_text())
    return [Ping(int(number), float(at), float(rtt)) for at, number, rtt in found]


def ask(host: Host, command: str, **arguments: object) -> Any:
    return call(host.folder.parent / "smegmesh/control.sock", command, arguments, PATIENCE)


def received(host: Host, interface: str) -> int:
    """The bytes that an interface has received."""
    (link,) = json.loads(host.run(["ip", "-json", "-stats", "link", "show", interface]).stdout)
    return int(link["stats64"]["rx"]["bytes"])


class Pair:
    """Two hosts in networks of these kinds, and a peer that both can reach."""

    def __init__(self, world: World, kinds: tuple[str, str]) -> None:
        self._backend = world.wireguard()
        self.hub = world.host("hub")
        self.hosts = first, second = world.host("first"), world.host("second")
        self._roles = {
            host: "client" if kind in CLIENTS else "peer"
            for host, kind in zip((self.hub, first, second), (PUBLIC, *kinds), strict=True)
        }
        nat: Nat | None = None
        for number, (host, kind) in enumerate(zip(self.hosts, kinds, strict=True), 1):
            match kind:
                case "ordinary NAT" | "symmetric NAT":
                    Nat(world, host, f"router{number}", number, keeps_ports=kind == KEPT)
                case "same NAT" if nat is not None:
                    nat.add_host(host)
                case "same NAT":
                    nat = Nat(world, host, f"router{number}", number)
                case "IPv6 only":
                    host.run(["ip", "-4", "address", "flush", "dev", "eth0"])
                case "UDP blocked" | "firewall":
                    host.run(["nft", "-f", "-"], input=BLOCKED if kind == NO_UDP else FIREWALL)
        for host in (self.hub, first, second):
            self._start(host)

    def _start(self, host: Host) -> None:
        settings = {"stateDir": "/run/home/state", "backend": self._backend, "role": self._roles[host]}
        (host.folder / "node.yaml").write_text("".join(f"{key}: {value}\n" for key, value in settings.items()))
        host.start(["smeg-node", "--config", "node.yaml"])
        until = time.monotonic() + PATIENCE
        while host.run(["smeg-cli", "status"], check=False).returncode not in (0, 3):
            if time.monotonic() > until:
                raise LocalError("never-started", f"the daemon of {host.name} does not answer", "see its log")

    def token(self, host: Host) -> str:
        return str(ask(self.hub, "invite", mesh=MESH, role=self._roles[host])["token"])

    def first_seen_by(self, host: Host) -> Mapping[str, str]:
        """The row of the first host in `members`. Empty while it is unknown there."""
        return next((row for row in ask(host, "members", mesh=MESH)["members"] if row["name"] == "first"), {})

    def transfer(self, address: str) -> tuple[float, str]:
        """The Mbit/s from the second host to the first one, and the path that most of the data took. Packets that go by
        TCP pass the loopback interface on their way from WireGuard to the daemon."""
        counters = {"relay": (self.hub, "eth0"), "tcp": (self.hosts[1], "lo")}
        before = {path: received(*counter) for path, counter in counters.items()}
        rate = speed(self.hosts[1], self.hosts[0], address, TRANSFER)
        half = rate * 1e6 / 8 * TRANSFER / 2
        return rate, next((path for path in counters if received(*counters[path]) - before[path] > half), "direct")

    def watch(self, address: str) -> tuple[float, list[Ping], float | None]:
        """Let the second host join and ping the first one. Returns when this began, the pings that were answered, and
        when the path became direct."""
        second, log = self.hosts[1], self.hosts[1].folder / "ping.log"
        token = self.token(second)
        began = time.time()
        ask(second, "join-mesh", token=token)
        argv = ["ping", "-n", "-D", "-i0.1", address]
        pinging = second.start(argv, log=log)
        direct: float | None = None
        while True:
            time.sleep(0.05)
            pings, now = answered_pings(log), time.time()
            if not pings and now > began + PATIENCE:
                break
            if not pings and not pinging.running:
                # `ping` ends at once while there is no route.
                pinging = second.start(argv, log=log)
            if pings and direct is None and self.first_seen_by(second).get("path") == "direct":
                direct = time.time()
            if pings and now > (pings[0].at + TRIES if direct is None else direct + STAYS):
                break
        pinging.terminate()
        pinging.wait(10)
        return began, answered_pings(log), direct


def measure(count: int) -> Iterator[tuple[str, str]]:
    """Measure each pair of the first `count` kinds of networks."""
    for kinds in combinations_with_replacement(KINDS[:count], 2):
        yield " and ".join(kinds), _measure(kinds)


def _measure(kinds: tuple[str, str]) -> str:
    with World() as world:
        pair = Pair(world, kinds)
        ask(pair.hub, "new-mesh", name=MESH)
        ask(pair.hosts[0], "join-mesh", token=pair.token(pair.hosts[0]))
        address = pair.first_seen_by(pair.hosts[0])["address"]
        began, pings, found = pair.watch(address)
        if not pings:
            return f"no answer within {PATIENCE:g} s"
        numbers = [ping.number for ping in pings]
        lost = max(numbers) - min(numbers) + 1 - len(set(numbers))
        arrived, path = pair.transfer(address)
        direct = f", direct after {found - began:.1f} s" if found is not None and path == "direct" else ""
        shown = pair.first_seen_by(pair.hosts[1])["path"]
        path += f" (but `members` shows {shown})" if shown != path else ""
        return f"{path}: first answer after {pings[0].at - began:.1f} s{direct}, {lost} lost, {arrived:.0f} Mbit/s"
