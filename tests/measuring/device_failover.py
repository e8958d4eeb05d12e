"""Measures how long a device with `--failover` is without names when its first peer fails, for three resolvers.

Android is a model: it asks its servers in order, and waits five seconds for each.
"""

import re
import signal
import sys
import time
from collections.abc import Iterator
from typing import Any

from scenarios.real.hosts import World
from tests.daemons.emulated_internet import serve
from tests.daemons.host_resolvers import DNSMASQ
from tests.daemons.phones import Phone, await_failover
from tests.daemons.resolved import RESOLVED, start_resolved
from tests.helpers.nodes import Node, make_world, start_mesh

MESH = "home"
MEMBER, PUBLIC = "nas.home.smeg", "www.test"
SETTLE_SECONDS = 12
REQUESTS = """
import socket, subprocess, sys, threading, time
name, *servers = sys.argv[1:]

def resolve():
    for server in servers:
        dig = ["dig", "+short", "+time=5", "+tries=1", f"@{server}", name]
        done = subprocess.run(dig, capture_output=True, text=True)
        if done.returncode == 0:
            return done.stdout.strip()
    return "" if servers else name

def request():
    began = time.monotonic()
    try:
        host = resolve()
        socket.getaddrinfo(host, 80) if name.endswith("test") else socket.create_connection((host, 80), 4).close()
        outcome = "ok"
    except OSError:
        outcome = "failed"
    sys.stdout.write(f"{began} {time.monotonic()} {outcome}\\n")

for _ in range(1200):
    threading.Thread(target=request).start()
    time.sleep(0.5)
"""
"""Twice a second, connects to a member or looks a public name up."""


class Device:
    def __init__(self, world: World, first: Node, resolver: str, number: int) -> None:
        self.resolver = resolver
        phone = Phone(world, f"phone{number}", number)
        file = phone.scan(first, MESH, "--failover", "spare")["configuration"]
        servers = re.findall("DNS = (.*)", file)[0].split(", ")[:2]
        if resolver == "systemd-resolved":
            start_resolved(phone.host)
            phone.host.run(["resolvectl", "dns", "wg0", *servers])
            phone.host.run(["resolvectl", "domain", "wg0", "~."])
        self._logs = {name: phone.host.folder / f"{name}.log" for name in (MEMBER, PUBLIC)}
        for name, log in self._logs.items():
            asked = servers if resolver.startswith("Android") else []
            phone.host.start([sys.executable, "-uIS", "-c", REQUESTS, name, *asked], log=log)

    def requests(self, name: str, since: float, until: float = float("inf")) -> list[tuple[float, bool]]:
        """When each request that began in this time has ended, and whether it worked."""
        rows = (line.split() for line in self._logs[name].read_text().splitlines())
        return [(float(end), outcome == "ok") for began, end, outcome in rows if since <= float(began) < until]

    def outage(self, name: str, since: float) -> float | None:
        return min((end - since for end, has_worked in self.requests(name, since) if has_worked), default=None)

    def failures(self, since: float, until: float) -> str:
        outcomes = [has_worked for name in self._logs for _, has_worked in self.requests(name, since, until)]
        return f"{self.resolver}: {outcomes.count(False)} of {len(outcomes)}"


def measure(rounds: int) -> Iterator[tuple[str, str]]:
    with make_world() as world:
        keys: dict[str, Any] = {"deviceDns": "127.0.0.1:5353", "heartBeatInterval": None}
        first, spare, nas = nodes = [Node(world.host(n), world.wireguard(), **keys) for n in ("first", "spare", "nas")]
        for peer in (first, spare):
            peer.host.start([*DNSMASQ.split(), "--port=5353", "--address=/test/192.0.2.1", "--local=/test/"])
        serve(nas.host)
        start_mesh(nodes, MESH)
        await_failover(first, MESH, "spare")
        resolvers = ["glibc", "Android's model", *(["systemd-resolved"] if RESOLVED else [])]
        devices = [Device(world, first, resolver, number) for number, resolver in enumerate(resolvers, 1)]
        time.sleep(SETTLE_SECONDS)
        for _ in range(rounds):
            yield from _one_round(first, devices)


def _one_round(first: Node, devices: list[Device]) -> Iterator[tuple[str, str]]:
    def failures(since: float) -> str:
        time.sleep(SETTLE_SECONDS)
        until = time.monotonic()
        time.sleep(SETTLE_SECONDS / 2)  # The last requests end.
        return "; ".join(device.failures(since, until) for device in devices)

    restarted = time.monotonic()
    first.stop(signal.SIGTERM)
    first.start()
    yield "failed requests when the first peer's daemon restarts", failures(restarted)

    first.host.run(["ip", "link", "set", "eth0", "down"])
    failed = time.monotonic()
    first.kill9()
    time.sleep(2 * SETTLE_SECONDS)
    for device in devices:
        outages = [device.outage(name, failed) for name in (MEMBER, PUBLIC)]
        figures = ("never" if each is None else f"{each:.1f} s" for each in outages)
        yield f"outage of a member's name and a public name, {device.resolver}", " and ".join(figures)

    returned = time.monotonic()
    first.host.run(["sh", "-c", f"ip link delete smeg-{MESH}; nft flush ruleset; ip link set eth0 up"])
    first.start()
    yield "failed requests when the first peer returns", failures(returned)
