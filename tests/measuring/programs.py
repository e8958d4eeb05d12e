"""The programs that `beside` compares: how each is set up on a host, and how to find out which hosts it thinks dead.

Every host is a network namespace. Nothing is measured here.
"""

import json
import re
import time
from abc import ABC, abstractmethod
from collections.abc import Sequence
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

from actors.control.edges.server import call
from scenarios.real.hosts import HOME, Host, Process, World
from smeg.errors import LocalError

MESH = "beside"
OVERLAY_4 = IPv4Address("10.99.0.0")
ANSWER = 30.0
"""Seconds that a daemon has for an answer."""
DEAD = ("daemon-down", "pruned")
LATEST = 64
"""Events of a host among which a death is searched for."""


class Program(ABC):
    """One program on all hosts. The first host is the one that all others know."""

    name: str
    tools: tuple[str, ...]
    """The commands that must be installed."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.daemons: dict[Host, Process] = {}

    @abstractmethod
    def prepare(self, hosts: Sequence[Host]) -> None:
        """Write everything that must exist before the first daemon starts."""

    @abstractmethod
    def start(self, host: Host) -> None:
        """Start the daemon, and let it join."""

    @abstractmethod
    def thinks_dead(self, host: Host, other: Host) -> bool:
        """Whether a host has noticed that another one is gone."""

    def address(self, host: Host) -> str:
        """The address of a host in the overlay. Empty if the program has no overlay."""
        return str(OVERLAY_4 + host.number)


class Smegmesh(Program):
    name = "smegmesh"
    tools = ()

    def __init__(self, world: World) -> None:
        super().__init__(world)
        self._token = ""
        self._addresses: dict[str, str] = {}

    def prepare(self, hosts: Sequence[Host]) -> None:
        backend = self.world.wireguard()
        for host in hosts:
            settings = f"stateDir: {HOME}/state\npublicEndpoint: {host.address(4)}\nbackend: {backend}\n"
            (host.folder / "node.yaml").write_text(settings)
        self._uses = len(hosts)

    def start(self, host: Host) -> None:
        self.daemons[host] = host.start(["smeg-node", "--config", "node.yaml"])
        until = time.monotonic() + ANSWER
        while not _answers(host):
            if time.monotonic() > until or not self.daemons[host].running:
                raise TimeoutError(f"smeg-node of {host.name} does not start")
            time.sleep(0.01)
        if not self._token:
            ask(host, "new-mesh", name=MESH)
            self._token = str(ask(host, "invite", mesh=MESH, uses=self._uses)["token"])
        else:
            ask(host, "join-mesh", token=self._token)

    def address(self, host: Host) -> str:
        if host.name not in self._addresses:
            rows = ask(host, "members", mesh=MESH)["members"]
            self._addresses[host.name] = next(row["address"] for row in rows if row["self"])
        return self._addresses[host.name]

    def thinks_dead(self, host: Host, other: Host) -> bool:
        # This answer comes sooner than the list of all members.
        events = ask(host, "events", mesh=MESH, last=LATEST)["events"]
        kinds = [event["kind"] for event in events if event["name"] == other.name]
        return next((kind in DEAD for kind in reversed(kinds) if kind in (*DEAD, "back")), False)


def _socket(host: Host) -> Path:
    return host.folder.parent / "smegmesh" / "control.sock"


def _answers(host: Host) -> bool:
    try:
        return bool(ask(host, "status"))
    except LocalError:
        return False


def ask(host: Host, command: str, **arguments: object) -> dict[str, Any]:
    return call(_socket(host), command, arguments, ANSWER)


class Tinc(Program):
    """Version 1.0 in router mode. Every host knows the keys of all hosts, and connects to the first one."""

    name = "tinc"
    tools = ("tincd",)

    def prepare(self, hosts: Sequence[Host]) -> None:
        cards = {}
        for host in hosts:
            folder = host.folder / "tinc"
            (folder / "hosts").mkdir(parents=True)
            own, first = self._name(host), self._name(hosts[0])
            dials = f"ConnectTo = {first}\n" if host is not hosts[0] else ""
            (folder / "tinc.conf").write_text(f"Name = {own}\nInterface = tinc\n{dials}")
            for script, text in (
                ("tinc-up", f"ip link set tinc up\nip address add {self.address(host)}/16 dev tinc\n"),
                ("host-down", f"echo $NODE >>{HOME}/down\n"),
            ):
                (folder / script).write_text(f"#!/bin/sh\n{text}")
                (folder / script).chmod(0o755)
            (folder / "hosts" / own).write_text(f"Address = {host.address(4)}\nSubnet = {self.address(host)}/32\n")
            host.run(["tincd", "-c", f"{HOME}/tinc", "-K2048"], input="\n\n", timeout=120)
            cards[own] = (folder / "hosts" / own).read_text()
        for host in hosts:
            for name, card in cards.items():
                (host.folder / "tinc" / "hosts" / name).write_text(card)

    def start(self, host: Host) -> None:
        argv = ["tincd", "-c", f"{HOME}/tinc", "--pidfile", f"{HOME}/tinc.pid", "-D"]
        self.daemons[host] = host.start(argv)

    def thinks_dead(self, host: Host, other: Host) -> bool:
        said = host.folder / "down"
        return said.exists() and self._name(other) in said.read_text().split()

    @staticmethod
    def _name(host: Host) -> str:
        return re.sub(r"\W", "_", host.name)


class Nebula(Program):
    """The first host is the lighthouse."""

    name = "nebula"
    tools = ("nebula", "nebula-cert")

    def prepare(self, hosts: Sequence[Host]) -> None:
        first = hosts[0]
        first.run(["nebula-cert", "ca", "-name", MESH])
        for host in hosts:
            first.run(["nebula-cert", "sign", "-name", host.name, "-ip", f"{self.address(host)}/16"])
            for name, there in ((f"{host.name}.crt", "own.crt"), (f"{host.name}.key", "own.key"), ("ca.crt", "ca.crt")):
                if host is not first or there != "ca.crt":
                    (host.folder / there).write_bytes((first.folder / name).read_bytes())
            light = self.address(first)
            any_way = [{"port": "any", "proto": "any", "host": "any"}]
            settings = {
                "pki": {"ca": f"{HOME}/ca.crt", "cert": f"{HOME}/own.crt", "key": f"{HOME}/own.key"},
                "static_host_map": {light: [f"{first.address(4)}:4242"]},
                "lighthouse": {"am_lighthouse": host is first, "hosts": [] if host is first else [light]},
                "listen": {"host": "0.0.0.0", "port": 4242},
                "tun": {"dev": "nebula"},
                "logging": {"level": "info", "format": "json"},
                "firewall": {"outbound": any_way, "inbound": any_way},
            }
            (host.folder / "nebula.yaml").write_text(json.dumps(settings))

    def start(self, host: Host) -> None:
        self.daemons[host] = host.start(["nebula", "-config", f"{HOME}/nebula.yaml"])

    def thinks_dead(self, host: Host, other: Host) -> bool:
        address = f'"vpnIp":"{self.address(other)}"'
        log = (host.folder / "nebula.log").read_text(errors="replace")
        return any('"state":"dead"' in line and address in line for line in log.splitlines())


class Serf(Program):
    """Only membership, because serf makes no tunnels."""

    name = "serf"
    tools = ("serf",)

    def prepare(self, hosts: Sequence[Host]) -> None:
        self._first = hosts[0]

    def address(self, host: Host) -> str:
        return ""

    def start(self, host: Host) -> None:
        joins = [] if host is self._first else [f"-retry-join={self._first.address(4)}"]
        self.daemons[host] = host.start(["serf", "agent", f"-node={host.name}", f"-bind={host.address(4)}", *joins])

    def thinks_dead(self, host: Host, other: Host) -> bool:
        log = (host.folder / "serf.log").read_text(errors="replace")
        return f"EventMemberFailed: {other.name} " in log
